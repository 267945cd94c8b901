using LogCluster.Core;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Tiering.Segments;

/// <summary>
/// The segments in the bucket that make up one log, as ranges that do not overlap. The bucket may have more: each leader copies its own
/// segments, whose bounds differ, and an unclean election leaves records of a log that no longer exists. So each segment is first cut to
/// what it shares with the log's epochs, and then to what the segments that start before it leave over. Immutable.
/// </summary>
public sealed class SegmentChain
{
    private readonly List<Extent> _extents = [];

    /// <summary>The ends of the segments that the log shares to their end. Only there can a new replica begin.</summary>
    private readonly List<long> _wholeEnds = [];

    public SegmentChain(PartitionSegments segments, IReadOnlyList<EpochStart> history, TieringFailpoints rules)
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

    /// <summary>The extents with offsets in a range, cut to it.</summary>
    public IEnumerable<Extent> Within(long fromOffset, long endOffset)
    {
        for (
            var i = IndexOfFirstEndingAbove(fromOffset);
            i < _extents.Count && _extents[i].FromOffset < endOffset && fromOffset < endOffset;
            i++
        )
            yield return new(_extents[i].Segment, Math.Max(_extents[i].FromOffset, fromOffset), Math.Min(_extents[i].EndOffset, endOffset));
    }

    /// <summary>The first offset from this one on that the bucket lacks.</summary>
    public long EndOfRunFrom(long offset)
    {
        for (var i = IndexOfFirstEndingAbove(offset); i < _extents.Count && _extents[i].FromOffset <= offset; i++)
            offset = _extents[i].EndOffset;
        return offset;
    }

    /// <summary>
    /// As <see cref="EndOfRunFrom"/>, but only up to where a new replica can begin. After an unclean election the run may end within a
    /// segment of another log, and a disk must keep those records.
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
    /// The epochs between the log start offset and the oldest known epoch, from the segments that lead up to it. Where several do, the one
    /// with the latest epoch counts: its leader was elected after the others.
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

/// <summary>The offsets of a log that are read from one segment.</summary>
public sealed record Extent(RemoteSegment Segment, long FromOffset, long EndOffset)
{
    /// <summary>Its part of the segment's size, estimated by the offsets.</summary>
    public long SizeBytes => (long)((double)Segment.SizeBytes * (EndOffset - FromOffset) / (Segment.EndOffset - Segment.StartOffset));
}
