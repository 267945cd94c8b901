using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// Replaces segments with the output of compaction or repair. That output was written without the lock, so it first checks that the old
/// segments are unchanged. Thread-safe.
/// </summary>
internal sealed class SegmentSwaps(LocalLog log, CompactionMarks marks)
{
    private volatile bool _isMoving;

    /// <summary>
    /// True while the log is copied to another log directory. Compaction is paused, because it could remove an uncopied tombstone for a
    /// record that the copy already contains.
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

    /// <summary>The number of truncations since the log was opened. Reading it waits for any running truncation.</summary>
    public int Truncations
    {
        get
        {
            lock (log.Sync)
                return log.Files.Unflushed.Truncations;
        }
    }

    /// <summary>
    /// Returns whether the log still contains a segment. Unlike <see cref="LocalLog.View"/>, it waits for a running truncation. A
    /// truncation removes leader epochs before it publishes the view, so the removed batches briefly look corrupt.
    /// </summary>
    public bool Contains(LogSegment segment)
    {
        lock (log.Sync)
            return log.View.Segments.Contains(segment);
    }

    /// <summary>Records that the log is compacted below an offset, unless its truncation count has changed.</summary>
    public void OnCompacted(long offset, int truncations)
    {
        lock (log.Sync)
        {
            if (truncations != log.Files.Unflushed.Truncations)
                return;
            if (log.IsUsable && offset != log.CompactedOffset)
                marks.OnCompacted(offset);
            log.CompactedOffset = offset;
        }
    }

    /// <summary>Replaces the old segments with a rewritten segment. Returns false if they have changed meanwhile.</summary>
    /// <param name="truncations">
    /// The truncation count when the compaction started. The swap fails if the count has changed, the log is moving, or compaction is
    /// disabled. Null skips these checks.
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
