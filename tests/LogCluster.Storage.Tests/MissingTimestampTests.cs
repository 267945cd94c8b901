using LogCluster.Storage.Compaction;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests;

/// <summary>The timestamp -1 means none. Such a record is as old as its append, and not from 1969.</summary>
public sealed class MissingTimestampTests
{
    [Fact]
    public void Retention_counts_from_the_last_append()
    {
        var test = new TestLog(LogConfig.Default with { RetentionMs = 100 });
        test.Append(TestBatch.Of(timestampMs: -1));
        test.NowMs += 90;
        test.Append(TestBatch.Of(timestampMs: -1));
        Assert.Equal(test.NowMs + 101, test.Log.NextMaintenance(test.NowMs).RetentionMs);
        Assert.Equal(0, test.Log.Retention.DeleteOldSegments(2, test.NowMs + 100));
        Assert.Equal(1, test.Log.Retention.DeleteOldSegments(2, test.NowMs + 101));
    }

    [Fact]
    public void A_segment_with_old_timestamps_rolls_before_a_batch_without_one()
    {
        var test = new TestLog(LogConfig.Default with { SegmentMs = 100 });
        test.Append();
        test.NowMs += 101;
        test.Append(TestBatch.Of(timestampMs: -1));
        Assert.Equal(2, test.Log.SegmentCount);
    }

    [Fact]
    public void The_lags_of_compaction_count_from_the_append()
    {
        var test = new TestLog(CompactedLog.Config with { MinCompactionLagMs = 100, MaxCompactionLagMs = 200 });
        test.Append(TestBatch.Keyed([("k", "v")], timestampMs: -1));
        test.Log.Roll(test.NowMs);
        test.Log.Flush();
        Assert.Null(CompactionRange.Find(test.Log, 1, test.NowMs + 99));
        Assert.False(CompactionRange.Find(test.Log, 1, test.NowMs + 200)?.IsOverdue);
        Assert.True(CompactionRange.Find(test.Log, 1, test.NowMs + 201)?.IsOverdue);
    }
}
