using LogCluster.Admin.Health;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Storage.Disk;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>Node 1 leads a topic with default settings until the nodes crash. Some do not return, or return with a damaged log.</summary>
public sealed class ElectionAfterCrashTests : IDisposable
{
    private const string Log = "/data/t-0";
    private const string Segment = $"{Log}/00000000000000000000.log";

    /// <summary>The journal does not store batches of this size, so it cannot restore them.</summary>
    private const int LargeBytes = 500_000;

    private TestCluster _cluster = null!;

    [Fact]
    public void Two_of_three_nodes_recover_from_a_power_failure_without_the_last_leader()
    {
        Create(nodeCount: 3, 1, 2, 3);
        Write(50);
        Crash(1, 2, 3);
        Start(2, 3);
        Assert.Equal(50, Read().Count);
    }

    [Fact]
    public void The_crashed_follower_leads_and_not_the_stale_one()
    {
        Create(nodeCount: 3, 1, 2, 3);
        _cluster.Stop(2);
        Write(50);
        Crash(1, 3);
        Start(2, 3);
        Assert.Equal(50, Read().Count);
    }

    [Theory]
    [InlineData("false")]
    [InlineData("true")]
    public void An_unclean_election_selects_the_longest_log(string isAutomatic)
    {
        Create(nodeCount: 3, [1, 2, 3], ("flush.policy", "async"), ("unclean.leader.election.enable", isAutomatic));
        _cluster.Stop(2);
        Write(25);
        _cluster.Stop(3);
        _cluster.Start(2);
        _cluster.Kill(2);
        _cluster.Kill(1);
        Start(2, 3);
        _cluster.Run(2, connection => connection.CallAsync(new ElectLeadersRequest { ElectionType = 1, TopicPartitions = null }, 2));
        Assert.Equal(25, Read().Count);
    }

    [Fact]
    public void A_follower_that_lost_its_log_is_not_trusted_after_another_restart()
    {
        Create(nodeCount: 3, 1, 2, 3);
        _cluster.Stop(2);
        Write(5);
        Crash(1, 3);
        _cluster.Machine(3).Disk.DeleteDirectory(Log);
        Start(2, 3);
        Crash(3);
        Start(3);
        Assert.Equal(NodeId.None, Leader);

        Start(1);
        Assert.Equal(5, Read().Count);
        Assert.False(_cluster.Machine(3).Disk.FileExists($"{Log}/incomplete"));
    }

    [Fact]
    public void A_stale_follower_replaces_a_longer_corrupt_log_only_for_an_operator()
    {
        Create(nodeCount: 3, 1, 2);
        Write(5, LargeBytes);
        _cluster.Stop(2);
        Write(15, LargeBytes);
        _cluster.Kill(1);
        _cluster.Machine(1).Disk.CorruptByte(Segment, (2 * LargeBytes) + 5_000);
        Start(1, 2);
        Assert.Equal(NodeId.None, Leader);
        Assert.Equal(2, Assert.Single(Problems().OfType<Finding.LogDamaged>()).Offset);

        _cluster.Run(2, connection => connection.CallAsync(new ElectLeadersRequest { ElectionType = 1, TopicPartitions = null }, 2));
        Assert.Equal(5, Read().Count);
    }

    [Fact]
    public void A_corrupt_uncommitted_tail_does_not_keep_the_partition_offline()
    {
        Create(nodeCount: 3, 1, 2, 3);
        Write(5);
        Crash(2, 3);
        Write(5, LargeBytes, acks: 1);
        _cluster.Kill(1);
        _cluster.Machine(1).Disk.CorruptByte(Segment, 3 * LargeBytes);
        Start(1, 2, 3);
        Assert.Equal(5, Read().Count);
        _cluster.Run(() => _cluster.UntilInSyncAsync(2, "t", 3));
    }

    [Theory]
    [InlineData("1")]
    [InlineData("2")]
    public void Nor_does_a_log_that_cannot_be_read(string minInSync)
    {
        Create(nodeCount: 3, [1, 2, 3], ("min.insync.replicas", minInSync));
        Write(5);
        Crash(1, 2, 3);
        _cluster.Machine(1).Disk.Faults.Unreadable = path => path.StartsWith(Log, StringComparison.Ordinal);
        Start(1, 2, 3);
        Assert.Equal(5, Read().Count);
        Assert.Equal(Log, Assert.Single(Problems().OfType<Finding.LogDamaged>()).File);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void The_best_copy_skips_a_lost_journal_entry_and_health_reports_it(int replicaCount)
    {
        Create(nodeCount: replicaCount == 1 ? 1 : 3, [.. Enumerable.Range(1, replicaCount)]);
        if (replicaCount > 1)
            _cluster.Stop(2);
        Write(100);
        LoseJournalEntry();
        Start([.. Enumerable.Range(1, replicaCount)]);
        Write(1);

        Assert.Equal([.. Enumerable.Range(0, 100).Where(i => i != 10).Select(ValueOf), ValueOf(0)], Read());
        Assert.Equal(10, Assert.Single(Problems().OfType<Finding.LogDamaged>()).Offset);
    }

    [Fact]
    public void Another_replica_restores_a_lost_journal_entry()
    {
        Create(nodeCount: 3, 1, 2, 3);
        Write(20);
        Crash(2, 3);
        LoseJournalEntry();
        Start(1, 2, 3);
        _cluster.Run(() => _cluster.UntilInSyncAsync(2, "t", 3));
        Assert.Equal(20, Read().Count);
        Assert.Equal(_cluster.Machine(2).Disk.ReadAllBytes(Segment), _cluster.Machine(1).Disk.ReadAllBytes(Segment));
    }

    [Fact]
    public void Deleting_the_topic_of_an_unopened_log_releases_its_journal_files()
    {
        Create(nodeCount: 1, 1);
        Write(5);
        Write(5, LargeBytes);
        _cluster.Kill(1);
        _cluster.Machine(1).Disk.CorruptByte(Segment, LargeBytes);
        Start(1);
        Assert.NotEmpty(JournalFiles());
        _cluster.Run(1, connection => connection.DeleteTopicAsync("t"));
        _cluster.World.RunFor(TimeSpan.FromSeconds(1));
        _cluster.Stop(1);
        Assert.Empty(JournalFiles());
    }

    private NodeId Leader => _cluster.Image.FindTopic("t")!.Partitions[0].Leader;

    private static string ValueOf(int index) => $"record-{index:D3}";

    private void Create(int nodeCount, params int[] replicas) => Create(nodeCount, replicas, []);

    private void Create(int nodeCount, int[] replicas, params (string Key, string? Value)[] configs)
    {
        _cluster = TestCluster.Combined(nodeCount);
        var request = CreateTopic("t", -1, configs);
        request.Topics[0].ReplicationFactor = -1;
        request.Topics[0].Assignments.Add(new() { BrokerIds = [.. replicas] });
        _cluster.Run(1, connection => connection.CallAsync(request, version: 7));
        _cluster.World.RunFor(TimeSpan.FromSeconds(1));
    }

    private void Write(int count, int sizeBytes = 0, short acks = -1) => _cluster.Run(1, async connection =>
        {
            for (var i = 0; i < count; i++)
            {
                var batch = sizeBytes > 0 ? Batches.OfSize(sizeBytes) : Batches.At(_cluster.ClientTime.WallClockMs(), ValueOf(i));
                var request = new ProduceRequest { Acks = acks, TimeoutMs = 10_000 };
                request.TopicData.Add(new() { Name = "t", PartitionData = [new() { Records = batch }] });
                Assert.Equal(
                    ErrorCode.None,
                    (await connection.CallAsync(request, version: 12)).Responses[0].PartitionResponses[0].ErrorCode
                );
            }
        });

    private void Crash(params int[] nodes) => Array.ForEach(nodes, id => _cluster.Machine(id).Crash(powerLoss: true));

    private void Start(params int[] nodes)
    {
        _cluster.World.RunUntil(Task.WhenAll(nodes.Select(_cluster.Begin).ToList()), TimeSpan.FromMinutes(1), "The start");
        _cluster.World.RunFor(TimeSpan.FromSeconds(20));
    }

    private List<string> JournalFiles() =>
        [.. _cluster.Machine(1).Disk.ListFiles("/data").Where(name => name.StartsWith("journal-", StringComparison.Ordinal))];

    /// <summary>Leaves the records of node 1 only in its journal, and destroys a byte of record 10 there.</summary>
    private void LoseJournalEntry()
    {
        _cluster.Kill(1);
        var (disk, path) = (_cluster.Machine(1).Disk, $"/data/{JournalFiles()[0]}");
        using (var segment = disk.Open(Segment, DiskOpen.Existing))
            segment.SetLength(0);
        disk.CorruptByte(path, disk.ReadAllBytes(path).AsSpan().IndexOf("record-010"u8), mask: 0xff);
    }

    private List<string> Read()
    {
        _cluster.World.RunFor(TimeSpan.FromSeconds(5));
        Assert.True(Leader != NodeId.None, string.Join('\n', _cluster.Log.TakeLast(40).Select(entry => entry.Message)));
        var values = new List<string>();
        _cluster.Run(Leader.Value, async connection =>
        {
            for (var (offset, end) = (0L, 1L); offset < end; )
            {
                var fetched = (await connection.CallAsync(Fetch(12, "t", Uuid.Zero, offset), version: 12)).Only();
                Assert.Equal(ErrorCode.None, fetched.ErrorCode);
                values.AddRange(Batches.ValuesOf(fetched.Records));
                (offset, end) = (EndOf(fetched.Records.Memory.Span, offset), fetched.HighWatermark);
            }
        });
        return values;
    }

    private static long EndOf(ReadOnlySpan<byte> batches, long offset)
    {
        foreach (var batch in new RecordBatchEnumerator(batches))
            offset = batch.Header.NextOffset;
        return offset;
    }

    private List<Finding> Problems()
    {
        IReadOnlyList<HealthCheck> checks = [];
        _cluster.Run(async () =>
        {
            using var admin = _cluster.OpenAdmin(1);
            checks = await HealthReport.RunAsync(admin, diskPercentMax: 90, CancellationToken.None);
        });
        return [.. checks.SelectMany(check => check.Problems)];
    }

    public void Dispose() => _cluster.Dispose();
}
