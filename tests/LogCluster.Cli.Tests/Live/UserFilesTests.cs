using System.Text;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>Files as editors, spreadsheets, cloud services and Kafka's tools save them.</summary>
public sealed class UserFilesTests(LiveBroker live) : IClassFixture<LiveBroker>, IDisposable
{
    private readonly TemporaryDirectory _directory = new();

    private Logctl Logctl => live.Logctl;

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task A_client_file_selects_the_cluster_if_nothing_else_does()
    {
        var topic = await live.NewTopicAsync(1);
        var file = _directory.Write("staging.properties", $"bootstrap.servers={live.Broker.Bootstrap}\n");
        Assert.Contains(topic, await new Logctl().ColumnsAsync($"--command-config {file} topics list", "topic"));
        Assert.Contains(topic, await new Logctl().With("LOGCLUSTER_COMMAND_CONFIG", file).ColumnsAsync("topics list", "topic"));
        var piped = await new Logctl().RunInShellAsync($"logctl --command-config <(cat {file}) topics list");
        Assert.Contains(topic, piped.Succeeded().Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_client_file_of_another_cluster_is_rejected_unless_a_context_was_saved_with_it()
    {
        var topic = await live.NewTopicAsync(1);
        var file = _directory.Write("staging.properties", "bootstrap.servers=127.0.0.1:1\n");
        var delete = $"--command-config {file} topics delete {topic} --execute";
        (await Logctl.RunAsync(delete)).Failed(2, $"LOGCLUSTER_BOOTSTRAP selects {live.Broker.Bootstrap}, but {file} has");
        var shell = new Logctl().With("LOGCLUSTER_CONTEXT", Path.Combine(_directory.Path, "contexts"));
        await shell.LinesAsync($"context set prod {live.Broker.Bootstrap}");
        (await shell.RunAsync(delete)).Failed(2, "The context prod selects");

        (await shell.RunAsync($"-b {live.Broker.Bootstrap} {delete}")).Failed(2, "does not respond, and may be another cluster");
        await shell.LinesAsync($"context set prod {live.Broker.Bootstrap} --command-config {file}");
        Assert.Contains(topic, await shell.ColumnsAsync("topics list", "topic"));
    }

    [Fact]
    public async Task Bootstrap_and_a_client_file_must_lead_to_the_same_cluster()
    {
        var topic = await live.NewTopicAsync(1);
        await using var other = await BrokerProcess.StartAsync();
        var delete = $"-b {live.Broker.Bootstrap} topics delete {topic} --execute --command-config";
        var staging = _directory.Write("staging.properties", $"bootstrap.servers={other.Bootstrap}\n");
        (await Logctl.RunAsync($"{delete} {staging}")).Failed(2, $"bootstrap.servers={other.Bootstrap}, which is another cluster");
        var alias = _directory.Write("alias.properties", $"bootstrap.servers=localhost:{live.Broker.Bootstrap.Split(':')[^1]}\n");
        await Logctl.LinesAsync($"{delete} {alias}");
    }

    [Theory]
    [InlineData("topic,partition,offset\nTOPIC,1,2\n")]
    [InlineData("\uFEFFTopic;Partition;Offset\r\nTOPIC;1;2\r\n;;\r\n")]
    [InlineData("topic,partition,offset,\nTOPIC,1,2,\n")]
    [InlineData("offset\ttopic\tpartition\n2\tTOPIC\t1")]
    [InlineData("# saved on Monday\n\"TOPIC\", 1, 2\n")]
    [InlineData("audit,TOPIC,0,1\nGROUP,TOPIC,1,2\n\"a,b\",TOPIC,1,1\n\n")]
    [InlineData("topic,group,partition,offset\nTOPIC,audit,0,1\nTOPIC,GROUP,1,2\n")]
    public async Task An_import_reads_only_the_offsets_of_its_group(string content)
    {
        var (topic, group) = (await live.NewTopicAsync(2), live.NewName("billing"));
        await Logctl.LinesAsync($"produce {topic} -p 1", "a\nb\nc");
        var text = content.Replace("TOPIC", topic, StringComparison.Ordinal).Replace("GROUP", group, StringComparison.Ordinal);
        await Logctl.LinesAsync($"offsets import {group} {_directory.Write("offsets.csv", text)} --execute");
        Assert.Equal([$"{topic},1,2"], await Logctl.LinesAsync($"offsets export {group}"));
        Assert.Equal(["topic,partition,offset", $"{topic},1,2"], await Logctl.LinesAsync($"offsets export {group} -o csv"));
    }

    [Fact]
    public async Task An_import_names_the_groups_whose_rows_it_skips()
    {
        var topic = await live.NewTopicAsync();
        var file = _directory.Write("offsets.csv", $"billing,{topic},0,0\nBilling,{topic},1,0\n");
        (await Logctl.RunAsync($"offsets import billing {file}")).Failed(0, "skipped the rows of other groups: Billing.");
    }

    [Theory]
    [InlineData("audit,orders,0,1\n", "has no offsets of group billing, only of audit")]
    [InlineData("topic,partition,offset\norders,0,1.2E+12\n", "line 2: expected topic,partition,offset")]
    [InlineData("orders,0,1\naudit,orders,1,1\n", "line 2: expected topic,partition,offset")]
    [InlineData("group id,topic,partition,offset\naudit,orders,0,1\n", "the column \"group id\" is unknown")]
    [InlineData("topic,partition,offset,offset\norders,0,1,2\n", "the column \"offset\" is unknown or repeated")]
    [InlineData("billing,orders,0,1\n,orders,1,1\n", "line 2: a cell is empty")]
    [InlineData(",topic,partition,offset\naudit,orders,0,1\n", "line 2: a cell is empty, or its column has no name")]
    [InlineData("orders,0,1\norders,0,2\n", "line 2: partition 0 of orders occurs twice")]
    [InlineData("\"orders,0,1\n", "line 1: a quotation mark is not closed")]
    public async Task An_invalid_offsets_file_is_explained(string content, string reason) =>
        (await Logctl.RunAsync($"offsets reset billing --file {_directory.Write("offsets.csv", content)}")).Failed(1, reason);

    [Fact]
    public async Task A_byte_order_mark_does_not_enter_the_first_key()
    {
        var topic = await live.NewTopicAsync(1);
        await Logctl.LinesAsync($"produce {topic} -K ,", "\uFEFFalice,paid\r\nbob,open\r\n");
        (await Logctl.RunAsync($"produce {topic}", Encoding.Unicode.GetBytes("\uFEFFcarol\r\n"))).Failed(1, "UTF-16");
        Assert.Equal(["alice paid", "bob open"], await Logctl.ColumnsAsync($"consume {topic}", "key", "value"));
    }

    [Theory]
    [InlineData("utf-8")]
    [InlineData("utf-16")]
    public async Task A_topics_file_may_have_a_byte_order_mark(string encoding)
    {
        var (topic, file) = (live.NewName("marked"), Path.Combine(_directory.Path, "topics.json"));
        await File.WriteAllTextAsync(file, $$"""[{"name": "{{topic}}"}]""", Encoding.GetEncoding(encoding));
        await Logctl.LinesAsync($"topics apply {file}");
        Assert.Contains(topic, await Logctl.ColumnsAsync("topics list", "topic"));
    }

    [Theory]
    [InlineData("topics apply FILE", 1)]
    [InlineData("users apply FILE", 1)]
    [InlineData("apply FILE", 1)]
    [InlineData("diff FILE", 1)]
    [InlineData("offsets import billing FILE", 1)]
    [InlineData("schemas register orders-value FILE --type avro", 1)]
    [InlineData("topics list --user shop --password-file FILE", 1)]
    [InlineData("topics list --command-config FILE", 2)]
    public async Task An_invalid_encoding_and_a_huge_file_are_rejected_by_name(string command, int exitCode)
    {
        var file = Path.Combine(_directory.Path, "saved");
        var typed = command.Replace("FILE", file, StringComparison.Ordinal);
        await File.WriteAllBytesAsync(file, [.. Encoding.UTF8.Preamble, .. Encoding.Latin1.GetBytes("grün")]);
        (await Logctl.RunAsync(typed)).Failed(exitCode, $"{file} is not UTF-8 text");
        await using (var stream = File.OpenWrite(file))
            stream.SetLength(TextFile.LengthMax + 1);
        (await Logctl.RunAsync(typed)).Failed(exitCode, $"{file} exceeds 64 MiB");
    }

    [Theory]
    [InlineData("topics", "[\n{\"name\": \"a\",\n\"partitions\": \"six\"}]", "line 3, at $[0].partitions: ")]
    [InlineData("topics", "[{\"name\": \"a\"},\r\n{\"name\": \"b\", \"partition\": 6}]", "line 2, at $[1].partition: ")]
    [InlineData("topics", "[{\"name\": \"a\", \"name\": \"b\"}]", "line 1, at $[0].name: ")]
    [InlineData("topics", "[{\"name\": \"a\"}\n{\"name\": \"b\"}]", "line 2: '{' is invalid after a value")]
    [InlineData("topics", "{\"name\": \"a\"}", "line 1, at $: The value must be a list")]
    [InlineData("topics", "[{\"name\": \"a\"}, {\"partitions\": 1}]", "at $[1]: An entry requires either a name or a group")]
    [InlineData("topics", "[{\"name\": \"a\", \"config\": {\"retention.ms\": null}}]", "at $[0].config.retention.ms: A setting requires")]
    [InlineData("topics", "[null]", "at $[0]: The value must be a mapping")]
    [InlineData("users", "[{\"name\": \"a\",\n\"acls\": [{\"denny\": true}]}]", "line 2, at $[0].acls[0].denny: ")]
    public async Task A_JSON_error_names_the_line_and_the_field(string kind, string content, string reason) =>
        (await Logctl.RunAsync($"{kind} apply {_directory.Write("saved.json", content)}")).Failed(1, reason);

    [Fact]
    public async Task A_topics_file_may_have_comments_and_trailing_commas()
    {
        var topic = live.NewName("edited");
        var file = _directory.Write("topics.json", $"// Owned by billing.\r\n[{{\"name\": \"{topic}\", \"partitions\": 2,}},]\r\n");
        await Logctl.LinesAsync($"topics apply {file}");
        Assert.Equal(["2"], await Logctl.ColumnsAsync($"topics list {topic}", "partitions"));
    }

    [Fact]
    public async Task Exported_records_return_to_their_partitions()
    {
        var (source, copy, narrow) = (await live.NewTopicAsync(3), await live.NewTopicAsync(3), await live.NewTopicAsync(1));
        for (var partition = 0; partition < 3; partition++)
            await Logctl.LinesAsync($"produce {source} -p {partition} --key same", $"value {partition}");
        var export = string.Join('\n', (await Logctl.LinesAsync($"consume {source} -o jsonl")).Order(StringComparer.Ordinal));

        await Logctl.LinesAsync($"produce {copy} --format jsonl", export);
        var copied = await Logctl.ColumnsAsync($"consume {copy}", "partition", "value");
        Assert.Equal(["0 value 0", "1 value 1", "2 value 2"], copied.Order(StringComparer.Ordinal));
        Assert.Equal(3, (await Logctl.ColumnsAsync($"search {source} --key same", "value")).Length);
        (await Logctl.RunAsync($"produce {narrow} --format jsonl", export)).Failed(1, "Line 2 belongs in partition 1");
        var (file, empty) = (_directory.Write("export.jsonl", export), await live.NewTopicAsync(1));
        foreach (var option in (string[])["", " --dry-run"])
            (await Logctl.RunAsync($"produce {empty} --format jsonl --file {file}{option}")).Failed(1, "Nothing was written.");
        Assert.Empty(await Logctl.LinesAsync($"consume {empty}"));
        await Logctl.LinesAsync($"produce {narrow} --format jsonl --partitioner murmur2", export);
        (await Logctl.RunAsync($"produce {copy} --format jsonl", """{"value":"v","timestamp":"today"}""")).Failed(
            1,
            "invalid \"timestamp\""
        );
    }

    [Fact]
    public async Task Csv_output_has_no_formula_and_keeps_numbers()
    {
        var topic = await live.NewTopicAsync(1);
        await Logctl.LinesAsync($"produce {topic}", "=1+1\n@SUM(A1)\n-2+3\n+A1\n-2.5\nplain");
        var rows = Array.ConvertAll(await Logctl.LinesAsync($"consume {topic} -o csv"), line => line.Split(','));
        var value = Array.IndexOf(rows[0], "value");
        Assert.Equal(["'=1+1", "'@SUM(A1)", "'-2+3", "'+A1", "-2.5", "plain"], rows.Skip(1).Select(row => row[value]));
    }
}
