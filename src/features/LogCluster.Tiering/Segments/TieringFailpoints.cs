using LogCluster.Storage.Checkpoints;

namespace LogCluster.Tiering.Segments;

/// <summary>The rules behind the promises of tiered storage. Only the simulator replaces them, to prove that its checks notice.</summary>
public class TieringFailpoints
{
    public static readonly TieringFailpoints Right = new();

    /// <summary>The objects of an unfinished copy may be missing, or may be deleted at any moment.</summary>
    public virtual bool Counts(RemoteSegment segment) => segment.State == SegmentState.CopyFinished;

    /// <summary>
    /// The offset up to which a segment has the records of a log with these epochs; its start offset if it has none. Two logs that have
    /// the same epoch at an offset are equal up to there (KIP-101). After an unclean election the rest of a segment belongs to another log.
    /// </summary>
    public virtual long SharedEndOffset(RemoteSegment segment, IReadOnlyList<EpochStart> history)
    {
        var (own, ownEnd) = (segment.Epochs.Length - 1, segment.EndOffset);
        var (known, knownEnd) = (history.Count - 1, long.MaxValue);
        while (own >= 0 && known >= 0)
        {
            var (ours, theirs) = (segment.Epochs[own], history[known]);
            if (ours.Epoch == theirs.Epoch && Math.Min(ownEnd, knownEnd) > Math.Max(ours.StartOffset, theirs.StartOffset))
                return Math.Min(ownEnd, knownEnd);
            if (ours.Epoch >= theirs.Epoch)
                (own, ownEnd) = (own - 1, ours.StartOffset);
            else
                (known, knownEnd) = (known - 1, theirs.StartOffset);
        }

        return segment.StartOffset;
    }

    /// <summary>After so many intervals of the manager, ten minutes by default, the puts of a former leader have ended.</summary>
    public virtual int AbandonedAfterIntervals => 20;

    /// <summary>The marker that aborts a record may lie in any later segment, also on disk.</summary>
    public virtual bool SeeksAbortsInLaterSegments => true;
}
