namespace LogCluster.Protocol;

/// <summary>Determines from a priority queue's stored state which records are acknowledged or discarded. Immutable.</summary>
public sealed class PriorityProgress
{
    private readonly List<long> _cursors;

    /// <summary>The offsets of unacknowledged records below their priority's cursor, in ascending order.</summary>
    private readonly long[] _open;
    private readonly OffsetBitmap _doneAhead;

    private PriorityProgress(DeclaredNotes notes) =>
        (_cursors, _open, _doneAhead) = (
            notes.Cursors,
            [.. notes.Open.Select(open => open.Offset).Distinct().Order()],
            new(notes.DoneAhead)
        );

    /// <summary>Reads the progress from a queue's stored state. Returns null for a queue without priorities.</summary>
    public static PriorityProgress? Of(QueueNotes? notes) =>
        notes is { Declared.IsEmpty: false }
        && VersionPrefix.DecodeRecord<DeclaredNotes>(notes.Declared, out _) is { Cursors: [_, ..] } declared
            ? new(declared)
            : null;

    public bool IsDone(long offset, int priority) =>
        _doneAhead.Contains(offset) || (offset < _cursors[Math.Min(priority, _cursors.Count - 1)] && Array.BinarySearch(_open, offset) < 0);

    /// <summary>
    /// Returns a progress measure that increases as records in the offset range are completed. The value is not a record count.
    /// </summary>
    public long MeasureWithin(long firstOffset, long endOffset) =>
        _cursors.Sum(cursor => Math.Max(0, Math.Min(cursor, endOffset) - firstOffset))
        - (OpenCountBelow(endOffset) - OpenCountBelow(firstOffset))
        + _doneAhead.CountWithin(Math.Max(firstOffset, _cursors.Min()), endOffset);

    private int OpenCountBelow(long offset) => Array.BinarySearch(_open, offset) is var index && index >= 0 ? index : ~index;
}
