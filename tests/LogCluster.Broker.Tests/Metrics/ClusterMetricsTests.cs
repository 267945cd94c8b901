using LogCluster.Broker.Tests.FileFaults;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.GroupRequests;

namespace LogCluster.Broker.Tests.Metrics;

/// <summary>What the metrics of three nodes say when one of them dies, and how far a group lags.</summary>
public sealed class ClusterMetricsTests
{
    private const int Partitions = 6;

    private static TestCluster Start()
    {
        var cluster = TestCluster.Unstarted(3, ("offsets.topic.num.partitions", "1"));
        for (var id = 1; id <= 3; id++)
            cluster.Meters[id] = new NodeMeters();
        cluster.World.RunUntil(Task.WhenAll(Enumerable.Range(1, 3).Select(cluster.Begin)), TimeSpan.FromMinutes(1), "The start");
        return cluster;
    }

    private static Task RefreshAsync(TestCluster cluster, params int[] nodes) =>
        Task.WhenAll(nodes.Select(id => cluster.Machine(id).Run(cluster.Node(id).RefreshMetricsAsync)));

    private static long Sum(TestCluster cluster, string name, string label, params int[] nodes) =>
        nodes.Sum(id => cluster.Meters[id].Read(name, label));

    [Fact]
    public void A_dead_broker_shows_until_it_is_back_in_sync()
    {
        using var cluster = Start();
        cluster.Run(async () =>
        {
            await cluster.CreateReplicatedAsync("t", Partitions, ("min.insync.replicas", "3"));
            await RefreshAsync(cluster, 1, 2, 3);
        });
        Assert.Equal(0, Sum(cluster, "logcluster.partitions.under_replicated", "", 1, 2, 3));
        Assert.Equal(1, Sum(cluster, "logcluster.controller.active", "", 1, 2, 3));
        var led = cluster.Meters[3].Read("logcluster.partitions.leading");
        Assert.InRange(led, 1, Partitions);

        cluster.Kill(3);
        cluster.Run(async () =>
        {
            for (var index = 0; index < Partitions; index++)
                await cluster.UntilInSyncAsync(1, "t", 2, index);
            Assert.Equal([3], (await cluster.DescribeAsync(1, "t")).OfflineReplicas);
            using var connection = await cluster.ConnectAsync(1);
            var described = await connection.CallAsync(
                new DescribeTopicPartitionsRequest { Topics = [new() { Name = "t" }], ResponsePartitionLimit = Partitions },
                version: 0
            );
            Assert.All(described.Topics[0].Partitions, partition => Assert.Equal([3], partition.OfflineReplicas));
            await cluster.Delay(TimeSpan.FromSeconds(1));
            await RefreshAsync(cluster, 1, 2);
        });
        Assert.Equal(Partitions, Sum(cluster, "logcluster.partitions.under_replicated", "", 1, 2));
        Assert.Equal(Partitions, Sum(cluster, "logcluster.partitions.under_min_isr", "", 1, 2));
        Assert.Equal(1, cluster.Meters[1].Read("logcluster.brokers", "fenced"));
        Assert.Equal(led, Sum(cluster, "logcluster.leader.elections", "true", 1, 2));
        Assert.Equal(Partitions, Sum(cluster, "logcluster.isr.changes", "leave", 1, 2));
        Assert.Equal(0, cluster.Meters[1].Read("logcluster.partitions.offline"));

        cluster.Start(3);
        cluster.Run(async () =>
        {
            for (var index = 0; index < Partitions; index++)
                await cluster.UntilInSyncAsync(1, "t", 3, index);
            await cluster.Delay(TimeSpan.FromSeconds(1));
            Assert.Empty((await cluster.DescribeAsync(1, "t")).OfflineReplicas);
            await RefreshAsync(cluster, 1, 2, 3);
        });
        Assert.Equal(0, Sum(cluster, "logcluster.partitions.under_replicated", "", 1, 2, 3));
        Assert.Equal(0, cluster.Meters[2].Read("logcluster.brokers", "fenced"));
        Assert.True(cluster.Meters[1].Read("logcluster.directory.free", FaultyCluster.DataDirectory) > 0);
    }

    [Fact]
    public void The_quorum_shows_an_election_and_what_a_dead_controller_lacks()
    {
        using var cluster = Start();
        var dead = cluster.ActiveController();
        int[] alive = [.. new[] { 1, 2, 3 }.Where(id => id != dead)];
        var epoch = cluster.Meters[dead].Read("logcluster.quorum.epoch");
        Assert.All(alive, id => Assert.Equal(epoch, cluster.Meters[id].Read("logcluster.quorum.epoch")));
        cluster.Kill(dead);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(20)));
        var active = cluster.ActiveController();
        Assert.All(alive, id => Assert.InRange(cluster.Meters[id].Read("logcluster.quorum.epoch"), epoch + 1, epoch + 10));
        Assert.InRange(cluster.Meters[active].Read("logcluster.quorum.lag", $"{dead}"), 2, long.MaxValue);
        Assert.InRange(cluster.Meters[active].Read("logcluster.quorum.lag", $"{alive.Single(id => id != active)}"), 0, 1);
    }

    [Theory]
    [InlineData(0, 2)]
    [InlineData(2, 1)]
    public void The_lag_of_a_group_counts_partitions_that_other_nodes_lead_but_no_deleted_records(long logStartOffset, long lag)
    {
        using var cluster = Start();
        cluster.Run(async () =>
        {
            await cluster.CreateReplicatedAsync("t", Partitions);
            for (var index = 0; index < Partitions; index++)
            {
                using var leader = await cluster.ConnectAsync((await cluster.DescribeAsync(1, "t", index)).LeaderId);
                Assert.Equal(ErrorCode.None, (await leader.ProduceAsync("t", Batches.Of("a", "b", "c"), partition: index)).ErrorCode);
                var deletion = new DeleteRecordsRequest { TimeoutMs = 10_000, Topics = [new() { Name = "t" }] };
                deletion.Topics[0].Partitions.Add(new() { PartitionIndex = index, Offset = logStartOffset });
                Assert.Equal(logStartOffset, (await leader.CallAsync(deletion, version: 2)).Topics[0].Partitions[0].LowWatermark);
            }

            using (var any = await cluster.ConnectAsync(1))
                await any.FindCoordinatorAsync("g");
            using var coordinator = await cluster.ConnectAsync((await cluster.DescribeAsync(1, "__consumer_offsets")).LeaderId);
            await coordinator.FindCoordinatorAsync("g");
            await coordinator.CommitAsync("g", "t", [.. Enumerable.Range(0, Partitions).Select(index => (index, 1L))]);
            // Clients may commit any offset, and the sum must not overflow.
            await coordinator.CommitAsync("h", "t", (0, long.MaxValue), (1, long.MaxValue));
            await RefreshAsync(cluster, 1, 2, 3);
        });
        Assert.Equal(lag * Partitions, Sum(cluster, "logcluster.group.lag.records", "g", 1, 2, 3));
        Assert.Equal(Partitions, Sum(cluster, "logcluster.group.committed.offset", "g", 1, 2, 3));
        Assert.Equal(long.MaxValue, Sum(cluster, "logcluster.group.committed.offset", "h", 1, 2, 3));
        Assert.Equal(0, Sum(cluster, "logcluster.group.active", "g", 1, 2, 3));
    }

    [Fact]
    public void Only_the_most_recently_used_groups_have_a_series()
    {
        using var meters = new NodeMeters();
        using var broker = new TestBroker(meters, ("offsets.topic.num.partitions", "1"), ("logcluster.metrics.groups.max", "1"));
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t");
            await connection.FindCoordinatorAsync("g");
            await connection.CommitAsync("g", "t", (0, 5));
            await broker.Delay(TimeSpan.FromSeconds(1));
            await connection.CommitAsync("h", "t", (0, 5));
            await broker.Machine.Run(broker.Node.RefreshMetricsAsync);
        });
        Assert.Equal(
            (0, 5),
            (meters.Read("logcluster.group.committed.offset", "g"), meters.Read("logcluster.group.committed.offset", "h"))
        );
    }

    [Fact]
    public void An_under_replicated_partition_at_its_minimum_ISR_is_not_under_min_ISR()
    {
        using var cluster = Start();
        cluster.Run(async () => await cluster.CreateReplicatedAsync("t", 1, ("min.insync.replicas", "2")));
        cluster.Kill(3);
        cluster.Run(async () =>
        {
            await cluster.UntilInSyncAsync(1, "t", 2);
            await cluster.Delay(TimeSpan.FromSeconds(1));
            await RefreshAsync(cluster, 1, 2);
        });
        Assert.Equal(1, Sum(cluster, "logcluster.partitions.under_replicated", "", 1, 2));
        Assert.Equal(0, Sum(cluster, "logcluster.partitions.under_min_isr", "", 1, 2));
    }

    [Fact]
    public void A_rebalance_counts_with_its_reason()
    {
        using var cluster = Start();
        cluster.Run(async () =>
        {
            using (var any = await cluster.ConnectAsync(1))
                await any.FindCoordinatorAsync("g");
            using var coordinator = await cluster.ConnectAsync((await cluster.DescribeAsync(1, "__consumer_offsets")).LeaderId);
            await coordinator.FindCoordinatorAsync("g");
            var named = await coordinator.CallAsync(Join("g"), JoinVersion);
            var joined = await coordinator.CallAsync(Join("g", named.MemberId), JoinVersion);
            await coordinator.CallAsync(Sync("g", joined, SyncVersion, (joined.MemberId, "all")), SyncVersion);
            await RefreshAsync(cluster, 1, 2, 3);
        });
        Assert.Equal(1, Sum(cluster, "logcluster.group.rebalances", "MemberJoined", 1, 2, 3));
        Assert.Equal(1, Sum(cluster, "logcluster.group.rebalance.duration", "", 1, 2, 3));
        Assert.Equal(1, Sum(cluster, "logcluster.group.active", "g", 1, 2, 3));
    }
}
