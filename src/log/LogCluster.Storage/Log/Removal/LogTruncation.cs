using LogCluster.Storage.Producers;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>Truncates the end of a log, and rebuilds the leader epochs and producer state for the remaining records. Thread-safe.</summary>
internal sealed class LogTruncation(LocalLog log, JournalLink journal, DurableStart durableStart)
{
    /// <summary>
    /// The log directory's callback for rewriting checkpoints after a truncation lowered the recovery point or log start offset. It runs
    /// without the lock, before the caller can append. With a stale checkpoint, recovery would skip or delete the new records.
    /// </summary>
    public Action? CheckpointStale { get; set; }

    /// <summary>
    /// Durably removes all records from the offset on, and returns the new log end offset. It may be lower than asked for, as a batch that
    /// contains the offset is removed as a whole. An offset below the first segment empties the log, which then starts there. A tiered log
    /// then ends at its log start offset instead, so that it gets its producers and epochs from the object store again.
    /// </summary>
    public long TruncateTo(long offset, long wallClockMs)
    {
        Invariant.Check(offset >= 0);
        Truncate(() =>
        {
            if (offset < log.View.BaseOffset)
                StartAt(log.View.HasRemotePart ? Math.Min(offset, log.View.LogStartOffset) : offset, wallClockMs);
            else if (offset < log.View.LogEndOffset)
                EndNear(offset, wallClockMs);
            else
                log.Files.Epochs.TruncateFromEnd(log.View.LogEndOffset); // The epoch of a leader that appended nothing.
        });
        return log.View.LogEndOffset;
    }

    /// <summary>
    /// Removes all records and starts the log at the offset, as a follower does when its leader's log starts above its own end.
    /// </summary>
    public void TruncateFullyAndStartAt(long offset, long wallClockMs)
    {
        Invariant.Check(offset >= 0);
        Truncate(() => StartAt(offset, wallClockMs));
    }

    /// <summary>
    /// Deletes all local records, and restarts the log at an offset that the remote segments reach (KIP-405). The epochs and producer state
    /// are durable before the new segment exists, so a crash leaves either them or an empty log.
    /// </summary>
    public void StartBehindRemotePart(long logStartOffset, ReplicaStart start, long wallClockMs)
    {
        Invariant.Check(logStartOffset >= 0 && logStartOffset <= start.Offset);
        Truncate(() => StartAt(start.Offset, wallClockMs, start, logStartOffset));
        CheckpointStale?.Invoke();
    }

    private void Truncate(Action change)
    {
        bool isCheckpointStale;
        lock (log.Sync)
        {
            log.CheckUsable();
            var (recoveryPoint, logStartOffset) = (log.Files.Unflushed.RecoveryPoint, log.View.LogStartOffset);
            log.Files.Unflushed.OnTruncating();
            log.ChangeOrFail(change);
            if (log.View.LogStartOffset < logStartOffset)
                durableStart.OnLowered();
            isCheckpointStale = log.Files.Unflushed.RecoveryPoint < recoveryPoint || log.View.LogStartOffset < logStartOffset;
        }

        if (isCheckpointStale)
            CheckpointStale?.Invoke();
    }

    private void StartAt(long offset, long wallClockMs, ReplicaStart? state = null, long? logStartOffset = null)
    {
        journal.Tail?.Truncate(0);
        log.Files.Segments.Delete(log.View.Segments, log.Config);
        log.Files.Snapshots.DeleteAll();
        log.Files.Epochs.Clear();
        log.CopiedEndOffset = -1;
        if (state is not null)
        {
            log.Files.Snapshots.WriteDurably(offset, state.Producers);
            log.Files.Epochs.Replace([.. state.Epochs]);
            log.Files.Epochs.TruncateFromStart(logStartOffset ?? offset);
        }

        var segment = LogSegment.Create(log.Files.Disk, log.Files.Directory, offset, log.Config.Indexes, wallClockMs);
        log.Files.Disk.FlushDirectory(log.Files.Directory);
        OnTruncated([segment], logStartOffset ?? offset, offset, wallClockMs);
    }

    private void EndNear(long offset, long wallClockMs)
    {
        journal.Tail?.Truncate(offset);
        var (segments, endOffset) = log.Files.Segments.Truncate(log.View, offset, log.Config);
        Invariant.Check(endOffset <= offset);
        OnTruncated(segments, Math.Min(log.View.LogStartOffset, endOffset), endOffset, wallClockMs);
    }

    private void OnTruncated(LogSegment[] segments, long logStartOffset, long logEndOffset, long wallClockMs)
    {
        log.Files.Unflushed.OnTruncated(logEndOffset);
        log.CopiedEndOffset = Math.Min(log.CopiedEndOffset, logEndOffset);
        if (log.CompactedOffset > logEndOffset)
            log.CompactedOffset = logEndOffset;
        log.Files.Epochs.TruncateFromEnd(logEndOffset);
        log.Files.Snapshots.DeleteAbove(logEndOffset);
        ProducerReplay.Rebuild(
            log.Producers,
            log.Files.Snapshots,
            [.. segments],
            logEndOffset,
            log.CompactedOffset > logStartOffset,
            wallClockMs
        );
        log.Publish(segments, logStartOffset, logEndOffset, -1, 0);
    }
}
