using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// Puts segments that compaction or repair wrote into the place of old ones. They were written without the lock, so it checks that the log
/// has not changed there meanwhile. Thread-safe.
/// </summary>
internal sealed class SegmentSwaps(LocalLog log, CompactionMarks marks)
{
    private volatile bool _isMoving;

    /// <summary>
    /// A copy in another log directory follows this log. Compaction has to wait: it could remove a tombstone that was not copied yet, while
    /// the copy already has the records that it deletes.
    /// </summary>
    public bool IsMoving
    {
        get => _isMoving;
        set
        {
            lock (log.Sync)
                _isMoving = value;
        }
    }

    /// <summary>How often the log was truncated since it was opened. Waits for a truncation to end.</summary>
    public int Truncations
    {
        get
        {
            lock (log.Sync)
                return log.Files.Unflushed.Truncations;
        }
    }

    /// <summary>
    /// Whether the log still has this segment. Unlike <see cref="LocalLog.View"/> it waits for a truncation, which removes leader epochs
    /// before readers see the shorter log: the removed batches then look damaged.
    /// </summary>
    public bool Contains(LogSegment segment)
    {
        lock (log.Sync)
            return log.View.Segments.Contains(segment);
    }

    /// <summary>
    /// Everything below the offset is compacted now, unless the log was truncated again since it had this number of truncations.
    /// </summary>
    public void OnCompacted(long offset, int truncations)
    {
        lock (log.Sync)
        {
            if (truncations == log.Files.Unflushed.Truncations)
                log.CompactedOffset = offset;
        }
    }

    /// <summary>Puts a compacted segment into the place of others. False when the log has changed there meanwhile.</summary>
    /// <param name="truncations">
    /// For a compaction: false also if the log has had another number of truncations, moves, or is compacted no more. Null if only
    /// truncations of these segments matter.
    /// </param>
    /// <param name="isByKey">False for a compaction that does not depend on <c>cleanup.policy</c>.</param>
    /// <param name="removedEndOffset">The offset after the last tombstone or marker that the compaction removed; 0 for none.</param>
    public bool TryReplace(
        IReadOnlyList<LogSegment> old,
        LogSegment merged,
        int? truncations = null,
        bool isByKey = true,
        long removedEndOffset = 0
    )
    {
        lock (log.Sync)
        {
            if (
                truncations is not null
                && (truncations != log.Files.Unflushed.Truncations || _isMoving || (isByKey && !log.Config.Compacts))
            )
                return false;
            var segments = log.View.Segments;
            var at = Array.IndexOf(segments, old[0]);
            if (!log.IsUsable || at < 0 || at + old.Count >= segments.Length || !segments.Skip(at).Take(old.Count).SequenceEqual(old))
                return false;
            Invariant.Check(merged.BaseOffset == old[0].BaseOffset);
            var mark = removedEndOffset > 0 ? marks.PrepareRemoval(removedEndOffset) : marks.Current;
            log.Files.Segments.PrepareReplacement(merged);
            log.ChangeOrFail(() =>
            {
                var replacement = log.Files.Segments.Replace(old, merged, log.Config);
                log.SetMark(mark, [.. segments[..at], replacement, .. segments[(at + old.Count)..]]);
            });
            return true;
        }
    }
}
