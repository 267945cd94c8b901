using LogCluster.Core;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Counts the waiting records of a <see cref="Backlog"/> and their body bytes exactly, for queues with a length limit. If an unread record
/// is removed, its size is unknown, so the window starts a new tally. Not thread-safe.
/// </summary>
/// <param name="isWaiting">Whether the record at an offset is in the backlog, and neither held nor dead.</param>
internal sealed class BacklogTally(Func<long, bool> isWaiting) : IBacklogSurvey
{
    /// <summary>The count and total body bytes of the waiting records below <see cref="EndOffset"/>.</summary>
    public (long Count, long Bytes) Sum { get; private set; }

    public long EndOffset { get; private set; }

    public long LargestBodyBytes { get; private set; }

    public void Add(long offset, in MessageFacts facts)
    {
        EndOffset = offset + 1;
        LargestBodyBytes = Math.Max(LargestBodyBytes, facts.BodyBytes);
        if (isWaiting(offset))
            Sum = (Sum.Count + 1, Sum.Bytes + facts.BodyBytes);
    }

    public void SkipTo(long offset) => EndOffset = Math.Max(EndOffset, offset);

    /// <summary>Updates the totals when a record moves between the backlog and the window.</summary>
    /// <param name="change">-1 if the record enters the window; 1 if it returns to the backlog.</param>
    public void Move(OpenRecord record, int change)
    {
        if (record.Offset < EndOffset)
            Sum = (Sum.Count + change, Sum.Bytes + (change * record.Facts.BodyBytes));
        Invariant.Check(Sum is { Count: >= 0, Bytes: >= 0 });
    }
}
