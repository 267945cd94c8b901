using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests;

public sealed class RollAndRetentionTests
{
    [Fact]
    public void A_segment_rolls_by_the_timestamps_of_its_batches()
    {
        var test = new TestLog(LogConfig.Default with { SegmentMs = 100 });
        test.Append(TestBatch.Of(timestampMs: 1000));
        test.Append(TestBatch.Of(timestampMs: 1100));
        Assert.Equal(1, test.Log.SegmentCount);
        test.Append(TestBatch.Of(timestampMs: 1101));
        Assert.Equal(2, test.Log.SegmentCount);
    }

    /// <summary>The active segment has expired, too, but there is no room for the index that its end needs.</summary>
    [Fact]
    public void A_full_disk_costs_no_file_handles_while_nothing_can_be_deleted()
    {
        var test = new TestLog(LogConfig.Default with { RetentionMs = 1, IndexIntervalBytes = 1 });
        test.Append(TestBatch.Of(timestampMs: 1000));
        test.Append(TestBatch.Of(timestampMs: 1000));
        test.Disk.Faults.IsFull = _ => true;
        test.NowMs = 1_000_000;
        Assert.Equal(0, test.Log.Retention.DeleteOldSegments(2, test.NowMs));
        var handles = test.Disk.OpenHandleCount;
        for (var i = 0; i < 10; i++)
            Assert.Equal(0, test.Log.Retention.DeleteOldSegments(2, test.NowMs));
        Assert.Equal(handles, test.Disk.OpenHandleCount);
        test.Disk.Faults.IsFull = null;
        Assert.Equal(1, test.Log.Retention.DeleteOldSegments(2, test.NowMs));
    }

    [Fact]
    public void Jitter_spreads_the_rolls_of_several_logs()
    {
        var ages = new HashSet<int>();
        for (var partition = 0; partition < 10; partition++)
        {
            var test = new TestLog();
            test.Disk.CreateDirectory($"/data/j-{partition}");
            var config = LogConfig.Default with { SegmentMs = 100, SegmentJitterMs = 50 };
            var log = PartitionLog.Open(test.Disk, $"/data/j-{partition}", new TopicPartition("j", partition), config, default);
            var ageMs = 0;
            for (; log.SegmentCount == 1; ageMs++)
                log.AppendAsLeader(TestBatch.Of(timestampMs: 1000 + ageMs), new LeaderEpoch(0), AppendOrigin.Client, 0);
            ages.Add(ageMs);
        }

        Assert.All(ages, ageMs => Assert.InRange(ageMs, 51, 102));
        Assert.True(ages.Count > 4);
    }

    [Fact]
    public void A_segment_rolls_when_an_index_is_full()
    {
        var test = new TestLog(LogConfig.Default with { IndexIntervalBytes = 1, IndexBytesMax = 48 });
        for (var i = 0; i < 20; i++)
        {
            test.NowMs++;
            test.Append();
        }

        Assert.True(test.Log.SegmentCount >= 4);
        Assert.Equal(20, test.ReadAll().Count);
        test.Reopen();
        Assert.All(test.Files.Where(name => name.EndsWith("index", StringComparison.Ordinal)), name =>
            Assert.InRange(test.Disk.Stat($"{TestLog.Directory}/{name}").LengthBytes, 0, 48)
        );
    }

    [Fact]
    public void A_follower_rolls_when_an_offset_does_not_fit_and_keeps_gaps()
    {
        var test = new TestLog(LogConfig.Default);
        Assert.True(test.Log.AppendAsFollower(TestBatch.Of(baseOffset: 5, leaderEpoch: 3), 0).Succeeded);
        Assert.Equal(ErrorCode.OffsetOutOfRange, test.Log.AppendAsFollower(TestBatch.Of(baseOffset: 5, leaderEpoch: 3), 0).Error);
        var far = 10L + int.MaxValue;
        Assert.True(test.Log.AppendAsFollower(TestBatch.Of(baseOffset: far, leaderEpoch: 4), 0).Succeeded);
        Assert.Equal(2, test.Log.SegmentCount);
        Assert.Equal([5, far], test.ReadAll().Select(batch => batch.BaseOffset));
        test.Reopen();
        Assert.Equal([5, far], test.ReadAll().Select(batch => batch.BaseOffset));
        Assert.Equal(far, test.ReadAll(offset: 7).Single().BaseOffset);
    }

    [Fact]
    public void A_read_does_not_go_to_the_disk_for_each_gap()
    {
        var test = new TestLog(LogConfig.Default);
        for (var i = 0; i < 20; i++)
            Assert.True(test.Log.AppendAsFollower(TestBatch.Of(baseOffset: 10 * i), 0).Succeeded);
        var before = test.Disk.ReadCount;
        using var slice = test.Log.Read(175, 100).Slice;
        Assert.NotNull(slice);
        Assert.InRange(test.Disk.ReadCount - before, 1, 4);
    }

    [Fact]
    public void A_follower_refuses_damaged_batches()
    {
        var test = new TestLog();
        var batch = TestBatch.Of();
        batch[^1] ^= 1;
        Assert.Equal(ErrorCode.CorruptMessage, test.Log.AppendAsFollower(batch, 0).Error);
        Assert.Equal(ErrorCode.CorruptMessage, test.Log.AppendAsFollower(TestBatch.Of().AsMemory(..^1), 0).Error);
        Assert.Equal(0, test.Log.LogEndOffset);
    }

    [Fact]
    public void A_follower_accepts_what_precedes_a_damaged_batch()
    {
        var test = new TestLog();
        var damaged = TestBatch.Of(baseOffset: 1);
        damaged[^1] ^= 1;
        byte[] batches = [.. TestBatch.Of(baseOffset: 0), .. damaged, .. TestBatch.Of(baseOffset: 2)];
        Assert.True(test.Log.AppendAsFollower(batches, 0).Succeeded);
        Assert.Equal(1, test.Log.LogEndOffset);
        Assert.Equal(0, test.ReadAll().Single().BaseOffset);
        Assert.Equal(ErrorCode.CorruptMessage, test.Log.AppendAsFollower(damaged, 0).Error);
    }

    [Fact]
    public void A_full_disk_does_not_prevent_the_deletion_of_records()
    {
        var test = new TestLog(TestLog.Small with { RetentionMs = -1 });
        for (var i = 0; i < 30; i++)
            test.Append(2);
        test.Disk.Faults.IsFull = _ => true;
        Assert.Equal(ErrorCode.None, test.Log.Retention.AdvanceLogStartOffset(31));
        Assert.True(test.Log.Retention.DeleteOldSegments(60, test.NowMs) > 0);
        Assert.False(test.Log.IsFailed);
    }

    /// <summary>Otherwise an operator could not free a disk on which every log has only one segment.</summary>
    [Fact]
    public void The_active_segment_goes_when_all_its_records_are_deleted_even_if_there_is_no_room_for_its_indexes()
    {
        var test = new TestLog(LogConfig.Default with { IndexIntervalBytes = 1 });
        for (var i = 0; i < 30; i++)
            test.Append();
        Assert.Equal(ErrorCode.None, test.Log.Retention.AdvanceLogStartOffset(29));
        Assert.Equal((0, 1), (test.Log.Retention.DeleteOldSegments(30, test.NowMs), test.Log.SegmentCount));
        test.Disk.Faults.IsFull = path => path.EndsWith("index", StringComparison.Ordinal);
        Assert.Equal(ErrorCode.None, test.Log.Retention.AdvanceLogStartOffset(30));
        Assert.Equal(0, test.Log.NextMaintenance(test.NowMs).RetentionMs);
        Assert.Equal(1, test.Log.Retention.DeleteOldSegments(30, test.NowMs));
        Assert.Equal((30, 30, 0), (test.Log.LogStartOffset, test.Log.LogEndOffset, test.Log.SizeBytes));
        Assert.Equal(30, test.Append().BaseOffset);
        test.Disk.Faults.IsFull = null;
        test.Reopen();
        Assert.Equal((30, 31), (test.Log.LogStartOffset, test.Log.LogEndOffset));
    }

    [Fact]
    public void Retention_deletes_old_segments_and_finally_the_active_one()
    {
        var test = new TestLog(TestLog.Small with { RetentionMs = 1000 });
        for (var i = 0; i < 30; i++)
        {
            test.NowMs += 10;
            test.Append(2);
        }

        var before = test.Log.SegmentCount;
        Assert.Equal(0, test.Log.Retention.DeleteOldSegments(60, test.NowMs));
        Assert.InRange(test.Log.Retention.DeleteOldSegments(60, test.NowMs + 850), 1, before - 1);
        Assert.True(test.Log.Retention.DeleteOldSegments(60, test.NowMs + 1001) > 0);
        Assert.Equal((60, 60, 1), (test.Log.LogStartOffset, test.Log.LogEndOffset, test.Log.SegmentCount));
        Assert.Equal(0, test.Log.Retention.DeleteOldSegments(60, test.NowMs + 100_000));
        Assert.Equal(60, test.Append().BaseOffset);
        test.Log.Retention.PurgeDeleted(long.MaxValue);
        Assert.DoesNotContain(test.Files, name => name.EndsWith(".deleted", StringComparison.Ordinal));
        test.Reopen();
        Assert.Equal((60, 61), (test.Log.LogStartOffset, test.Log.LogEndOffset));
    }

    [Fact]
    public void Deleted_records_are_out_of_range_and_their_segments_are_deleted()
    {
        var test = new TestLog(TestLog.Small with { RetentionMs = -1, DeletesByRetention = false });
        for (var i = 0; i < 30; i++)
            test.Append(2);
        Assert.Equal(ErrorCode.OffsetOutOfRange, test.Log.Retention.AdvanceLogStartOffset(61));
        Assert.Equal(ErrorCode.None, test.Log.Retention.AdvanceLogStartOffset(31));
        Assert.Equal(ErrorCode.None, test.Log.Retention.AdvanceLogStartOffset(3));
        Assert.Equal(31, test.Log.LogStartOffset);
        Assert.Equal(ErrorCode.OffsetOutOfRange, test.Log.Read(30, 100).Error);
        Assert.Equal(30, test.ReadAll(31)[0].BaseOffset);
        Assert.True(test.Log.Retention.DeleteOldSegments(60, test.NowMs) > 0);
        Assert.Equal(31, test.Log.LogStartOffset);
        Assert.Equal(30, test.ReadAll(31)[0].BaseOffset);
        test.Reopen();
        Assert.Equal(31, test.Log.LogStartOffset);
    }

    [Fact]
    public void A_batch_larger_than_a_segment_is_refused()
    {
        var test = new TestLog();
        Assert.Equal(ErrorCode.RecordListTooLarge, test.Append(1, new string('x', 2000)).Error);
        Assert.Equal(0, test.Log.LogEndOffset);
    }

    [Fact]
    public void A_flush_is_due_by_time_and_after_a_roll()
    {
        var test = new TestLog(TestLog.Small with { FlushMs = 100 });
        Assert.False(test.Log.FlushIfDue(test.NowMs));
        test.Append();
        Assert.False(test.Log.FlushIfDue(test.NowMs + 99));
        Assert.True(test.Log.FlushIfDue(test.NowMs + 100));
        Assert.Equal(1, test.Log.RecoveryPoint);
        while (test.Log.SegmentCount == 1)
            test.Append();
        Assert.True(test.Log.FlushIfDue(test.NowMs + 101));
        Assert.Equal(test.Log.LogEndOffset, test.Log.RecoveryPoint);
    }
}
