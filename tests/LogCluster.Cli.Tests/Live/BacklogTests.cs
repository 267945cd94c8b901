using System.Collections.Concurrent;
using System.Globalization;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

public sealed class BacklogTests
{
    private static readonly string[] Quick =
    [
        "offsets.topic.num.partitions=1",
        "group.initial.rebalance.delay.ms=0",
        "group.consumer.min.heartbeat.interval.ms=500",
        "group.consumer.heartbeat.interval.ms=500",
        "group.share.min.heartbeat.interval.ms=500",
        "group.share.heartbeat.interval.ms=500",
    ];

    [Theory]
    [InlineData("partition.assignment.strategy=range")]
    [InlineData("partition.assignment.strategy=cooperative-sticky")]
    [InlineData("group.protocol=consumer")]
    public async Task A_held_group_waits_across_a_restart_and_goes_on_from_a_reset(string kind)
    {
        await using var node = await BrokerProcess.StartAsync(Quick);
        var (logctl, seen) = (new Logctl(node.Bootstrap), new ConcurrentQueue<string>());
        await logctl.LinesAsync("topics create orders");
        await logctl.LinesAsync("produce orders", "a\nb");
        await using var member = new RunningMember(
            node.Bootstrap,
            "billing",
            "orders",
            message => seen.Enqueue(message.Value),
            kind,
            "auto.offset.reset=earliest"
        );
        await member.UntilAsync(() => seen.Count == 2);
        (await logctl.RunAsync("offsets reset billing --topic orders --to 0 --execute")).Failed(1, "logctl groups pause");

        await logctl.LinesAsync("groups pause billing");
        await logctl.LinesAsync("produce orders", "c");
        await node.RestartAsync(killed: true);
        Assert.Equal(["2 1"], await logctl.ColumnsAsync("offsets reset billing --all-topics --shift -1 --execute", "current", "new"));
        await logctl.UntilAsync("Held", "groups diagnose billing", "verdict");
        Assert.Contains("--unset consumption.held", (await logctl.RunAsync("migrate check")).Output, StringComparison.Ordinal);
        await logctl.LinesAsync("groups resume billing");

        await member.UntilAsync(() => seen.Count >= 4);
        Assert.Equal(["a", "b", "b", "c"], seen);
    }

    [Fact]
    public async Task A_held_queue_waits_and_its_reset_can_be_undone()
    {
        await using var node = await BrokerProcess.StartAsync(Quick);
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync("topics create jobs");
        await logctl.LinesAsync("produce jobs", "a");
        var worker = logctl.LinesAsync("consume jobs --share-group workers --follow --count 2");
        await logctl.UntilAsync("1", "offsets lag workers", "committed");
        await logctl.LinesAsync("groups pause workers");
        await logctl.UntilAsync("[]", "groups describe workers --members", "partitions");
        await logctl.LinesAsync("produce jobs", "b\nc\nd");
        await logctl.LinesAsync("offsets reset workers --all-topics --to 2 --execute");
        await logctl.LinesAsync("offsets reset workers --all-topics --to 3 --execute");
        await logctl.LinesAsync("offsets undo workers --execute");
        await logctl.LinesAsync("groups resume workers");
        Assert.Equal(["a", "c"], await worker);
    }

    [Fact]
    public async Task Two_million_records_drain_through_a_fan_out_while_a_node_and_the_command_are_killed()
    {
        const int Count = 2_000_000;
        const int Keys = 1_000;
        const string Wide = "orders.backlog.billing";
        const string FanOut = "backlog fan-out billing orders --partitions 8 --execute";
        await using var cluster = await BrokerCluster.StartAsync(Quick);
        var (logctl, afterwards) = (new Logctl(cluster.Bootstrap), new ConcurrentQueue<string>());
        await logctl.LinesAsync("topics create orders --partitions 2");
        await logctl.LinesAsync("produce orders -p 0", "read already");
        await logctl.LinesAsync("offsets commit billing --offset orders:0=1 --execute");
        await logctl.LinesAsync(
            "produce orders --key-separator : --codec lz4",
            string.Join('\n', Enumerable.Range(0, Count).Select(number => $"{number % Keys}:{number / Keys}"))
        );
        var writtenAt = DateTime.UtcNow;
        await InterruptAsync(logctl, FanOut);

        var leader = int.Parse((await logctl.ColumnsAsync($"topics describe {Wide}.copier", "leader"))[0], CultureInfo.InvariantCulture);
        await cluster.Nodes[leader - 1].RestartAsync(killed: true);
        await logctl.LinesAsync("produce orders --key 7", "newer");
        await using var application = new RunningMember(cluster.Bootstrap, "billing", "orders", message =>
            afterwards.Enqueue(message.Value)
        );
        var next = new int[Keys];
        await using (
            var drainer = new RunningMember(
                cluster.Bootstrap,
                Wide,
                Wide,
                message =>
                    Assert.True(
                        message.Value == $"{next[int.Parse(message.Key, CultureInfo.InvariantCulture)]++}"
                            && message.Timestamp.UtcDateTime < writtenAt
                    ),
                "fetch.queue.backoff.ms=10"
            )
        )
        {
            await drainer.UntilAsync(() => next.Sum() >= Count);
            Assert.Empty(afterwards);
            (await logctl.RunAsync(FanOut)).Failed(0, $"0 to copy, {Count} copied, {Count} drained");
        }

        await application.UntilAsync(() => !afterwards.IsEmpty);
        Assert.Equal(["newer"], afterwards);
        Assert.Equal(8, (await logctl.ColumnsAsync($"offsets list {Wide}", "offset")).Count(offset => offset != "0"));
    }

    [Theory]
    [InlineData("offsets reset g --all-topics --to 0 --execute", "Group g was reset")]
    [InlineData("topics delete t.backlog.g --execute; topics create t.backlog.g", "Topic t.backlog.g was replaced")]
    [InlineData("topics delete t --execute; topics create t", "Topic t was replaced")]
    public async Task A_fan_out_that_was_disturbed_hands_nothing_back(string commands, string told)
    {
        const string FanOut = "backlog fan-out g t --partitions 2 --execute";
        await using var node = await BrokerProcess.StartAsync(Quick);
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync("topics create t foreign.backlog.g.copier");
        await logctl.LinesAsync("produce t", "a\nb");
        await logctl.LinesAsync("offsets commit g --offset t:0=1 --execute");
        await InterruptAsync(logctl, FanOut);
        (await logctl.RunAsync("groups resume g")).Failed(1, "paused for a fan-out");
        (await logctl.RunAsync("backlog fan-out g other --partitions 2")).Failed(1, "paused for a fan-out of t");
        foreach (var typed in commands.Split("; "))
            await logctl.LinesAsync(typed);
        (await logctl.RunAsync(FanOut)).Failed(1, told);
        await logctl.LinesAsync($"{FanOut} --cancel");
        Assert.DoesNotContain("2", await logctl.ColumnsAsync("offsets list g", "offset"), StringComparer.Ordinal);
    }

    /// <summary>Kills a fan-out once it has copied something.</summary>
    private static async Task InterruptAsync(Logctl logctl, string typed)
    {
        using var run = logctl.Start(typed);
        for (var line = ""; !line.Contains(" copied", StringComparison.Ordinal) || line.Contains(" 0 copied", StringComparison.Ordinal); )
            line = await run.StandardError.ReadLineAsync() ?? throw new InvalidOperationException($"It ended with: {line}");
        run.Kill();
    }
}
