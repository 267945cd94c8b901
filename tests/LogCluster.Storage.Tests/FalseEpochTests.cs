using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Tests.Journals;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests;

/// <summary>No checksum covers the leader epoch of a batch. A flipped bit must not raise the epoch by which a log is elected.</summary>
public sealed class FalseEpochTests
{
    private const int Epoch = 2;

    private static readonly int BatchBytes = TestBatch.Of(1, "value").Length;

    private readonly JournaledDirectory _test = new();

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_journal_corrects_the_last_batch_and_restores_the_later_ones(bool hasCheckpoint)
    {
        var log = Fill(_test.Log(), batches: 5);
        _test.Sync();
        _test.Disk.Crash(SimulatedDiskCrash.ProcessKill);
        using (var segment = _test.Disk.Open(PathOf(log, 0), DiskOpen.Existing))
            segment.SetLength(3 * BatchBytes);
        if (!hasCheckpoint)
            _test.Disk.DeleteFile($"{log.Directory}/{LeaderEpochCheckpoint.FileName}");
        Flip(log, segment: 0, batch: 2);

        _test.Reopen();

        AssertIntact(_test.Log(), batches: 5);
    }

    [Theory]
    [InlineData(0, 0)]
    [InlineData(0, 2)]
    [InlineData(3, 0)]
    public void The_adjacent_batch_corrects_the_edge_of_a_segment(int segment, int batch)
    {
        var log = Fill(_test.Log(), batches: 3);
        log.Roll(TestBatch.StartMs);
        Fill(log, batches: 3);
        _test.Disk.Crash(SimulatedDiskCrash.ProcessKill);
        Flip(log, segment, batch);

        _test.Reopen();

        AssertIntact(_test.Log(), batches: 6);
    }

    [Fact]
    public void The_checkpoint_corrects_a_batch_below_the_recovery_point()
    {
        var log = Fill(_test.Log(), batches: 3);
        log.Flush();
        _test.Disk.Crash(SimulatedDiskCrash.ProcessKill);
        Flip(log, segment: 0, batch: 2);

        using var opened = PartitionLog.Open(_test.Disk, log.Directory, log.Partition, LogConfig.Default, new() { RecoveryPoint = 3 });

        AssertIntact(opened, batches: 3);
    }

    [Fact]
    public void The_checkpoint_of_the_metadata_log_corrects_any_batch()
    {
        var log = Fill(_test.Directory.OpenMetadataLog(LogConfig.Default, TestBatch.StartMs), batches: 3);
        _test.Disk.Crash(SimulatedDiskCrash.ProcessKill);
        Flip(log, segment: 0, batch: 2);

        _test.Reopen();

        AssertIntact(_test.Directory.OpenMetadataLog(LogConfig.Default, TestBatch.StartMs), batches: 3);
    }

    [Fact]
    public void An_epoch_without_any_evidence_is_retained_but_wins_no_election()
    {
        var log = Fill(_test.Log(), batches: 3);
        _test.Disk.Crash(SimulatedDiskCrash.ProcessKill);
        Flip(log, segment: 0, batch: 2);

        _test.Reopen();

        Assert.Equal((Epoch | 16, Epoch), (_test.Log().LeaderEpochs.Latest.Value, _test.Log().ConfirmedEpoch.Value));
    }

    private PartitionLog Fill(PartitionLog log, int batches)
    {
        for (var i = 0; i < batches; i++)
            _test.Append(log, epoch: Epoch);
        return log;
    }

    private void Flip(PartitionLog log, int segment, int batch) =>
        _test.Disk.CorruptByte(PathOf(log, segment), (batch * BatchBytes) + RecordBatchLayout.LeaderEpochAt + 3, 16);

    private static string PathOf(PartitionLog log, int baseOffset) => $"{log.Directory}/{baseOffset:D20}.log";

    private static void AssertIntact(PartitionLog log, int batches)
    {
        Assert.Equal([new EpochStart(new(Epoch), 0)], log.LeaderEpochs.Entries);
        Assert.Equal(Enumerable.Repeat(new LeaderEpoch(Epoch), batches), TestLog.ReadAll(log, 0).Select(batch => batch.LeaderEpoch));
    }
}
