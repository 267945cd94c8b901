using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <content>The part that compaction and repair need: how far the log is compacted, and new segments in the place of old ones.</content>
public sealed partial class PartitionLog
{
    private long _compactedOffset = -1;

    /// <summary>Everything below was compacted; null for a log that never was. The log directory keeps it in a checkpoint.</summary>
    public long? CompactedOffset
    {
        get => Volatile.Read(ref _compactedOffset) is var offset and >= 0 ? offset : null;
        private set => Volatile.Write(ref _compactedOffset, value ?? -1);
    }

    /// <summary>How often the log was truncated since it was opened. Waits for a truncation to end.</summary>
    internal int Truncations
    {
        get
        {
            lock (_sync)
                return _unflushed.Truncations;
        }
    }

    /// <summary>
    /// Everything below the offset is compacted now, unless the log was truncated again since it had this number of truncations.
    /// </summary>
    internal void OnCompacted(long offset, int truncations)
    {
        lock (_sync)
        {
            if (truncations == _unflushed.Truncations)
                CompactedOffset = offset;
        }
    }

    /// <summary>Puts a compacted segment into the place of others. False when the log has changed there meanwhile.</summary>
    /// <param name="truncations">
    /// For a compaction: false also if the log has had another number of truncations, moves, or is compacted no more. Null if only
    /// truncations of these segments matter.
    /// </param>
    internal bool TryReplace(IReadOnlyList<LogSegment> old, LogSegment merged, long nowMs, int? truncations = null)
    {
        lock (_sync)
        {
            if (truncations is not null && (truncations != _unflushed.Truncations || _isMoving || !Config.Compacts))
                return false;
            var segments = _view.Segments;
            var at = Array.IndexOf(segments, old[0]);
            if (!IsUsable || at < 0 || at + old.Count >= segments.Length || !segments.Skip(at).Take(old.Count).SequenceEqual(old))
                return false;
            _segmentChanges.PrepareReplacement(merged);
            ChangeOrFail(() =>
            {
                var replacement = _segmentChanges.Replace(old, merged, Config, nowMs);
                PublishWith(_view.LogStartOffset, [.. segments[..at], replacement, .. segments[(at + old.Count)..]]);
            });
            return true;
        }
    }
}
