using LogCluster.Core;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Tiering.Segments;

/// <summary>
/// The remote segments of one log, as non-overlapping offset ranges. The object store may contain more: each leader uploads segments with
/// its own boundaries, and an unclean election leaves divergent records. Each segment is therefore clipped to the log's leader epochs, and
/// then to the range that earlier segments do not cover. Immutable.
/// </summary>
public sealed class SegmentChain
{
    private readonly List<Extent> _extents = [];

    /// <summary>
    /// The end offsets of the remote segments that contain no divergent records. A new replica can start only at these offsets.
    /// </summary>
    private readonly List<long> _wholeEnds = [];

    public SegmentChain(PartitionSegments segments, IReadOnlyList<EpochStart> history, TieringRules rules)
    {
        (Segments, History) = (segments, history);
        var coveredTo = history.Count > 0 ? history[0].StartOffset : 0;
        foreach (var segment in segments.ById.Values.Where(rules.Counts).OrderBy(segment => segment.StartOffset))
        {
            var extent = new Extent(segment, Math.Max(segment.StartOffset, coveredTo), rules.SharedEndOffset(segment, history));
            if (extent.EndOffset == segment.EndOffset)
                _wholeEnds.Add(segment.EndOffset);
            if (extent.EndOffset <= extent.FromOffset)
                continue;
            Invariant.Check(extent.EndOffset <= segment.EndOffset);
            _extents.Add(extent);
            coveredTo = extent.EndOffset;
        }
    }

    public PartitionSegments Segments { get; }

    public IReadOnlyList<EpochStart> History { get; }

    public IReadOnlyList<Extent> Extents => _extents;

    /// <summary>Returns the extents that overlap an offset range, clipped to that range.</summary>
    public IEnumerable<Extent> Within(long fromOffset, long endOffset)
    {
        for (
            var i = IndexOfFirstEndingAbove(fromOffset);
            i < _extents.Count && _extents[i].FromOffset < endOffset && fromOffset < endOffset;
            i++
        )
            yield return new(_extents[i].Segment, Math.Max(_extents[i].FromOffset, fromOffset), Math.Min(_extents[i].EndOffset, endOffset));
    }

    /// <summary>Returns the first offset at or after this one that is missing from the object store.</summary>
    public long EndOfRunFrom(long offset)
    {
        for (var i = IndexOfFirstEndingAbove(offset); i < _extents.Count && _extents[i].FromOffset <= offset; i++)
            offset = _extents[i].EndOffset;
        return offset;
    }

    /// <summary>
    /// Returns <see cref="EndOfRunFrom"/>, rounded down to an offset at which a new replica can start. After an unclean election the range
    /// may end inside a divergent segment, and those records must stay on disk.
    /// </summary>
    public long CopiedEndFrom(long offset)
    {
        var runEnd = EndOfRunFrom(offset);
        return _wholeEnds.Where(end => end <= runEnd).Append(offset).Max();
    }

    /// <summary>Whether a new replica can begin at this offset or a later one.</summary>
    public bool HasReplicaStartFrom(long offset) => _wholeEnds.Exists(end => end >= offset);

    private int IndexOfFirstEndingAbove(long offset)
    {
        var (low, high) = (0, _extents.Count);
        while (low < high)
        {
            var middle = (low + high) >>> 1;
            (low, high) = _extents[middle].EndOffset > offset ? (low, middle) : (middle + 1, high);
        }

        return low;
    }

    /// <summary>
    /// Recovers the leader epochs between the log start offset and the oldest known epoch from remote segments. Among overlapping segments
    /// the latest epoch wins, because its leader was elected last.
    /// </summary>
    public List<EpochStart> FindEarlierEpochs(long logStartOffset, long localStartOffset)
    {
        var found = new List<EpochStart>();
        var oldest = History.Count > 0 ? History[0] : new EpochStart(new LeaderEpoch(int.MaxValue), localStartOffset);
        while (oldest.StartOffset > logStartOffset && FindSegmentBefore(oldest) is { } before)
        {
            found.InsertRange(0, before.Epochs.Where(entry => entry.StartOffset < oldest.StartOffset));
            oldest = found[0];
        }

        return found;
    }

    private RemoteSegment? FindSegmentBefore(EpochStart next) =>
        Segments
            .Finished.Where(segment => segment.Epochs is [var first, ..] && first.StartOffset < next.StartOffset)
            .Where(segment => segment.EndOffset >= next.StartOffset && segment.EpochAt(next.StartOffset - 1) <= next.Epoch)
            .MaxBy(segment => segment.EpochAt(next.StartOffset - 1).Value);
}

/// <summary>An offset range of a log, and the remote segment that serves it.</summary>
public sealed record Extent(RemoteSegment Segment, long FromOffset, long EndOffset)
{
    /// <summary>The extent's share of the segment size, estimated from the offsets.</summary>
    public long SizeBytes => (long)((double)Segment.SizeBytes * (EndOffset - FromOffset) / (Segment.EndOffset - Segment.StartOffset));
}
