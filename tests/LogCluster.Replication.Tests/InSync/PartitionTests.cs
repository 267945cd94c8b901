using System.Text;
using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Simulation.Disk;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;

namespace LogCluster.Replication.Tests.InSync;

public sealed class PartitionTests : IDisposable
{
    private static readonly NodeId Self = new(1);

    private readonly SimulatedDisk _disk = new();
    private readonly LogDirectory _directory;

    public PartitionTests()
    {
        _disk.CreateDirectory("/d");
        _directory = Open();
        _directory.Format(new MetaProperties("cluster", Self, new Uuid(9)));
    }

    private LogDirectory Open() => LogDirectory.Open(_disk, "/d", new LogDirectoryOptions());

    private Partition Lead(int epoch, bool isLeader = true, PartitionSettings? settings = null) =>
        new(
            new Uuid(3),
            _directory.GetOrCreate(new TopicPartition("t", 0), new Uuid(3), LogConfig.Default, 0),
            settings ?? PartitionSettings.Default,
            Leadership(epoch, isLeader),
            new ReplicationContext(Self, TimeProvider.System, new ReferenceController(Self))
        );

    private static PartitionLeadership Leadership(int epoch, bool isLeader = true) =>
        new(
            isLeader ? Self : new NodeId(2),
            new LeaderEpoch(epoch),
            epoch,
            isLeader ? [Self] : [Self, new NodeId(2)],
            [isLeader ? Self : new NodeId(2)]
        );

    private static Memory<byte> Batch(params string[] values)
    {
        using var batch = new RecordBatchBuilder();
        foreach (var value in values)
            batch.Append(1_000, default, Encoding.UTF8.GetBytes(value));
        return batch.Build().ToArray();
    }

    private static Memory<byte> TransactionalBatch()
    {
        using var batch = new RecordBatchBuilder
        {
            ProducerId = 7,
            ProducerEpoch = 0,
            BaseSequence = 0,
            IsTransactional = true,
        };
        batch.Append(1_000, default, Encoding.UTF8.GetBytes("a"));
        return batch.Build().ToArray();
    }

    private static PartitionRead Read(Partition partition, long offset, int epoch = -1) =>
        partition.Reading.Read(offset, new LeaderEpoch(epoch), 1 << 20, minOneBatch: true, readCommitted: false);

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task An_offset_lookup_waits_for_the_flush_of_a_single_replica_after_a_crash()
    {
        var log = _directory.GetOrCreate(new TopicPartition("t", 0), new Uuid(3), LogConfig.Default, 0);
        log.AppendAsLeader(Batch("a", "b"), new LeaderEpoch(3), AppendOrigin.Client, 0);
        log.Config = LogConfig.Default with { FlushesInGroups = true };
        var context = new ReplicationContext(Self, TimeProvider.System, new ReferenceController(Self));
        var partition = new Partition(new Uuid(3), log, PartitionSettings.Default, Leadership(epoch: 4), context);

        var lookup = partition.Reading.FindOffsetAsync(OffsetQuery.Latest, readCommitted: false, forReplica: false).AsTask();
        Assert.False(lookup.IsCompleted);
        log.Flush();
        log.Journal.Synced!();

        var (error, latest) = await lookup;
        Assert.Equal((ErrorCode.None, 2), (error, latest?.Offset));
    }

    [Fact]
    public async Task A_single_replica_commits_what_it_appends()
    {
        var partition = Lead(epoch: 4);
        var outcome = partition.Producing.Append(Batch("a", "b"), -1, 12);
        Assert.Equal((ErrorCode.None, 0, 1), (outcome.Error, outcome.BaseOffset, outcome.LastOffset));
        Assert.Equal(2, partition.HighWatermark.Current);
        var read = Read(partition, 1, epoch: 4);
        using (read.Slice)
            Assert.Equal((ErrorCode.None, 2, 2, true), (read.Error, read.HighWatermark, read.LastStableOffset, read.LengthBytes > 0));
        Assert.Equal((ErrorCode.OffsetOutOfRange, 0), (Read(partition, 3).Error, Read(partition, 3).LengthBytes));
        var (error, latest) = await partition.Reading.FindOffsetAsync(OffsetQuery.Latest, readCommitted: false, forReplica: false);
        Assert.Equal(ErrorCode.None, error);
        Assert.Equal((2, 4), (latest!.Value.Offset, latest.Value.LeaderEpoch.Value));
    }

    [Fact]
    public void Requests_under_older_and_newer_epochs_are_refused()
    {
        var partition = Lead(epoch: 4);
        Assert.Equal(ErrorCode.FencedLeaderEpoch, Read(partition, 0, epoch: 3).Error);
        Assert.Equal(ErrorCode.UnknownLeaderEpoch, Read(partition, 0, epoch: 5).Error);
        Assert.Equal(ErrorCode.None, Read(partition, 0).Error);
        partition.Apply(Leadership(5, isLeader: false));
        Assert.Equal(ErrorCode.NotLeaderOrFollower, Read(partition, 0, epoch: 5).Error);
        Assert.Equal(ErrorCode.NotLeaderOrFollower, partition.Producing.Append(Batch("a"), 1, 12).Error);
        // Older metadata has no effect.
        partition.Apply(Leadership(4));
        Assert.Equal(5, partition.Leadership.Epoch.Value);
        partition.Apply(Leadership(6));
        Assert.Equal(0, partition.Producing.Append(Batch("a"), 1, 12).BaseOffset);
        Assert.Equal(6, partition.Log.LeaderEpochs.Latest.Value);
    }

    [Fact]
    public void Min_insync_replicas_requires_no_more_replicas_than_there_are()
    {
        var partition = Lead(epoch: 0, settings: PartitionSettings.Default with { MinInSyncReplicas = 2 });
        Assert.Equal(ErrorCode.None, partition.Producing.Append(Batch("a"), -1, 12).Error);
        Assert.Equal(1, partition.HighWatermark.Current);
    }

    [Fact]
    public void The_last_stable_offset_does_not_go_back_to_an_ended_transaction_when_the_log_is_truncated()
    {
        var partition = Lead(epoch: 4);
        Assert.Equal(ErrorCode.None, partition.Producing.Append(TransactionalBatch(), -1, 12, new VerificationGuard(0)).Error);
        Assert.Equal(
            ErrorCode.None,
            partition.Producing.Append(new TransactionMarker(7, 1, new EndTransactionMarker(true, 0), HasOwnEpoch: true)).Error
        );
        partition.Producing.Append(Batch("b"), -1, 12);
        Assert.Equal(3, partition.LastStableOffset);

        partition.Apply(Leadership(5, isLeader: false));
        partition.Following.ApplyFetchResponse(
            new LeaderEpoch(5),
            new FetchedPartition(3, default, 2, 0, new OffsetAndEpoch(2, new LeaderEpoch(4)))
        );

        Assert.Equal((2, 2), (partition.HighWatermark.Current, partition.LastStableOffset));
    }

    /// <summary>The partition may have got its leader while the request waited for other partitions.</summary>
    [Fact]
    public void A_transaction_that_the_coordinator_was_not_asked_about_is_tried_again()
    {
        var partition = Lead(epoch: 4);
        Assert.Equal(ErrorCode.NotLeaderOrFollower, partition.Producing.Append(TransactionalBatch(), -1, 12).Error);
        Assert.Equal(new VerificationGuard(0), partition.Producing.StartVerification(TransactionalBatch().Span));
    }

    [Fact]
    public void Damage_in_deleted_records_does_not_hide_later_damage_in_the_same_file()
    {
        var partition = Lead(epoch: 0);
        partition.Producing.Append(Batch("a"), -1, 12);
        partition.Producing.Append(Batch("b"), -1, 12);
        partition.Faults.ReportDamage(0);
        Assert.Equal(0, partition.Faults.Damage?.Offset);
        partition.Log.Retention.AdvanceLogStartOffset(1);
        Assert.Null(partition.Faults.Damage);
        partition.Faults.ReportDamage(1);
        Assert.Equal(1, partition.Faults.Damage?.Offset);
    }

    [Fact]
    public async Task A_closed_partition_ends_all_waits_and_refuses_requests()
    {
        var partition = Lead(epoch: 0);
        var waiting = partition.HighWatermark.WaitForAsync(1, Timeout.InfiniteTimeSpan);
        partition.Close();
        Assert.Equal(LogCluster.Core.Waiting.WaitOutcome.Closed, await waiting);
        Assert.Equal(ErrorCode.UnknownTopicOrPartition, partition.Producing.Append(Batch("a"), 1, 12).Error);
        Assert.Equal(ErrorCode.UnknownTopicOrPartition, Read(partition, 0).Error);
    }

    [Theory]
    [InlineData(-1, 1, true)]
    [InlineData(-2, 1, true)]
    [InlineData(0, 1, true)]
    [InlineData(-3, 6, false)]
    [InlineData(-3, 7, true)]
    [InlineData(-4, 7, false)]
    [InlineData(-4, 8, true)]
    [InlineData(-5, 8, false)]
    [InlineData(-5, 9, true)]
    [InlineData(-6, 10, false)]
    [InlineData(-6, 11, true)]
    [InlineData(-7, 11, false)]
    public void Special_timestamps_need_their_request_versions(long timestamp, short version, bool isKnown) =>
        Assert.Equal(isKnown, OffsetQuery.IsKnown(timestamp, version));
}
