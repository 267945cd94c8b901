using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

public sealed class TopicsTests(LiveBroker live) : IClassFixture<LiveBroker>
{
    private Logctl Logctl => live.Logctl;

    [Fact]
    [Trait("Category", "Smoke")]
    public async Task A_topic_is_created_described_and_deleted()
    {
        var name = live.NewName("coming");
        (await Logctl.RunAsync($"topics create {name} --partitions 3 --config retention.ms=1000")).Succeeded();
        var listed = (await Logctl.RunAsync("topics list -o jsonl"))
            .Succeeded()
            .Objects.Single(topic => topic.GetProperty("topic").GetString() == name);
        Assert.Equal(3, listed.GetProperty("partitions").GetInt32());
        var described = (await Logctl.RunAsync($"topics describe {name} -o jsonl")).Succeeded().Objects;
        Assert.Equal([0, 1, 2], described.Select(partition => partition.GetProperty("partition").GetInt32()));
        Assert.Contains(
            "nothing was changed",
            (await Logctl.RunAsync($"topics delete {name}")).Succeeded().Errors,
            StringComparison.OrdinalIgnoreCase
        );
        (await Logctl.RunAsync($"topics delete {name} --execute")).Succeeded();
        (await Logctl.RunAsync($"topics describe {name}")).Failed(1, "UNKNOWN_TOPIC_OR_PARTITION");
    }

    [Fact]
    public async Task Help_shows_syntax_and_not_the_topics_of_the_cluster()
    {
        await live.NewTopicAsync();
        Assert.Contains("create <topic>", (await Logctl.RunAsync("topics --help")).Succeeded().Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Every_format_has_the_same_rows()
    {
        var name = await live.NewTopicAsync(2);
        var csv = (await Logctl.RunAsync($"topics describe {name} -o csv")).Succeeded().Lines;
        Assert.Equal(
            "topic,partition,leader,leaderEpoch,replicas,isr,elr,offline,logStartOffset,logEndOffset"
                + ",lastRemoval,removedOffsets,removedBecause,localBytes,remoteBytes",
            csv[0]
        );
        Assert.Equal(3, csv.Length);
        var json = (await Logctl.RunAsync($"topics describe {name} -o json")).Succeeded();
        Assert.Equal(2, System.Text.Json.JsonElement.Parse(json.Output).GetArrayLength());
        var table = (await Logctl.RunAsync($"topics describe {name}")).Succeeded().Lines;
        Assert.StartsWith("TOPIC", table[0], StringComparison.Ordinal);
        Assert.Equal(3, table.Length);
    }

    [Fact]
    public async Task An_existing_topic_is_an_error_unless_it_is_allowed()
    {
        var name = await live.NewTopicAsync();
        (await Logctl.RunAsync($"topics create {name}")).Failed(1, "TOPIC_ALREADY_EXISTS");
        (await Logctl.RunAsync($"topics create {name} --if-absent")).Succeeded();
    }

    [Fact]
    public async Task Topics_become_as_a_file_describes_them()
    {
        var name = live.NewName("wanted");
        var file = Path.GetTempFileName();
        await File.WriteAllTextAsync(file, $$$"""[{"name": "{{{name}}}", "partitions": 2, "config": {"retention.ms": 86400000}}]""");
        Assert.Equal(
            ["created"],
            (await Logctl.RunAsync($"topics apply {file} -o jsonl"))
                .Succeeded()
                .Objects.Select(topic => topic.GetProperty("action").GetString())
        );
        Assert.Equal(
            ["unchanged"],
            (await Logctl.RunAsync($"topics apply {file} -o jsonl"))
                .Succeeded()
                .Objects.Select(topic => topic.GetProperty("action").GetString())
        );
        await File.WriteAllTextAsync(file, $$$"""[{"name": "{{{name}}}", "partitions": 3, "config": {"retention.ms": "1000"}}]""");
        var changed = (await Logctl.RunAsync($"topics apply {file} -o jsonl")).Succeeded().Objects.Single();
        Assert.Equal(
            ["partitions=3", "retention.ms=1000"],
            changed.GetProperty("changes").EnumerateArray().Select(change => change.GetString())
        );
        Assert.Equal(3, (await Logctl.RunAsync($"topics describe {name} -o jsonl")).Succeeded().Objects.Length);
        await File.WriteAllTextAsync(file, $$$"""[{"name": "{{{name}}}", "partitions": 1}]""");
        (await Logctl.RunAsync($"topics apply {file}")).Failed(1, "cannot have fewer");
        await File.WriteAllTextAsync(file, """[{"name": "wide", "replicas": 9}]""");
        (await Logctl.RunAsync($"topics apply {file} --wait 5s")).Failed(1, "Waiting for brokers");
        await File.WriteAllTextAsync(file, """[{"nme": "t"}]""");
        (await Logctl.RunAsync($"topics apply {file}")).Failed(1, "line 1, at $[0].nme: The field is unknown");
        File.Delete(file);
    }

    [Fact]
    public async Task Validate_only_creates_nothing()
    {
        var name = live.NewName("maybe");
        (await Logctl.RunAsync($"topics create {name} --assignment 1,1 --validate-only")).Succeeded();
        (await Logctl.RunAsync($"topics describe {name}")).EndedWith(1);
    }

    [Fact]
    public async Task The_oldest_records_are_trimmed()
    {
        var name = await live.NewTopicAsync(2);
        (await Logctl.RunAsync($"produce {name} --partition 0", "a\nb\nc\nd")).Succeeded();
        var plan = (await Logctl.RunAsync($"topics trim {name} --to -1 -o jsonl")).Succeeded();
        Assert.Equal(["would delete", "nothing to delete"], plan.Objects.Select(row => row.GetProperty("action").GetString()));
        Assert.Equal(["a", "b", "c", "d"], (await Logctl.RunAsync($"consume {name}")).Succeeded().Lines);
        (await Logctl.RunAsync($"topics trim {name} --to -1 --execute")).Succeeded();
        Assert.Equal(["d"], (await Logctl.RunAsync($"consume {name}")).Succeeded().Lines);
        (await Logctl.RunAsync($"topics trim {name}:0 --offset 9")).Failed(1, "whose log ends at 4");
        (await Logctl.RunAsync($"topics trim {name}")).Failed(2, "--to");
        (await Logctl.RunAsync($"topics trim {name}:7 --to latest")).Failed(1, "has no partition 7");
    }

    [Fact]
    public async Task Topics_are_analyzed()
    {
        var name = await live.NewTopicAsync(2);
        (
            await Logctl.RunAsync(
                $"produce {name} --partition 0 --codec lz4",
                string.Concat(Enumerable.Range(0, 3600).Select(i => $"{i}\n"))
            )
        ).Succeeded();
        var topic = (await Logctl.RunAsync($"topics analyze {name} -o jsonl")).Succeeded().Objects.Single();
        Assert.Equal(3600, topic.GetProperty("records").GetInt64());
        Assert.Equal(1, topic.GetProperty("recordsPerSecond").GetDouble());
        Assert.Equal("lz4", topic.GetProperty("codecs").EnumerateArray().Single().GetString());
        Assert.InRange(topic.GetProperty("diskBytes").GetInt64(), 1000, 100_000);
        Assert.InRange(topic.GetProperty("batchRecords").GetDouble(), 1, 3600);
        (await Logctl.RunAsync("topics analyze --last never")).Failed(2, "--last never");
        (await Logctl.RunAsync("topics analyze nowhere-at-all")).Failed(1, "UNKNOWN_TOPIC_OR_PARTITION");
    }

    [Theory]
    [InlineData("topics create 'not a name'", "INVALID_TOPIC_EXCEPTION")]
    [InlineData("topics create many --replicas 3", "INVALID_REPLICATION_FACTOR")]
    [InlineData("topics create odd --config no.such.key=1", "INVALID_CONFIG")]
    public async Task Errors_of_the_broker_are_shown_with_their_code(string typed, string error) =>
        (await Logctl.RunAsync(typed)).Failed(1, error);

    [Theory]
    [InlineData("topics", "logctl topics: add one of list, create, ")]
    [InlineData("topics create", "logctl topics create: specify the topic.")]
    [InlineData("topics remove x", "remove")]
    [InlineData("topics create x --config retention.ms", "NAME=VALUE")]
    [InlineData("topics create x --partitions many", "many")]
    [InlineData("topics create x --assignment a:b", "is not a broker id")]
    [InlineData("topics create x --assignment 1 --partitions 2", "--assignment determines")]
    [InlineData("topics alter x", "Specify a change")]
    [InlineData("topics list --output xml", "table, json, jsonl, csv")]
    [InlineData("topics list --timeout 0", "from 1s to 1h")]
    [InlineData("topics describe --watch never", "use a duration")]
    public async Task A_wrong_command_line_does_nothing(string typed, string because) => (await Logctl.RunAsync(typed)).Failed(2, because);
}
