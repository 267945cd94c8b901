using LogCluster.Storage.Checkpoints;

namespace LogCluster.Tiering.Segments;

/// <summary>
/// The safety rules of tiered storage, each a pure function. Production always uses these rules. Tests override one at a time, to prove
/// that their checks detect the resulting bug.
/// </summary>
public class TieringRules
{
    public static readonly TieringRules Default = new();

    /// <summary>
    /// Returns whether a segment is readable. The objects of an unfinished upload may be missing, or be deleted at any time.
    /// </summary>
    public virtual bool Counts(RemoteSegment segment) => segment.State == SegmentState.CopyFinished;

    /// <summary>
    /// Returns the offset up to which a segment matches a log with these epochs, or its start offset if nothing matches. Two logs that have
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

    /// <summary>
    /// The number of task intervals, ten minutes by default, after which a former leader's unfinished upload counts as abandoned.
    /// </summary>
    public virtual int AbandonedAfterIntervals => 20;

    /// <summary>Whether reads search later segments for abort markers, which may be in any later remote or local segment.</summary>
    public virtual bool SeeksAbortsInLaterSegments => true;
}
