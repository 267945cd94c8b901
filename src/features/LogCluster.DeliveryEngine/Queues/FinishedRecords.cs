using LogCluster.Coordinators.ShareStates;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Storage;
using LogCluster.Storage.Compaction;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// The records that the stored state of a queue knows as done, so that no later leader asks for them. A record whose dead letter is on its
/// way is not done. Any replica can ask the share coordinator for this, also while its disk is full. Immutable.
/// </summary>
public sealed class FinishedRecords : IFinishedRecords
{
    private readonly ShareState _summary;
    private readonly IMessageFormat _format;
    private readonly StateRanges _done = new();

    /// <summary>Empty unless the queue has priorities; see <see cref="PriorityBacklog"/>.</summary>
    private readonly List<long> _cursors;

    /// <summary>The records below their cursors that are not done, in ascending order.</summary>
    private readonly long[] _open;

    /// <param name="summary">Without a <see cref="QueueOutline"/>, as from an older coordinator, its ranges are not known.</param>
    public FinishedRecords(ShareState summary, IMessageFormat format)
    {
        (_summary, _format) = (summary, format);
        var notes = summary.Notes ?? new();
        foreach (var span in VersionPrefix.Decode<QueueOutline>(notes.Outline)?.Done ?? [])
            _done.Merge(new(span.First, span.End - 1, DeliveryState.Archived, 0));
        var declared = notes.Declared.IsEmpty ? new() : VersionPrefix.DecodeRecord<DeclaredNotes>(notes.Declared, out _);
        _cursors = declared.Cursors;
        _open = [.. declared.Open.Select(open => open.Offset).Distinct().Order()];
    }

    public long StartOffset => _summary.StartOffset;

    /// <summary>A reset may name any offset. So it trusts the state only as far as a leader has compared it with its log.</summary>
    public long EndOffsetIn(PartitionLog log) =>
        Math.Min(_summary.Notes?.EndOffset ?? 0, QueueTruncation.FindDivergence(_summary, log) ?? long.MaxValue);

    public bool Contains(in RecordView record)
    {
        var offset = record.Offset;
        if (offset < StartOffset)
            return true;
        if (_cursors.Count == 0)
            return _done.From(offset)?.First <= offset;
        return offset < _cursors[Math.Min(_format.FactsOf(record).Priority, _cursors.Count - 1)] && Array.BinarySearch(_open, offset) < 0;
    }

    public long ProgressWithin(long firstOffset, long endOffset)
    {
        if (_cursors.Count > 0)
            return _cursors.Sum(cursor => Overlap(0, cursor)) - (OpenCountBelow(endOffset) - OpenCountBelow(firstOffset));
        var count = Overlap(0, StartOffset);
        for (var next = _done.From(firstOffset); next is { } range && range.First < endOffset; next = _done.From(range.Last + 1))
            count += Overlap(range.First, range.Last + 1);
        return count;

        long Overlap(long first, long end) => Math.Max(0, Math.Min(end, endOffset) - Math.Max(first, firstOffset));
    }

    private int OpenCountBelow(long offset) => Array.BinarySearch(_open, offset) is var index && index >= 0 ? index : ~index;
}
