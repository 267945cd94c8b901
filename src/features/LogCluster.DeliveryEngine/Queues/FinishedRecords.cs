using LogCluster.Coordinators.ShareStates;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Storage;
using LogCluster.Storage.Compaction;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// The records that a queue's stored state marks as done, which no later leader needs. A record with an in-flight dead letter is not done.
/// Any replica can read this state from the share coordinator, even with a full disk. Immutable.
/// </summary>
public sealed class FinishedRecords : IFinishedRecords
{
    private readonly ShareState _summary;
    private readonly IMessageFormat _format;
    private readonly StateRanges _done = new();

    /// <summary>The progress per priority; null unless the queue has priorities. See <see cref="PriorityBacklog"/>.</summary>
    private readonly PriorityProgress? _priorities;

    /// <summary>Creates the set from a share state summary.</summary>
    /// <param name="summary">
    /// The state summary. Kafka coordinators omit the <see cref="QueueOutline"/>, in which case the finished ranges are unknown.
    /// </param>
    public FinishedRecords(ShareState summary, IMessageFormat format)
    {
        (_summary, _format) = (summary, format);
        var notes = summary.Notes ?? new();
        foreach (var span in VersionPrefix.Decode<QueueOutline>(notes.Outline)?.Done ?? [])
            _done.Merge(new(span.First, span.End - 1, DeliveryState.Archived, 0));
        _priorities = PriorityProgress.Of(notes);
    }

    public long StartOffset => _summary.StartOffset;

    /// <summary>
    /// Returns the offset below which the state is trusted. A reset may name any offset, so only offsets that a leader has verified count.
    /// </summary>
    public long EndOffsetIn(PartitionLog log) =>
        Math.Min(_summary.Notes?.EndOffset ?? 0, QueueTruncation.FindDivergence(_summary, log) ?? long.MaxValue);

    public bool Contains(in RecordView record)
    {
        var offset = record.Offset;
        if (offset < StartOffset)
            return true;
        return _priorities?.IsDone(offset, _format.FactsOf(record).Priority) ?? _done.From(offset)?.First <= offset;
    }

    public long ProgressWithin(long firstOffset, long endOffset)
    {
        if (_priorities is not null)
            return _priorities.MeasureWithin(firstOffset, endOffset);
        var count = Overlap(0, StartOffset);
        for (var next = _done.From(firstOffset); next is { } range && range.First < endOffset; next = _done.From(range.Last + 1))
            count += Overlap(range.First, range.Last + 1);
        return count;

        long Overlap(long first, long end) => Math.Max(0, Math.Min(end, endOffset) - Math.Max(first, firstOffset));
    }
}
