using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Replication.InSync;

/// <summary>
/// Decides whether a follower may have missed a tombstone or transaction marker that compaction has removed from its leader's log, and
/// maintains the follower's <see cref="CompactionMark"/> (docs/internals/replication.md#refetch-after-compaction). Runs under the partition
/// lock.
/// <list type="bullet">
/// <item>An empty log has missed nothing. It adopts the leader's mark.</item>
/// <item>If the leader reports a mark, the log must have reached that mark, or have the same one.</item>
/// <item>Otherwise the batches must have no offset gap, or the follower must have caught up recently.</item>
/// </list>
/// </summary>
internal sealed class RemovalCheck(PartitionLog log, ReplicationContext context)
{
    /// <summary>When the follower last had all committed records, on the wall clock; null until it is known or estimated.</summary>
    private long? _caughtUpMs;

    /// <summary>The compaction mark that this process assumed because the leader reports no mark.</summary>
    private CompactionMark? _assumed;

    /// <summary>True if the log started empty under a leader that reports no compaction mark, and has not yet caught up.</summary>
    private bool _isFirstCopy;

    /// <summary>Returns whether the follower may append these batches. Throws <see cref="IOException"/>.</summary>
    public bool TryAdmit(in FetchedPartition response, ReadOnlySpan<byte> batches)
    {
        Invariant.Check(!batches.IsEmpty && !log.Marks.RequiresRefetch);
        // A tiered log is not compacted, and a replacement could not start behind its remote part.
        if (log.Config.IsTiered)
            return true;
        if (response.Mark is { } mark)
            return TryAdmitByMark(mark);
        var mayBeCompacted = log.Config.Compacts || log.CompactedOffset is not null;
        return !mayBeCompacted || TryAdmitByTime(response, batches);
    }

    /// <summary>Records that the log had all committed records at this wall clock time.</summary>
    public void OnCaughtUp(long wallClockMs)
    {
        Invariant.Check(!log.Marks.IsPartialCopy);
        (_caughtUpMs, _isFirstCopy) = (wallClockMs, false);
    }

    /// <summary>
    /// Returns whether a truncation removes records whose older versions compaction may already have deleted. The leader still serves those
    /// older records. Only an unclean election truncates that far.
    /// </summary>
    public bool UndoesCompaction(long truncationOffset, long highWatermark)
    {
        // The log may be a copy of a compacted log, whose source could compact any committed offset without changing its mark.
        var compactedEnd = Math.Max(
            log.Config.Compacts ? highWatermark : 0,
            Math.Max(log.CompactedOffset ?? 0, log.Marks.Current.EndOffset)
        );
        return !log.Config.IsTiered && truncationOffset > log.LogStartOffset && truncationOffset < Math.Min(log.LogEndOffset, compactedEnd);
    }

    private bool TryAdmitByMark(CompactionMark leaderMark)
    {
        var view = log.View;
        if (view.IsEmpty)
            log.Marks.Adopt(leaderMark);
        else if (context.Rules.MayHaveMissedRemoval(leaderMark, view.LogEndOffset, view.Mark))
            return false;
        else if (log.Marks.IsPartialCopy && view.Mark != leaderMark)
            log.Marks.Renew(view.LogEndOffset); // The log is no longer a copy of a single source.
        return true;
    }

    private bool TryAdmitByTime(in FetchedPartition response, ReadOnlySpan<byte> batches)
    {
        var view = log.View;
        if (view.IsEmpty)
            (_caughtUpMs, _isFirstCopy) = (response.RequestedAtMs, true);
        _caughtUpMs ??= view.LastWrittenMs;
        // The other half of the retention allows for clock skew. A first copy counts only its interruptions, or it might never end.
        var offlineMsMax = Math.Max(log.Config.DeleteRetentionMs / 2, _isFirstCopy ? context.ReplicaLagMsMax : 0);
        var wasOffline = context.Rules.WasOfflineTooLong(context.WallClockMs - _caughtUpMs.Value, offlineMsMax);
        if (wasOffline && !view.IsEmpty && HasGap(batches, view.LogEndOffset))
            return false;
        if (_isFirstCopy && !wasOffline)
            _caughtUpMs = response.RequestedAtMs;
        if (response.HighWatermark > view.LogEndOffset && (view.IsEmpty || (log.Marks.IsPartialCopy && view.Mark != _assumed)))
        {
            // The leader may have removed any committed tombstone.
            log.Marks.Renew(response.HighWatermark);
            _assumed = log.Marks.Current;
        }

        return true;
    }

    private static bool HasGap(ReadOnlySpan<byte> batches, long nextOffset)
    {
        foreach (var batch in new RecordBatchEnumerator(batches))
        {
            if (batch.Header.NextOffset - nextOffset > batch.Header.RecordCount)
                return true;
            nextOffset = batch.Header.NextOffset;
        }

        return false;
    }
}
