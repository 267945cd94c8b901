using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Outages;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>
/// Broker 4 misses a tombstone of a compacted topic on the brokers 2, 3 and 4 (docs/internals/replication.md#refetch-after-compaction).
/// </summary>
[Trait("Category", "Slow")]
public sealed class RefetchTests : IDisposable
{
    private const string Deleted = "deleted=old";

    private readonly TestCluster _cluster = TestCluster.Unstarted(
        [ClusterNodes.BothRoles, ClusterNodes.BrokerRole, ClusterNodes.BrokerRole, ClusterNodes.BrokerRole],
        ("log.initial.task.delay.ms", "0"),
        ("log.cleaner.backoff.ms", "200"),
        ("log.cleaner.min.cleanable.ratio", "0"),
        ("log.cleaner.delete.retention.ms", "2000"),
        ("log.roll.ms", "500"),
        ("log.segment.delete.delay.ms", "0"),
        ("replica.fetch.max.bytes", "1")
    );

    private int _keyCount;

    private PartitionImage Placement => _cluster.Image.Topics["t"].Partitions[0];

    public void Dispose() => _cluster.Dispose();

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_refetch_survives_a_restart_and_a_failover_and_retains_the_old_log_until_it_ends(bool reportsMarks)
    {
        Start(reportsMarks);
        MissTombstone();
        ReturnSlowly();
        _cluster.Kill(4);
        _cluster.Kill(2);
        _cluster.Start(4);

        Assert.True(ReportsRefetch());
        Assert.Contains(Deleted, ServedState.Of(LogOf(4)));
        Assert.DoesNotContain(new NodeId(4), Placement.InSyncReplicas);

        ExpectToRejoin(4);
        Assert.DoesNotContain(Deleted, ServedState.Of(LogOf(4)));
        Assert.False(ReportsRefetch());
        _cluster.World.RunFor(TimeSpan.FromSeconds(5));
        Assert.Single(_cluster.Machine(4).Disk.ListDirectories("/data"), name => name.StartsWith("t-0", StringComparison.Ordinal));
    }

    [Fact]
    public void Only_an_unclean_election_lets_the_old_log_lead_and_the_other_replicas_then_match_it()
    {
        Start();
        MissTombstone();
        ReturnSlowly();
        _cluster.Stop(3);
        _cluster.Stop(2);
        _cluster.World.RunFor(TimeSpan.FromSeconds(20));
        Assert.Equal(NodeId.None, Placement.Leader);

        _cluster.Run(1, connection => connection.CallAsync(new ElectLeadersRequest { ElectionType = 1, TopicPartitions = null }, 2));
        _cluster.Start(2);

        ExpectToRejoin(2);
        Assert.Contains(Deleted, ServedState.Of(LogOf(2)));
        Assert.False(ReportsRefetch());
    }

    [Fact]
    public void A_refetched_leader_reports_the_removals_of_its_source()
    {
        Start();
        _cluster.Kill(3);
        MissTombstone();
        _cluster.Overrides = _ => [("log.cleaner.backoff.ms", "3600000")];
        _cluster.Start(3);
        ExpectToRejoin(3);
        _cluster.Stop(2);
        _cluster.Start(4);

        ExpectToRejoin(4);
    }

    [Fact]
    public void A_leader_assumes_removals_where_another_binary_may_have_compacted()
    {
        Start();
        MissTombstone();
        _cluster.Stop(3);
        _cluster.Stop(2);
        _cluster.Kill(2);
        _cluster.Machine(2).Disk.DeleteFile("/data/t-0/compaction-mark");
        _cluster.Start(2);
        _cluster.Start(4);

        ExpectToRejoin(4);
    }

    [Fact]
    public void A_copy_of_a_compacted_log_is_refetched_after_an_unclean_election()
    {
        Start();
        _cluster.Overrides = _ => [("log.initial.task.delay.ms", "3600000"), ("log.cleaner.backoff.ms", "3600000")];
        _cluster.Stop(3);
        Write("changed", "old");
        WriteNewKeys(1);
        _cluster.Stop(4);
        Write("changed", "new");
        WriteNewKeys(20);
        _cluster.Start(3);
        ExpectToRejoin(3);
        _cluster.Stop(3);
        _cluster.Stop(2);
        _cluster.Start(4);
        _cluster.Run(1, connection => connection.CallAsync(new ElectLeadersRequest { ElectionType = 1, TopicPartitions = null }, 2));

        _cluster.Start(3);

        ExpectToRejoin(3);
        Assert.Contains("changed=old", ServedState.Of(LogOf(3)));
    }

    [Fact]
    public void A_refetch_requires_space_only_for_the_new_log()
    {
        Start();
        Write("deleted", new string('x', 900_000));
        MissTombstone();
        var disk = _cluster.Machine(4).Disk;
        var usedBytes = disk.GetTotalBytes("/data") - disk.GetFreeBytes("/data");
        disk.Faults.CapacityBytes = (usedBytes + 600_000) * 8 / 7;

        _cluster.Start(4);

        ExpectToRejoin(4);
    }

    [Fact]
    public void A_refetch_waits_for_disk_space()
    {
        Start();
        MissTombstone();
        _cluster.Machine(4).Disk.Faults.IsFull = path => path.Contains("-delete/", StringComparison.Ordinal);
        _cluster.Start(4);
        RunUntil(() => _cluster.Log.Exists(entry => entry.EventId == EventIds.RefetchPostponed));
        Assert.True(ReportsRefetch());

        _cluster.Machine(4).Disk.Faults.IsFull = null;

        ExpectToRejoin(4);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_long_outage_without_a_removal_requires_no_refetch(bool reportsMarks)
    {
        Start(reportsMarks);
        _cluster.Kill(4);
        WriteNewKeys(30);
        _cluster.Start(4);

        ExpectToRejoin(4);
        Assert.DoesNotContain(_cluster.Log, entry => entry.EventId == EventIds.RefetchStarted);
    }

    private void Start(bool reportsMarks = true)
    {
        if (!reportsMarks)
            _cluster.Replication = context => context with { Rules = new WithoutMarks() };
        for (var id = 1; id <= 4; id++)
            _cluster.Start(id);
        var request = Requests.CreateTopic("t", partitions: -1, ("cleanup.policy", "compact"), ("min.insync.replicas", "1"));
        (request.Topics[0].ReplicationFactor, request.Topics[0].Assignments) = (-1, [new() { BrokerIds = [2, 3, 4] }]);
        _cluster.Run(2, connection => connection.CallAsync(request, Requests.CreateTopicsVersion));
        _cluster.World.RunFor(TimeSpan.FromSeconds(1));
        Write("deleted", "old");
        WriteNewKeys(3);
    }

    private void MissTombstone()
    {
        _cluster.Kill(4);
        Write("deleted", null);
        WriteNewKeys(60);
        Assert.NotEqual(CompactionMark.None, LogOf(2).Marks.Current);
    }

    private void ReturnSlowly()
    {
        _cluster.World.Links.Quality = new(DelayMsMin: 100, DelayMsMax: 101, LossPercent: 0);
        _cluster.Start(4);
        RunUntil(() => _cluster.Log.Exists(entry => entry.EventId == EventIds.RefetchStarted));
    }

    private void ExpectToRejoin(int id)
    {
        RunUntil(() => Placement.InSyncReplicas.Contains(new NodeId(id)));
        Assert.NotEqual(id, Placement.Leader.Value);
        Assert.Equal(ServedState.Of(LogOf(Placement.Leader.Value)), ServedState.Of(LogOf(id)));
        Assert.Empty(_cluster.Failures);
    }

    private bool ReportsRefetch()
    {
        DescribeLogDirsResponse response = new();
        _cluster.Run(4, async connection => response = await connection.CallAsync(new DescribeLogDirsRequest { Topics = null }, 4));
        return response.Results[0].Topics[0].Partitions[0].IsRefetching;
    }

    private void WriteNewKeys(int count)
    {
        for (var i = 0; i < count; i++)
            Write($"key{_keyCount++}", "value");
    }

    private void Write(string key, string? value) => _cluster.Run(2, async connection =>
        {
            var response = await connection.ProduceAsync("t", Batches.Keyed(_cluster.ClientTime.WallClockMs(), key, value));
            Assert.Equal(ErrorCode.None, response.ErrorCode);
            await _cluster.Delay(TimeSpan.FromMilliseconds(250));
        });

    private void RunUntil(Func<bool> isReached) =>
        _cluster.Run(async () =>
        {
            while (!isReached())
                await _cluster.Delay(TimeSpan.FromMilliseconds(50));
        });

    private PartitionLog LogOf(int id) => _cluster.Node(id).Replicas!.Partitions.Find("t", 0)!.Log;

    private sealed class WithoutMarks : InSyncRules
    {
        public override CompactionMark? ReportedMark(CompactionMark? mark) => null;
    }
}
