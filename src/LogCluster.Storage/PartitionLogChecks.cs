using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <content>The part that checks of old batches need: see <see cref="CheckedReads"/> and <see cref="LogScrub"/>.</content>
public sealed partial class PartitionLog
{
    /// <summary>
    /// Whether the log still has this segment. Unlike <see cref="View"/> it waits for a truncation, which removes leader epochs before
    /// readers see the shorter log: the removed batches then look damaged.
    /// </summary>
    internal bool Contains(LogSegment segment)
    {
        lock (_sync)
            return _view.Segments.Contains(segment);
    }
}
