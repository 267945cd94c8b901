using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests;

public sealed class PartitionLogTests
{
    [Fact]
    public void Appends_get_consecutive_offsets()
    {
        var test = new TestLog();
        Assert.Equal(new AppendResult(ErrorCode.None, 0, 2, TestBatch.StartMs, false), test.Append(3));
        Assert.Equal(3, test.Append().BaseOffset);
        Assert.Equal(4, test.Log.LogEndOffset);
        Assert.Equal([0, 3], test.ReadAll().Select(batch => batch.BaseOffset));
        Assert.All(test.ReadAll(), batch => Assert.Equal(TestLog.Epoch, batch.LeaderEpoch));
    }

    [Fact]
    public void A_segment_rolls_by_size_and_reads_cross_segments()
    {
        var test = new TestLog();
        for (var i = 0; i < 50; i++)
            test.Append(2);
        Assert.InRange(test.Log.SegmentCount, 5, 15);
        Assert.Equal(Enumerable.Range(0, 50).Select(i => i * 2L), test.ReadAll().Select(batch => batch.BaseOffset));
        Assert.Equal([42, 44], test.ReadAll(43, upToOffset: 46).Select(batch => batch.BaseOffset));
        Assert.Equal(ErrorCode.OffsetOutOfRange, test.Log.Read(101, 100).Error);
        Assert.Equal(ErrorCode.OffsetOutOfRange, test.Log.Read(-1, 100).Error);
        Assert.Null(test.Log.Read(100, 100).Slice);
    }

    [Fact]
    public void A_read_returns_at_least_one_batch_and_only_whole_ones()
    {
        var test = new TestLog(LogConfig.Default with { IndexIntervalBytes = 100 });
        for (var i = 0; i < 20; i++)
            test.Append(1, new string('x', i * 10));
        Assert.Null(test.Log.Read(5, 10, minOneBatch: false).Slice);
        using var one = test.Log.Read(5, 10).Slice!;
        Assert.True(one.Length > 10);
        for (var maxBytes = 100; maxBytes < 4000; maxBytes += 37)
            Assert.Equal(20, test.ReadAll(maxBytes: maxBytes).Count);
    }

    [Fact]
    public void After_a_clean_stop_no_segment_is_checked()
    {
        var test = new TestLog();
        for (var i = 0; i < 50; i++)
            test.Append(2);
        test.Reopen();
        Assert.Equal(100, test.Log.LogEndOffset);
        Assert.Equal(100, test.Log.RecoveryPoint);
        Assert.Equal(0, test.Log.RecoveryReport.SegmentsChecked);
        Assert.Equal(50, test.ReadAll().Count);
        test.Append();
        Assert.Equal(100, test.ReadAll(100).Single().BaseOffset);
        Assert.Contains("00000000000000000000.index", test.Files);
    }

    [Fact]
    public void A_kill_loses_no_written_batch()
    {
        var test = new TestLog();
        for (var i = 0; i < 50; i++)
            test.Append(2);
        test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        Assert.Equal(100, test.Log.LogEndOffset);
        Assert.Equal(50, test.ReadAll().Count);
    }

    [Fact]
    public void A_truncation_removes_whole_batches_while_a_reader_continues()
    {
        var test = new TestLog();
        for (var i = 0; i < 20; i++)
            test.Append(2, $"old{i}");
        var read = test.Log.Read(30, 200);
        var before = new byte[read.LengthBytes];
        read.Slice!.CopyTo(0, before);
        Assert.Equal(30, test.Log.TruncateTo(31, test.NowMs));
        for (var i = 0; i < 20; i++)
            test.Append(1, $"new{i}");
        var after = new byte[read.LengthBytes];
        read.Slice.CopyTo(0, after);
        Assert.Equal(before, after);
        read.Slice.Dispose();
        Assert.Equal(
            Enumerable.Range(0, 15).Select(i => i * 2L).Concat(Enumerable.Range(30, 20).Select(i => (long)i)),
            test.ReadAll().Select(batch => batch.BaseOffset)
        );
        test.Reopen();
        Assert.Equal(50, test.Log.LogEndOffset);
        Assert.Equal(35, test.ReadAll().Count);
    }

    [Fact]
    public void A_full_truncation_starts_the_log_at_an_offset()
    {
        var test = new TestLog();
        for (var i = 0; i < 20; i++)
            test.Append(2);
        test.Log.TruncateFullyAndStartAt(1000, test.NowMs);
        Assert.Equal((1000, 1000), (test.Log.LogStartOffset, test.Log.LogEndOffset));
        test.Append();
        test.Reopen();
        Assert.Equal((1000, 1001), (test.Log.LogStartOffset, test.Log.LogEndOffset));
        Assert.Equal(1000, test.ReadAll(1000).Single().BaseOffset);
    }

    [Fact]
    public void Retention_by_size_keeps_files_that_have_readers()
    {
        var test = new TestLog(TestLog.Small with { RetentionBytes = 2000, RetentionMs = -1 });
        for (var i = 0; i < 50; i++)
            test.Append(2);
        var read = test.Log.Read(0, 200);
        var segments = test.Log.SegmentCount;
        Assert.Equal(0, test.Log.Retention.DeleteOldSegments(0, test.NowMs));
        var deleted = test.Log.Retention.DeleteOldSegments(100, test.NowMs);
        Assert.InRange(deleted, 1, segments - 2);
        Assert.InRange(test.Log.SizeBytes, 2000, 3000);
        Assert.Equal(ErrorCode.OffsetOutOfRange, test.Log.Read(0, 100).Error);
        Assert.Equal(test.Log.LogStartOffset, test.ReadAll(test.Log.LogStartOffset)[0].BaseOffset);
        Assert.Equal(0, test.Log.Retention.PurgeDeleted(test.NowMs));
        Assert.Equal(deleted - 1, test.Log.Retention.PurgeDeleted(test.NowMs + 10));
        read.Slice!.CopyTo(0, new byte[read.LengthBytes]);
        read.Slice.Dispose();
        Assert.Equal(1, test.Log.Retention.PurgeDeleted(test.NowMs + 10));
        Assert.DoesNotContain(test.Files, name => name.EndsWith(".deleted", StringComparison.Ordinal));
        test.Reopen();
        Assert.Equal(100, test.Log.LogEndOffset);
    }

    [Fact]
    public void The_epoch_of_a_leader_is_written_with_its_first_record()
    {
        var test = new TestLog();
        test.Append();
        test.Log.AssignLeaderEpoch(new LeaderEpoch(3));
        Assert.Equal(new LeaderEpoch(3), test.Log.LeaderEpochs.Latest);
        Assert.Equal([new(TestLog.Epoch, 0)], Storage.Checkpoints.LeaderEpochCheckpoint.Read(test.Disk, TestLog.Directory)!);

        test.Log.AppendAsLeader(TestBatch.Of(), new LeaderEpoch(3), AppendOrigin.Client, test.NowMs);
        test.Reopen();
        Assert.Equal([new(TestLog.Epoch, 0), new(new LeaderEpoch(3), 1)], test.Log.LeaderEpochs.Entries);
    }

    [Fact]
    public void Records_that_a_crash_brings_back_below_the_log_start_offset_keep_their_epoch()
    {
        var test = new TestLog();
        for (var i = 0; i < 50; i++)
            test.Append(2);
        test.Log.Flush();
        test.Log.Retention.AdvanceLogStartOffset(10);

        // The file of the epochs has the new start, and the checkpoint of the directory still has the old one.
        var options = new LogOpenOptions { LogStartOffset = 4, RecoveryPoint = 100 };
        using var loaded = PartitionLog.Open(test.Disk, TestLog.Directory, test.Log.Partition, test.Log.Config, options);
        Assert.Equal(4, loaded.LogStartOffset);
        Assert.Equal(TestLog.Epoch, loaded.LeaderEpochs.EpochAt(4));
    }

    /// <summary>Epoch 1 began at offset 10, and compaction has removed its records up to 18. Epoch 2 begins at 20.</summary>
    [Theory]
    [InlineData(3, false)]
    [InlineData(3, true)]
    [InlineData(15, false)]
    [InlineData(20, false)]
    [InlineData(21, true)]
    public void Epochs_that_a_crash_brings_back_start_no_later_than_they_did(long advancedTo, bool isDiskFull)
    {
        var test = new TestLog();
        foreach (var (baseOffset, records, epoch) in new[] { (0, 10, 0), (19, 1, 1), (20, 2, 2) })
            Assert.True(test.Log.AppendAsFollower(TestBatch.Of(records, baseOffset: baseOffset, leaderEpoch: epoch), test.NowMs).Succeeded);
        test.Log.Flush();
        Storage.Checkpoints.EpochStart[] epochs = [new(new(0), 0), new(new(1), 10), new(new(2), 20)];
        var current = epochs.Last(entry => entry.StartOffset <= advancedTo) with { StartOffset = advancedTo };
        Storage.Checkpoints.LeaderEpochCheckpoint.Write(
            test.Disk,
            TestLog.Directory,
            [current, .. epochs.Where(entry => entry.StartOffset > advancedTo)]
        );
        test.Disk.Faults.IsFull = path => isDiskFull && path.Contains("leader-epoch", StringComparison.Ordinal);

        using var loaded = PartitionLog.Open(
            test.Disk,
            TestLog.Directory,
            test.Log.Partition,
            test.Log.Config,
            new() { RecoveryPoint = 22 }
        );
        Assert.Equal(epochs, loaded.LeaderEpochs.Entries);
    }

    /// <summary>Compaction has removed all of epoch 0, so a follower must not keep anything of it.</summary>
    [Theory]
    [InlineData(16)]
    [InlineData(20)]
    public void An_epoch_behind_a_gap_at_the_start_of_the_log_begins_with_the_gap(long advancedTo)
    {
        var test = new TestLog();
        Assert.True(test.Log.AppendAsFollower(TestBatch.Of(3, baseOffset: 19, leaderEpoch: 1), test.NowMs).Succeeded);
        test.Log.Flush();
        Storage.Checkpoints.LeaderEpochCheckpoint.Write(test.Disk, TestLog.Directory, [new(new(1), advancedTo)]);

        using var loaded = PartitionLog.Open(
            test.Disk,
            TestLog.Directory,
            test.Log.Partition,
            test.Log.Config,
            new() { RecoveryPoint = 22 }
        );
        Assert.Equal(0, loaded.LeaderEpochs.EndOffsetFor(new(0), loaded.LogEndOffset).Offset);
    }
}
