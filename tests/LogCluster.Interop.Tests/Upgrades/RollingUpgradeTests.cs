using LogCluster.Interop.Drivers;
using LogCluster.Interop.Nodes;
using Xunit.Abstractions;

namespace LogCluster.Interop.Upgrades;

/// <summary>
/// Rolls three nodes under load from a program of <c>tests/setup/old-node</c> to the current one and back, twice.
/// <para>
/// A fourth node has the only replica of a target of delayed messages and of dead letters. In the first two rolls it is paused. So each
/// program takes over shipments that the other one has sent, and cannot know whether they arrive. In the other two rolls the shipments
/// flow, and the nodes are killed.
/// </para>
/// </summary>
[Trait("Category", "Long")]
public sealed class RollingUpgradeTests(ITestOutputHelper output)
{
    /// <summary>Release 0.12.0, the oldest that supports a rolling upgrade.</summary>
    private const string OldestCommit = "d4321a8b";

    private const string Backlog = "backlog";
    private const int BacklogStep = 100;
    private const int Rolls = 4;

    private static readonly string[] OnFourthNode = [ExchangeApplication.FarTarget, QueueApplication.DeadLetters];

    [Fact]
    public async Task Nothing_is_lost_or_doubled_in_a_rolling_upgrade_and_on_the_way_back()
    {
        var old = await OldNodeAsync();
        await using var cluster = await BrokerCluster.StartReleaseAsync(
            old,
            _ => [],
            "offsets.topic.num.partitions=3",
            "share.coordinator.state.topic.num.partitions=3",
            "group.share.min.record.lock.duration.ms=5000"
        );
        var bootstrap = cluster.Bootstrap;
        var rolled = cluster.Nodes.ToList();
        using var records = await RecordLoad.StartAsync(bootstrap, "records");
        await using var exchange = await ExchangeApplication.StartAsync(bootstrap);
        await using var queue = await QueueLoad.StartAsync(bootstrap);
        await WriteBacklogAsync(bootstrap);
        await ReadBacklogAsync(bootstrap, step: 0);

        // Only now, so that it gets no replica of the topics above, nor of the internal ones.
        var fourth = cluster.Nodes[await cluster.AddAsync() - 1];
        await CreateOnFourthNodeAsync(bootstrap, ExchangeApplication.FarTarget);
        await CreateOnFourthNodeAsync(bootstrap, QueueApplication.DeadLetters, "--config", "errors.deadletterqueue.group.enable=true");

        for (var roll = 1; roll <= Rolls; roll++)
        {
            var isStalled = roll <= 2;
            var program = roll % 2 == 1 ? Executables.Server : old;
            await ShipmentsFlowAsync(bootstrap);
            await exchange.LeavePendingAsync(roll);
            if (isStalled)
            {
                fourth.Pause();
                await Wait.ForAsync(() => BrokerCluster.LaggingTopicsAsync(rolled[0]), lagging => OnFourthNode.All(lagging.ContainsKey));
            }

            foreach (var node in rolled)
            {
                node.Executable = program;
                await node.RestartAsync(killed: !isStalled);
                await BrokerCluster.InSyncAsync(node, exceptTopics: OnFourthNode);
                await records.WaitForProgressAsync();
            }

            if (isStalled)
                fourth.Resume();
            await BrokerCluster.InSyncAsync(rolled[0]);
            await exchange.DecideAsync(roll);
            await ReadBacklogAsync(bootstrap, roll);
        }

        await records.VerifyAsync();
        output.WriteLine($"{records.AcknowledgedCount} records, {await queue.VerifyAsync()} jobs, {await exchange.VerifyAsync()} messages");
        AssertNoFailure(cluster);
    }

    [Fact]
    public async Task No_AMQP_message_is_lost_or_comes_again_unflagged_in_a_rolling_upgrade_and_on_the_way_back()
    {
        var old = await OldNodeAsync();
        int[] ports = [.. Enumerable.Range(0, 4).Select(_ => Ports.Free())];
        await using var cluster = await BrokerCluster.StartReleaseAsync(
            old,
            id => [$"amqp.listeners=PLAINTEXT://127.0.0.1:{ports[id - 1]}"],
            "offsets.topic.num.partitions=3",
            "share.coordinator.state.topic.num.partitions=3"
        );
        var rolled = cluster.Nodes.ToList();
        await using var load = new AmqpLoad([.. ports[..3].Select(port => $"amqp://guest:guest@127.0.0.1:{port}")]);
        await load.DeclareAsync();
        var fourth = cluster.Nodes[await cluster.AddAsync() - 1];
        await CreateOnFourthNodeAsync(cluster.Bootstrap, AmqpLoad.FarTopic);
        await load.StartAsync();
        await load.WaitForProgressAsync(withTargets: true);
        fourth.Pause();
        await Wait.ForAsync(() => BrokerCluster.LaggingTopicsAsync(rolled[0]), lagging => lagging.ContainsKey(AmqpLoad.FarTopic));

        for (var roll = 1; roll <= Rolls; roll++)
        {
            var isStalled = roll <= 2;
            foreach (var node in rolled)
            {
                node.Executable = roll % 2 == 1 ? Executables.Server : old;
                await node.RestartAsync(killed: !isStalled);
                await BrokerCluster.InSyncAsync(node, exceptTopics: AmqpLoad.FarTopic);
                if (roll == 1 && node == rolled[0])
                {
                    await load.AddFlowAsync("declared-by-new", node: 0, publisherNode: 1);
                    await load.AddFlowAsync("declared-by-old", node: 1, publisherNode: 0);
                }

                await load.WaitForProgressAsync(withTargets: !isStalled);
            }

            // The target stays stuck from the upgrade to the rollback, so each program finds the waiting letters of the other one.
            if (roll == 2)
            {
                fourth.Resume();
                await load.WaitForTargetsAsync();
            }

            output.WriteLine($"After roll {roll}: {load.Ledger}");
            Assert.Empty(load.Ledger.Doubled.Take(10));
        }

        await load.DrainAsync();
        output.WriteLine($"{load.Ledger}");
        Assert.Empty(load.Ledger.Missing.Take(10));
        Assert.Empty(load.Ledger.Doubled.Take(10));
        AssertNoFailure(cluster);
    }

    /// <summary>Node 1 coordinates backups and restarts first, so each version coordinates brokers of the other one.</summary>
    [Fact]
    public async Task Queues_schemas_and_a_running_backup_survive_a_rolling_upgrade_a_rollback_and_finalizing()
    {
        var old = await OldNodeAsync();
        int[] ports = [Ports.Free(), Ports.Free(), Ports.Free()];
        using var backups = new BackupLoad();
        await using var cluster = await BrokerCluster.StartReleaseAsync(
            old,
            id => [$"amqp.listeners=PLAINTEXT://127.0.0.1:{ports[id - 1]}", $"schema.registry.listener=127.0.0.1:{Ports.Free()}"],
            "offsets.topic.num.partitions=3",
            "share.coordinator.state.topic.num.partitions=3"
        );
        using var records = await RecordLoad.StartAsync(cluster.Bootstrap, "records");
        await using var queues = new AmqpLoad([.. ports.Select(port => $"amqp://guest:guest@127.0.0.1:{port}")]);
        await queues.DeclareAsync();
        await QuorumText.Logctl(cluster, "topics", "create", AmqpLoad.FarTopic, "--partitions", "1").RunAsync();
        await queues.StartAsync();
        await backups.StartAsync(cluster);

        await RollAsync(Executables.Server);
        await RollAsync(old);
        await backups.CheckAsync(cluster);
        await RollAsync(Executables.Server, checksMixedCluster: false);
        await QuorumText.Logctl(cluster, "cluster", "finalize", "--execute").RunAsync();
        await backups.CheckAsync(cluster);

        await queues.DrainAsync();
        await records.VerifyAsync();
        output.WriteLine($"{records.AcknowledgedCount} records, {queues.Ledger}");
        Assert.Empty(queues.Ledger.Missing.Take(10));
        Assert.Empty(queues.Ledger.Doubled.Take(10));
        AssertNoFailure(cluster);

        async Task RollAsync(string program, bool checksMixedCluster = true)
        {
            foreach (var node in cluster.Nodes)
            {
                node.Executable = program;
                await node.RestartAsync(killed: false);
                await BrokerCluster.InSyncAsync(node);
                await records.WaitForProgressAsync();
                await queues.WaitForProgressAsync(withTargets: true);
                if (checksMixedCluster && node == cluster.Nodes[0])
                    await backups.CheckAsync(cluster);
            }
        }
    }

    internal static async Task<string> OldNodeAsync()
    {
        var build = new Tool(Path.Combine(Repository.Root, "tests/setup/old-node"), OldestCommit) { TimeLimit = 3 * Wait.LongTimeout };
        return (await build.OutputAsync()).Trim();
    }

    private static void AssertNoFailure(BrokerCluster cluster) =>
        Assert.DoesNotContain(cluster.Nodes.SelectMany(node => node.Lines), line =>
            line.Contains("Unexpected failure", StringComparison.Ordinal)
        );

    private static Task CreateOnFourthNodeAsync(string bootstrap, string topic, params string[] options) =>
        Wait.RetryAsync(
            () =>
                QuorumText
                    .Logctl(bootstrap, ["topics", "create", topic, "--assignment", "4", "--config", "min.insync.replicas=1", .. options])
                    .RunAsync(),
            e => e is InvalidOperationException
        );

    /// <summary>Completes when both topics of the fourth node have grown.</summary>
    private static async Task ShipmentsFlowAsync(string bootstrap)
    {
        foreach (var topic in OnFourthNode)
        {
            var before = await EndOffsetAsync(bootstrap, topic);
            await Wait.ForAsync(() => EndOffsetAsync(bootstrap, topic), end => end > before, Wait.LongTimeout, $"a shipment to {topic}");
        }
    }

    private static async Task<long> EndOffsetAsync(string bootstrap, string topic)
    {
        var end = 0L;
        await Wait.RetryAsync(
            () => Task.Run(() => end = StockClient.EndOffset(bootstrap, topic)),
            e => e is Confluent.Kafka.KafkaException
        );
        return end;
    }

    private static async Task WriteBacklogAsync(string bootstrap)
    {
        await StockClient.CreateAsync(bootstrap, Backlog);
        using var producer = StockClient.Producer(bootstrap, idempotent: true);
        // A batch for each record, because a worker gets whole batches.
        for (var number = 0; number < (Rolls + 1) * BacklogStep; number++)
            await producer.ProduceAsync(Backlog, new() { Value = $"{number}" });
        await QuorumText.Logctl(bootstrap, "config", "alter", "group/slow-workers", "--set", "share.auto.offset.reset=earliest").RunAsync();
    }

    /// <summary>A queue and a consumer group each read the next part of the backlog. They continue exactly where they stopped.</summary>
    private static async Task ReadBacklogAsync(string bootstrap, int step)
    {
        foreach (var reader in new[] { "--share-group=slow-workers", "--group=slow-readers" })
        {
            var read = await QuorumText
                .Logctl(bootstrap, "consume", Backlog, reader, "--follow", "--count", $"{BacklogStep}")
                .OutputAsync();
            Assert.Equal(
                Enumerable.Range(step * BacklogStep, BacklogStep),
                read.Split('\n', StringSplitOptions.RemoveEmptyEntries).Select(int.Parse)
            );
        }
    }
}
