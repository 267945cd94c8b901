using Confluent.Kafka;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

public sealed class InspectionTests(LiveBroker live) : IClassFixture<LiveBroker>
{
    private Logctl Logctl => live.Logctl;

    [Fact]
    public Task One_record_is_found_in_every_way() =>
        InspectionScenarios.One_record_is_found_in_every_way(Logctl, live.Broker.Bootstrap, live.NewName("stack"));

    [Fact]
    public Task Moves_of_a_group_are_remembered_and_undone() =>
        InspectionScenarios.Moves_of_a_group_are_remembered_and_undone(Logctl, live.NewName("undone"));

    [Fact]
    public Task A_skipped_record_is_traced_through_its_dead_letter() =>
        InspectionScenarios.A_skipped_record_is_traced_through_its_dead_letter(Logctl, live.NewName("traced"));

    [Fact]
    public Task A_member_that_hangs_is_named() =>
        InspectionScenarios.A_member_that_hangs_is_named(Logctl, live.Broker.Bootstrap, live.NewName("hung"));

    [Fact]
    public async Task A_record_is_traced_through_an_exchange()
    {
        var topic = await live.NewTopicAsync();
        await Logctl.LinesAsync($"exchanges create --for {topic}");
        await Logctl.LinesAsync(
            $"produce {topic}.delayed --format jsonl",
            """{"value":"now"}""" + "\n" + """{"value":"later","headers":[["x-delay-ms","3600000"]]}"""
        );
        await Logctl.UntilAsync("written; delivered", $"trace {topic}.delayed:0:0", "event");
        await Logctl.UntilAsync("written; pending", $"trace {topic}.delayed:0:1", "event");
    }

    [Fact]
    public async Task No_command_passes_control_characters_to_a_terminal()
    {
        const string Hostile = "\u001b]0;title\u0007\u009b";
        var topic = await live.NewTopicAsync();
        await Logctl.LinesAsync($"produce {topic} --key {Hostile} --header {Hostile}={Hostile}", Hostile);
        await Logctl.LinesAsync($"offsets commit {topic} --offset {topic}:0=0 --execute");
        string[] commands =
        [
            "consume T --keys",
            "consume T -o table",
            "consume T -o csv",
            "consume T -o json --strings",
            "consume T -f raw",
            "consume T -f %k%h%v",
            "search T --text title",
            "offsets peek T",
            "offsets skip T T:0",
            "topics analyze T --by key",
            "deadletters show T",
        ];
        foreach (
            var typed in commands
                .Select(command => command.Replace("T", topic, StringComparison.Ordinal))
                .Append($"log dump {live.Broker.DataDirectory}/{topic}-0 --records")
        )
        {
            var shown = (await Logctl.RunOnTerminalAsync(typed, "true")).Succeeded().Output;
            Assert.Contains("title", shown, StringComparison.Ordinal);
            Assert.DoesNotMatch("\u001b]|\u0007|\u009b", shown);
        }

        Assert.Equal([Hostile], await Logctl.LinesAsync($"consume {topic}"), StringComparer.Ordinal);
    }

    [Fact]
    public async Task A_deletion_is_undone_after_compaction_and_a_crash()
    {
        await using var node = await BrokerProcess.StartAsync(
            "offsets.topic.num.partitions=1",
            "log.roll.ms=100",
            "log.cleaner.backoff.ms=100",
            "log.cleaner.min.cleanable.ratio=0"
        );
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync("topics create orders");
        await logctl.LinesAsync("produce orders", "a\nb\nc");
        await logctl.LinesAsync("offsets commit billing --offset orders:0=1 --execute");
        await logctl.LinesAsync("offsets reset billing --all-topics --shift 1 --execute");
        await logctl.LinesAsync("groups delete billing --execute");
        await RealTime.PassAsync(200);
        await logctl.LinesAsync("offsets commit roller --offset orders:0=0 --execute");
        await logctl.UntilAsync("reset 1 2; deletion 2 ", "offsets history billing", "event", "from", "to");
        foreach (
            var change in new[]
            {
                "created topic/orders",
                "created group/billing",
                "reset the offsets of group/billing: orders-0 from 1 to 2",
                "deleted group/billing",
            }
        )
            Assert.Contains(node.Lines, line => line.Contains($"User:ANONYMOUS at 127.0.0.1 {change}", StringComparison.Ordinal));

        await node.RestartAsync(killed: true);
        (await logctl.RunAsync("offsets undo billing --execute")).Failed(0, "by User:ANONYMOUS at 127.0.0.1 (logctl)");
        Assert.Matches(@"^2 20.*Z$", Assert.Single(await logctl.ColumnsAsync("offsets lag billing", "committed", "lastCommit")));
    }

    [Fact]
    public async Task Commits_of_a_consumer_without_membership_do_not_crowd_out_a_reset()
    {
        var topic = await live.NewTopicAsync();
        await Logctl.LinesAsync($"produce {topic}", "a");
        await Logctl.LinesAsync($"consume {topic} --group {topic}");
        await Logctl.LinesAsync($"offsets reset {topic} --all-topics --to 0 --execute");
        using var consumer = new ConsumerBuilder<Ignore, Ignore>(
            new ConsumerConfig { BootstrapServers = live.Broker.Bootstrap, GroupId = topic }
        ).Build();
        for (var offset = 1; offset <= 15; offset++)
            consumer.Commit([new TopicPartitionOffset(topic, 0, offset)]);
        Assert.Equal(["15 1"], await Logctl.ColumnsAsync($"offsets undo {topic}", "current", "new"));
    }

    [Fact]
    public async Task A_deletion_of_several_steps_is_undone_whole()
    {
        var (topic, group) = (await live.NewTopicAsync(60), new string('g', 20_000));
        foreach (var half in Enumerable.Range(0, 60).Chunk(30))
            await Logctl.LinesAsync($"offsets reset {group} --topic {topic}:{string.Join(',', half)} --to 0 --execute");
        await Logctl.LinesAsync($"groups delete {group} --execute");
        Assert.Equal(60, (await Logctl.ColumnsAsync($"offsets undo {group}", "new")).Length);
    }
}
