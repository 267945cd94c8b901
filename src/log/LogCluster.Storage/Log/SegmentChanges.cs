using LogCluster.Storage.Producers;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// Rolls, truncates and deletes the segments of one log, with their snapshots and pending flushes. A change returns the new list of
/// segments for the log to publish. Files of deleted segments stay under another name for <c>file.delete.delay.ms</c>, and until their last
/// reader is done. The next startup deletes those that remain after a stop. Requires the log's lock.
/// </summary>
internal sealed class SegmentChanges(
    IDisk disk,
    string directory,
    ProducerStateTable producers,
    ProducerSnapshotFiles snapshots,
    UnflushedParts unflushed
)
{
    private readonly LinkedList<(LogSegment Segment, DeletionDelay Delay)> _deleted = [];

    /// <summary>
    /// Returns the earliest time at which deleted files may be unlinked; <see cref="MaintenanceDeadlines.Never"/> if there are none.
    /// </summary>
    public long NextPurgeMs(long monotonicMs) =>
        _deleted.Count == 0 ? MaintenanceDeadlines.Never : _deleted.Min(deleted => deleted.Delay.EndMs(monotonicMs));

    /// <summary>Seals the active segment and adds a new one.</summary>
    /// <param name="isKept">False if the active segment is deleted next: a full disk may have no room for its indexes.</param>
    public LogSegment[] Roll(LogView view, long baseOffset, LogConfig config, long wallClockMs, bool isKept = true)
    {
        var segments = view.Segments;
        var active = segments[^1];
        if (active.SizeBytes == 0)
        {
            // An empty segment whose base offset is too far below the next batches: nothing will ever be appended to it.
            RenameFiles(active);
            DeleteLater(active, delayMs: 0);
            segments = segments[..^1];
        }
        else
        {
            if (isKept)
                active.Seal();
            snapshots.WriteIfNewer(producers, view.BaseOffset);
            if (isKept)
                unflushed.OnSealed(active);
        }

        unflushed.OnNamesChanged();
        return [.. segments, LogSegment.Create(disk, directory, baseOffset, config.Indexes, wallClockMs)];
    }

    /// <summary>Removes all batches that end at or above the offset; also returns the new log end offset.</summary>
    public (LogSegment[] Segments, long EndOffset) Truncate(LogView view, long offset, LogConfig config)
    {
        var index = view.IndexOf(offset);
        var last = view.Segments[index];
        Delete(view.Segments[(index + 1)..], config);
        var (position, endOffset) = SegmentTruncation.FindEnd(last, offset);
        unflushed.OnRemoved(last);
        var truncated = SegmentTruncation.Truncate(disk, directory, config.Indexes, last, position, endOffset);
        return ([.. view.Segments[..index], truncated], endOffset);
    }

    /// <summary>Renames the segments' files for delayed deletion, and deletes their producer snapshots.</summary>
    /// <param name="keptSnapshot">The base offset of a replacement segment, whose producer snapshot is retained.</param>
    public void Delete(LogSegment[] segments, LogConfig config, long keptSnapshot = -1)
    {
        foreach (var segment in segments)
        {
            // One at a time: its files are open from the rename until it is retired.
            RenameFiles(segment);
            DeleteLater(segment, config.FileDeleteDelayMs);
            if (segment.BaseOffset != keptSnapshot)
                snapshots.Delete(segment.BaseOffset);
            unflushed.OnRemoved(segment);
        }

        unflushed.OnNamesChanged();
    }

    /// <summary>
    /// Commits a segment swap by renaming the compacted files from <c>.cleaned</c> to <c>.swap</c>. After a crash, startup completes the
    /// swap, or rolls it back if a <c>.cleaned</c> file remains. If this method throws, the log is unchanged.
    /// </summary>
    public void PrepareReplacement(LogSegment merged)
    {
        // Without the log file the first rename throws. The old segments must not be replaced by nothing.
        var extensions = SegmentFile
            .Extensions.Where(extension => extension == SegmentFile.Log || disk.FileExists(merged.NameOf(extension).Path))
            .ToList();
        try
        {
            foreach (var extension in extensions)
                disk.Rename(merged.NameOf(extension).Path, NameOf(merged, extension) + SegmentFile.Swap);
            disk.FlushDirectory(directory);
        }
        catch
        {
            foreach (var extension in extensions)
                disk.DeleteFile(NameOf(merged, extension) + SegmentFile.Swap);
            throw;
        }
    }

    /// <summary>Replaces the old segments with a prepared segment, and returns the new segment.</summary>
    public LogSegment Replace(IReadOnlyList<LogSegment> old, LogSegment merged, LogConfig config)
    {
        Delete([.. old], config, keptSnapshot: merged.BaseOffset);
        foreach (
            var name in SegmentFile
                .Extensions.Select(extension => NameOf(merged, extension))
                .Where(name => disk.FileExists(name + SegmentFile.Swap))
        )
            disk.Rename(name + SegmentFile.Swap, name);
        disk.FlushDirectory(directory);
        return new LogSegment(disk, directory, merged.BaseOffset, config.Indexes, merged.SizeBytes, merged.Transactions.Exists)
        {
            CreatedMs = old[^1].CreatedMs,
            LastAppendMs = old[^1].LastAppendMs,
        };
    }

    /// <summary>Returns the final path of one of a compacted segment's files.</summary>
    private string NameOf(LogSegment merged, string extension) => new SegmentFile(directory, merged.BaseOffset, extension).Path;

    private void DeleteLater(LogSegment segment, long delayMs)
    {
        segment.Retire();
        _deleted.AddLast((segment, new(delayMs)));
    }

    /// <summary>
    /// Renames the files of a segment, so that new segments can use their names; readers keep the files open. When this throws, the segment
    /// remains readable. An index that keeps its name is harmless: a new segment replaces it, and a startup deletes it.
    /// </summary>
    public void RenameFiles(LogSegment segment)
    {
        segment.KeepOpen();
        foreach (var extension in SegmentFile.Extensions)
        {
            var path = segment.NameOf(extension).Path;
            try
            {
                if (disk.FileExists(path))
                    disk.Rename(path, path + SegmentFile.Deleted);
            }
            catch (IOException) when (extension != SegmentFile.Log)
            {
                // Harmless, see above.
            }
        }
    }

    /// <summary>
    /// Removes and returns a deleted segment that is due and has no readers, or null. If unlinking fails, the next startup retries.
    /// </summary>
    public LogSegment? TakePurgeable(long monotonicMs)
    {
        for (var node = _deleted.First; node is not null; node = node.Next)
        {
            if (!node.Value.Delay.IsOver(monotonicMs) || node.Value.Segment.IsLeased)
                continue;
            _deleted.Remove(node);
            return node.Value.Segment;
        }

        return null;
    }
}

/// <summary>Decides when the next append starts a new segment. Pure.</summary>
internal static class RollPolicy
{
    public static bool ShouldRoll(
        LogSegment active,
        LogConfig config,
        TopicPartition partition,
        int appendBytes,
        in AppendResult append,
        long wallClockMs
    )
    {
        if (!active.CanHold(append.LastOffset))
            return true;
        if (active.SizeBytes == 0)
            return false;
        // Timestamps that barely advance, such as seconds, would never roll the segment, and each append would postpone its expiry.
        if (config.ExpiresByAppendTime && wallClockMs - active.CreatedMs > config.SegmentMs)
            return true;
        return (long)active.SizeBytes + appendBytes > config.SegmentBytes
            || active.Offsets.IsFull
            || active.Times.IsFull
            || AgeMs(active, append.MaxTimestampMs, wallClockMs) > config.SegmentMs - JitterMs(config, partition, active.BaseOffset);
    }

    /// <summary>
    /// Returns the next segment's base offset. This is the log end offset, even before an offset gap, so that recovery can detect a
    /// truncated segment. A gap is skipped only if it exceeds a segment's relative offset range.
    /// </summary>
    public static long BaseOffset(long logEndOffset, in AppendResult append) =>
        append.LastOffset - logEndOffset <= int.MaxValue ? logEndOffset : append.BaseOffset;

    /// <summary>Returns the age of the active segment by the timestamps of the batches, or by the wall clock when they have none.</summary>
    private static long AgeMs(LogSegment active, long maxTimestampMs, long wallClockMs) =>
        active.FirstTimestampMs < 0
            ? wallClockMs - active.CreatedMs
            : (maxTimestampMs < 0 ? wallClockMs : maxTimestampMs) - active.FirstTimestampMs;

    /// <summary>
    /// Returns the jitter subtracted from segment.ms for a segment. It varies between segments, but is constant for each.
    /// </summary>
    private static long JitterMs(LogConfig config, TopicPartition partition, long baseOffset)
    {
        var limitMs = Math.Min(config.SegmentJitterMs, config.SegmentMs);
        if (limitMs <= 0)
            return 0;
        var hash = 14695981039346656037UL;
        foreach (var character in partition.Topic)
            hash = (hash ^ character) * 1099511628211UL;
        hash = (hash ^ (uint)partition.Partition) * 1099511628211UL;
        hash = (hash ^ (ulong)baseOffset) * 1099511628211UL;
        return (long)((hash >> 1) % (ulong)limitMs);
    }
}
