namespace LogCluster.Storage;

/// <summary>Handles the offsets of records that a log has lost: because its files were damaged, or its topic was recreated.</summary>
public static class LostRecords
{
    internal const string IncompleteMarkName = "incomplete";

    /// <summary>
    /// Durably sets or clears <see cref="LogRecoveryReport.IsMarkedIncomplete"/>. The report changes even if the file cannot. Throws
    /// <see cref="IOException"/>.
    /// </summary>
    public static void MarkIncomplete(this PartitionLog log, bool isIncomplete)
    {
        if (log.RecoveryReport.IsMarkedIncomplete == isIncomplete)
            return;
        log.RecoveryReport.IsMarkedIncomplete = isIncomplete;
        var path = Path.Combine(log.Directory, IncompleteMarkName);
        if (isIncomplete)
            log.Disk.Open(path, DiskOpen.OpenOrCreate).Dispose();
        else
            log.Disk.DeleteFile(path);
        log.Disk.FlushDirectory(log.Directory);
    }

    /// <summary>Returns the log start offset while the oldest segments are missing, until they are repaired; otherwise null.</summary>
    public static long? FindLostStart(this PartitionLog log) =>
        log.RecoveryReport.HasLostFirstSegments && log.View is { Segments: [{ SizeBytes: 0 }, _, ..] } view ? view.LogStartOffset : null;

    /// <summary>
    /// Fills the offsets of lost last records with an empty batch, so that consumers beyond the log end offset miss no new record. Use it
    /// only if no other replica can restore them. Returns the number of offsets. Throws <see cref="IOException"/>.
    /// </summary>
    public static long SkipLostOffsets(this PartitionLog log, LeaderEpoch epoch, long wallClockMs)
    {
        var count = log.RecoveryReport.FlushedEndOffset - log.LogEndOffset;
        if (count is <= 0 or > int.MaxValue)
            return 0;
        log.SkipTo(log.RecoveryReport.FlushedEndOffset, epoch, wallClockMs);
        log.Flush();
        log.RecoveryReport.HasSkippedOffsets = true;
        return count;
    }

    /// <summary>
    /// Fills the log up to an offset with empty batches, which are the same on every replica. Throws <see cref="IOException"/>.
    /// </summary>
    public static void SkipTo(this PartitionLog log, long offset, LeaderEpoch epoch, long wallClockMs)
    {
        while (log.LogEndOffset < offset)
        {
            using var empty = new RecordBatchBuilder
            {
                BaseOffset = log.LogEndOffset,
                LastOffset = Math.Min(offset, log.LogEndOffset + int.MaxValue) - 1,
                LeaderEpoch = epoch,
                MaxTimestampMs = -1,
            };
            if (log.AppendAsFollower(empty.Build(), wallClockMs) is { Succeeded: false, Error: var error })
                throw new IOException($"The lost offsets of {log.Partition} could not be skipped: {error}");
        }
    }
}
