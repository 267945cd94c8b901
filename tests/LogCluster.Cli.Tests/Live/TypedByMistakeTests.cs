using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>What people type who know Kafka's scripts, or who mistype.</summary>
public sealed class TypedByMistakeTests(LiveBroker live) : IClassFixture<LiveBroker>
{
    private Logctl Logctl => live.Logctl;

    [Fact]
    public async Task Options_of_kafkas_scripts_do_what_they_say()
    {
        var name = live.NewName("invoices");
        (await Logctl.RunAsync($"topics create {name} --replication-factor 1 --partitions 2")).Succeeded();
        Assert.Equal(2, (await Logctl.RunAsync($"topics --describe --topic {name} -o jsonl")).Succeeded().Objects.Length);
        (await Logctl.RunAsync($"--bootstrap-server {live.Broker.Bootstrap} topics --create --topic {name}-b --if-not-exists")).Succeeded();
        (await Logctl.RunAsync($"topics create --bootstrap-server={live.Broker.Bootstrap} --topic={name}-c")).Succeeded();
        Assert.Equal(
            [name, $"{name}-b", $"{name}-c"],
            (await TopicsAsync()).Where(topic => topic!.StartsWith(name, StringComparison.Ordinal))
        );

        (await Logctl.RunAsync($"produce --topic {name} --key k --request-required-acks 1", "a\nb")).Succeeded();
        Assert.Equal(
            ["a"],
            (await Logctl.RunAsync($"consume --topic {name} --from-beginning --max-messages 1 --group {name}")).Succeeded().Lines
        );
        Assert.Contains(name, (await Logctl.RunAsync("groups --list")).Succeeded().Output, StringComparison.Ordinal);
        (await Logctl.RunAsync($"groups --describe --group {name}")).Succeeded();
        (await Logctl.RunAsync($"offsets reset --group {name} --topic {name} --to-earliest --execute")).Succeeded();

        (
            await Logctl.RunAsync(
                $"config --alter --entity-type topics --entity-name {name} --add-config retention.ms=1234,cleanup.policy=[delete,compact]"
            )
        ).Succeeded();
        var changed = (await Logctl.RunAsync($"config describe --topic {name} -o csv")).Succeeded().Output;
        Assert.Contains("1234", changed, StringComparison.Ordinal);
        Assert.Contains("delete,compact", changed, StringComparison.Ordinal);
        (await Logctl.RunAsync($"topics --delete --topic {name} --execute")).Succeeded();
    }

    [Fact]
    public async Task Topics_that_do_not_exist_are_passed_over_as_in_kafka_topics()
    {
        var name = await live.NewTopicAsync();
        foreach (
            var typed in new[]
            {
                "topics --delete --topic no-such",
                "topics delete no-such --execute",
                "topics describe no-such",
                "topics alter no-such --partitions 3",
            }
        )
        {
            (await Logctl.RunAsync(typed)).Failed(1, "UNKNOWN_TOPIC_OR_PARTITION");
            (await Logctl.RunAsync($"{typed} --if-exists")).Succeeded();
        }

        (await Logctl.RunAsync($"topics delete no-such {name} --if-exists --execute")).Succeeded();
        Assert.DoesNotContain(name, await TopicsAsync());
    }

    [Fact]
    public async Task Filters_and_scopes_of_kafkas_scripts_are_understood()
    {
        var name = await live.NewTopicAsync(2);
        (await Logctl.RunAsync($"produce {name} --producer-property acks=all --compression-codec --sync", "a\nb")).Succeeded();
        foreach (var filter in new[] { "under-replicated", "under-min-isr", "unavailable" })
            Assert.Contains(
                "No such partitions.",
                (await Logctl.RunAsync($"topics --describe --topic {name} --{filter}-partitions")).Succeeded().Errors,
                StringComparison.Ordinal
            );
        Assert.Equal(
            2,
            (await Logctl.RunAsync($"topics --describe --topic {name} --at-min-isr-partitions --exclude-internal -o jsonl"))
                .Succeeded()
                .Objects.Length
        );
        Assert.Equal(
            2,
            (
                await Logctl.RunAsync(
                    $"consume --topic {name} --consumer-property group.id={name} --isolation-level read_committed --timeout-ms 1000"
                )
            )
                .Succeeded()
                .Lines.Length
        );
        Assert.Contains(
            name,
            (await Logctl.RunAsync("groups --describe --all-groups --verbose")).Succeeded().Output,
            StringComparison.Ordinal
        );
        Assert.Contains(name, (await Logctl.RunAsync("groups --list --state empty,stable")).Succeeded().Output, StringComparison.Ordinal);
        foreach (var (where, offsets) in new[] { ("--by-duration PT1H", 0), ("--to latest", 2), ("--to-current", 2), ("--to -1h", 0) })
        {
            (await Logctl.RunAsync($"groups --reset-offsets --group {name} --topic {name} {where} --execute")).Succeeded();
            Assert.Equal(
                offsets,
                (await Logctl.RunAsync($"offsets list {name} -o jsonl"))
                    .Succeeded()
                    .Objects.Sum(row => row.GetProperty("offset").GetInt32())
            );
        }

        using var directory = new TemporaryDirectory();
        var partitions = directory.Write("partitions.json", $$"""{"partitions": [{"topic": "{{name}}", "partition": 1}]}""");
        Assert.Contains(
            "needs no election",
            (await Logctl.RunAsync($"partitions elect-leader --election-type unclean --path-to-json-file {partitions}")).Succeeded().Output,
            StringComparison.Ordinal
        );
        var settings = directory.Write("settings.properties", "# hours\nretention.ms=7200000\n");
        (await Logctl.RunAsync($"config --alter --entity-name {name} --entity-type topics --add-config-file {settings}")).Succeeded();
        Assert.Contains("2 h", (await Logctl.RunAsync($"config describe topic/{name}")).Succeeded().Output, StringComparison.Ordinal);
        (await Logctl.RunAsync("config --describe --broker-defaults")).Succeeded();
    }

    [Fact]
    public async Task Topics_are_selected_by_a_regular_expression_as_in_kafka_topics()
    {
        var name = live.NewName("pattern");
        foreach (var topic in new[] { "a", "b", "c" })
            (await Logctl.RunAsync($"topics create {name}-{topic}")).Succeeded();
        Assert.Equal(
            [$"{name}-a", $"{name}-b"],
            (await Logctl.RunAsync($"topics --list --topic '{name}-[ab]' -o jsonl"))
                .Succeeded()
                .Objects.Select(row => row.GetProperty("topic").GetString())
        );
        Assert.Equal(3, (await Logctl.RunAsync($"topics --describe --topic '{name}.*' -o jsonl")).Succeeded().Objects.Length);
        (await Logctl.RunAsync($"topics --alter --topic {name}-a,{name}-b --partitions 2")).Succeeded();
        Assert.Equal(5, (await Logctl.RunAsync($"topics describe '{name}.*' -o jsonl")).Succeeded().Objects.Length);
        (await Logctl.RunAsync($"topics --delete --topic '{name}-(a|b)'")).Succeeded();
        Assert.Equal([$"{name}-c"], (await TopicsAsync()).Where(topic => topic!.StartsWith(name, StringComparison.Ordinal)));
        (await Logctl.RunAsync($"topics --delete --topic '{name}-[ab]'")).Failed(1, "No topic matches");
        (await Logctl.RunAsync($"topics --delete --topic '{name}-[ab]' --if-exists")).Succeeded();
        (await Logctl.RunAsync("topics describe 'a['")).Failed(2, "a[ is not a regular expression.");
    }

    [Fact]
    public async Task Offsets_at_a_time_are_shown_as_in_kafka_get_offsets()
    {
        var name = await live.TimedTopicAsync();
        foreach (
            var (time, offset) in new (string, int?)[]
            {
                ("-1", 10),
                ("latest", 10),
                ("-2", 0),
                ("max-timestamp", 9),
                ("1700000003000", 3),
                ("2023-11-14T22:13:25Z", 5),
                ("1h", null),
            }
        )
        {
            var shown = (await Logctl.RunAsync($"topics describe {name} --time {time} -o jsonl"))
                .Succeeded()
                .Objects.Single()
                .GetProperty("offset");
            Assert.Equal(offset, shown.ValueKind == System.Text.Json.JsonValueKind.Null ? null : shown.GetInt32());
        }

        (await Logctl.RunAsync($"topics describe {name} --time soon")).Failed(2, "--time soon: use latest (-1)");
    }

    [Fact]
    public async Task A_file_with_settings_of_a_client_is_accepted_unless_its_login_is_incomplete()
    {
        using var directory = new TemporaryDirectory();
        var plain = directory.Write("plain.properties", "security.protocol=PLAINTEXT\nrequest.timeout.ms=5000\n");
        (await Logctl.RunAsync($"topics --bootstrap-server {live.Broker.Bootstrap} --command-config {plain} --list")).Succeeded();
        (await Logctl.RunAsync($"--command-config={plain} groups list")).Succeeded();
        var secret = directory.Write("secret.properties", "# our cluster\nsecurity.protocol = SASL_SSL\nsasl.mechanism=PLAIN\n");
        (await Logctl.RunAsync($"topics --list --command-config {secret}")).Failed(
            2,
            "Authentication with PLAIN requires username and password in sasl.jaas.config or a JAAS file."
        );
        (await Logctl.RunAsync("topics --list --command-config /nonexistent/file")).Failed(2, "--command-config /nonexistent/file");
    }

    [Fact]
    public async Task Deletions_of_kafkas_scripts_delete_at_once()
    {
        var name = await live.NewTopicAsync(2);
        (await Logctl.RunAsync($"produce {name} --partition 0", "a\nb")).Succeeded();
        (await Logctl.RunAsync($"consume {name} --group {name}")).Succeeded();
        (
            await Logctl.RunAsync(
                $"groups --bootstrap-server {live.Broker.Bootstrap} --reset-offsets --group {name} --topic {name} --to-earliest --dry-run"
            )
        ).Succeeded();
        (await Logctl.RunAsync($"groups --reset-offsets --group {name} --topic {name}:0 --to-offset 1 --execute")).Succeeded();
        Assert.Equal(1, (await Logctl.RunAsync($"offsets list {name} -o jsonl")).Succeeded().Objects[0].GetProperty("offset").GetInt64());
        (await Logctl.RunAsync($"groups --delete --group {name}")).Succeeded();
        (await Logctl.RunAsync($"groups describe {name}")).Failed(1, "GROUP_ID_NOT_FOUND");
        (await Logctl.RunAsync($"topics --delete --topic {name} --dry-run")).Succeeded();
        (await Logctl.RunAsync($"topics describe {name}")).Succeeded();
        (await Logctl.RunAsync($"topics --delete --topic {name} --dry-run --execute")).Failed(2, "not both");
        (await Logctl.RunAsync($"topics --delete --topic {name}")).Succeeded();
        Assert.DoesNotContain(name, await TopicsAsync());
    }

    [Fact]
    public async Task Properties_of_kafkas_console_programs_have_their_effect()
    {
        var name = await live.NewTopicAsync();
        (await Logctl.RunAsync($"produce --topic {name} --property parse.key=true --property key.separator=:", "k:v")).Succeeded();
        Assert.Equal(
            "k\tv\n",
            (await Logctl.RunAsync($"consume --topic {name} --from-beginning --property print.key=true")).Succeeded().Output
        );
        Assert.Equal(
            "Offset:0|k|v\n",
            (
                await Logctl.RunAsync(
                    $"consume --topic {name} --formatter-property print.key=true --formatter-property print.offset=true --property "
                        + "key.separator=|"
                )
            )
                .Succeeded()
                .Output
        );
        (await Logctl.RunAsync($"consume --topic {name} --property print.colour=true")).Failed(
            2,
            "no counterpart for the property print.colour"
        );
        (await Logctl.RunAsync($"partitions elect-leader --election-type PREFERRED --topic {name} --partition 0")).Succeeded();
        (await Logctl.RunAsync("partitions elect-leader --election-type preferred --all-topic-partitions")).Succeeded();
    }

    [Fact]
    public async Task The_name_of_a_partition_is_accepted_as_logs_print_it()
    {
        var name = await live.NewTopicAsync(2);
        (await Logctl.RunAsync($"produce {name} --partition 1", "a\nb")).Succeeded();
        Assert.Equal(
            1,
            (await Logctl.RunAsync($"topics describe {name}-1 -o jsonl")).Succeeded().Objects.Single().GetProperty("partition").GetInt32()
        );
        Assert.Empty((await Logctl.RunAsync($"consume {name}-0")).Succeeded().Lines);
        Assert.Equal(["a", "b"], (await Logctl.RunAsync($"consume {name}-1")).Succeeded().Lines);
        Assert.Contains(
            "needs no election",
            (await Logctl.RunAsync($"partitions elect-leader {name}-1")).Succeeded().Output,
            StringComparison.Ordinal
        );
        (await Logctl.RunAsync($"offsets commit {name} --offset {name}-1=1 --execute")).Succeeded();
        Assert.Single((await Logctl.RunAsync($"offsets list {name} --topic {name}-1 -o jsonl")).Succeeded().Objects);
        Assert.Contains(
            "deleted within",
            (await Logctl.RunAsync($"topics trim {name}-1 --to 1 --execute")).Succeeded().Errors,
            StringComparison.Ordinal
        );
        (await Logctl.RunAsync($"topics describe {name}-2")).Failed(1, "has no partition 2");
        (await Logctl.RunAsync($"partitions move {name}-1 --to 1,9")).Failed(1, "Broker 9 is not part of the cluster");
    }

    [Theory]
    [InlineData("topics create mistake --replicaton-factor 1", "has no option --replicaton-factor. Did you mean --replication-factor?")]
    [InlineData("topics create mistake --partition 3", "Did you mean --partitions?")]
    [InlineData("topics create mistake --wat", "logctl topics create has no option --wat.")]
    [InlineData("topics create mistake -x", "has no option -x")]
    [InlineData("topics create mistake --replication-factor", "--replication-factor requires a value")]
    [InlineData("topics delete mistake --exectue", "Did you mean --execute?")]
    [InlineData("topics remove mistake", "has no command remove. Did you mean delete?")]
    [InlineData("toppics list", "Did you mean topics?")]
    [InlineData("create topic mistake", "Did you mean logctl topics create?")]
    [InlineData("lag mistake", "Did you mean logctl offsets lag?")]
    [InlineData("topic produce mistake", "Did you mean logctl produce?")]
    [InlineData("produce mistake hello", "logctl produce does not accept the argument hello.\nRecords come from stdin")]
    [InlineData("consume mistake --tail", "Did you mean --follow?")]
    [InlineData("--bootstrap-serverz host:1 topics list", "logctl has no option --bootstrap-serverz. Did you mean --bootstrap-server?")]
    [InlineData("consume mistake --folow", "Did you mean --follow?")]
    [InlineData("produce mistake --key --codec lz4", "--key requires a value")]
    [InlineData("config --alter --entity-type topics", "--entity-name")]
    [InlineData("offsets reset g --to-earlyest --topic a", "Did you mean --to-earliest?")]
    public async Task Nothing_happens_when_a_word_is_unknown(string typed, string because)
    {
        (await Logctl.RunAsync(typed, "")).Failed(2, because);
        Assert.DoesNotContain("mistake", await TopicsAsync());
        Assert.DoesNotContain(await TopicsAsync(), topic => topic!.StartsWith('-'));
    }

    [Fact]
    public async Task The_nearest_topic_is_suggested()
    {
        var name = await live.NewTopicAsync();
        (await Logctl.RunAsync($"topics describe {name}s")).Failed(1, $"Did you mean {name}?");
        (await Logctl.RunAsync("produce quite-another", "a")).Failed(1, "To create it: logctl topics create quite-another");
    }

    [Fact]
    public async Task Words_behind_two_dashes_are_never_options()
    {
        (await Logctl.RunAsync("topics describe -- --odd")).Failed(1, "--odd");
        (await Logctl.RunAsync("topics describe --odd --help")).Succeeded();
    }

    [Theory]
    [InlineData("offsets lag no-such-group")]
    [InlineData("offsets list no-such-group")]
    [InlineData("offsets describe no-such-group")]
    [InlineData("groups describe no-such-group")]
    public async Task A_group_that_does_not_exist_is_an_error(string typed) =>
        (await Logctl.RunAsync(typed)).Failed(1, "GROUP_ID_NOT_FOUND");

    [Fact]
    public async Task Partitions_without_a_commit_count_apart()
    {
        var topic = await live.NewTopicAsync(2);
        foreach (var partition in new[] { 0, 1 })
            (await Logctl.RunAsync($"produce {topic} --partition {partition}", "a\nb\nc")).Succeeded();
        (await Logctl.RunAsync($"offsets commit {topic} --offset {topic}:0=1 --execute")).Succeeded();
        var lag = (await Logctl.RunAsync($"offsets lag {topic} -o jsonl")).Succeeded().Objects;
        Assert.Equal([2, 3], lag.Select(row => row.GetProperty("lag").GetInt64()));
        Assert.Equal(System.Text.Json.JsonValueKind.Null, lag[1].GetProperty("committed").ValueKind);
        Assert.Equal(
            ["2 1 3"],
            await Logctl.ColumnsAsync($"offsets lag {topic} --total", "lag", "partitionsWithoutCommit", "recordsWithoutCommit")
        );
    }

    private async Task<List<string?>> TopicsAsync() =>
        [.. (await Logctl.RunAsync("topics list -o jsonl")).Succeeded().Objects.Select(topic => topic.GetProperty("topic").GetString())];
}
