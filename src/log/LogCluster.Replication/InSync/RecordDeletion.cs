using LogCluster.Core;
using LogCluster.Core.Waiting;

namespace LogCluster.Replication.InSync;

/// <summary>
/// DeleteRecords (KIP-107): the leader waits for its <see cref="StandbyHold"/>, advances its log start offset, and waits until all live
/// replicas have followed. They checkpoint that offset; the caller checkpoints the leader's, once for all its partitions.
/// </summary>
public static class RecordDeletion
{
    /// <summary>The special offset that deletes all records below the high watermark.</summary>
    public const long UpToHighWatermark = -1;

    private const long NoOffset = -1;

    /// <summary>
    /// Deletes the records below the offset on all live replicas, and returns the log start offset. Errors: OFFSET_OUT_OF_RANGE beyond
    /// the high watermark, POLICY_VIOLATION when the topic is not configured to delete, REQUEST_TIMED_OUT when a live replica takes longer;
    /// the leader has deleted the records then.
    /// </summary>
    public static async ValueTask<(ErrorCode Error, long LowWatermark)> DeleteAsync(Partition partition, long offset, TimeSpan timeout)
    {
        if (partition.Reading.CheckLeader(LeaderEpoch.None) is var fault and not ErrorCode.None)
            return (fault, NoOffset);
        if (!partition.Settings.Log.DeletesByRetention || partition.Settings.IsHidden)
            return (ErrorCode.PolicyViolation, NoOffset);
        var highWatermark = partition.HighWatermark.Current;
        var target = offset == UpToHighWatermark ? highWatermark : offset;
        if (target <= highWatermark)
            timeout = await partition.Reading.StandbyHold.WaitAsync(target, timeout);
        var (error, _, lowWatermark) = partition.DeleteBelow(target, RemovalCause.Request);
        if (error != ErrorCode.None)
            return (error, NoOffset);
        if (lowWatermark is null)
            return (ErrorCode.None, partition.Log.LogStartOffset);
        return await lowWatermark.WaitForAsync(target, timeout) switch
        {
            WaitOutcome.Reached => (ErrorCode.None, partition.Log.LogStartOffset),
            WaitOutcome.TimedOut => (ErrorCode.RequestTimedOut, NoOffset),
            _ => (ErrorCode.NotLeaderOrFollower, NoOffset),
        };
    }
}
