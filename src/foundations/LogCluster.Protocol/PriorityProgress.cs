namespace LogCluster.Protocol;

/// <summary>Reads from the stored state of a queue with priorities which records are done. Immutable.</summary>
public sealed class PriorityProgress
{
    private readonly List<long> _cursors;

    /// <summary>The records below their cursors that are not done, in ascending order.</summary>
    private readonly long[] _open;
    private readonly OffsetBitmap _doneAhead;

    private PriorityProgress(DeclaredNotes notes) =>
        (_cursors, _open, _doneAhead) = (
            notes.Cursors,
            [.. notes.Open.Select(open => open.Offset).Distinct().Order()],
            new(notes.DoneAhead)
        );

    /// <summary>Returns null for a queue without priorities.</summary>
    public static PriorityProgress? Of(QueueNotes? notes) =>
        notes is { Declared.IsEmpty: false }
        && VersionPrefix.DecodeRecord<DeclaredNotes>(notes.Declared, out _) is { Cursors: [_, ..] } declared
            ? new(declared)
            : null;

    public bool IsDone(long offset, int priority) =>
        _doneAhead.Contains(offset) || (offset < _cursors[Math.Min(priority, _cursors.Count - 1)] && Array.BinarySearch(_open, offset) < 0);

    /// <summary>Returns a number that grows as records between these offsets are finished. It is not their count.</summary>
    public long MeasureWithin(long firstOffset, long endOffset) =>
        _cursors.Sum(cursor => Math.Max(0, Math.Min(cursor, endOffset) - firstOffset))
        - (OpenCountBelow(endOffset) - OpenCountBelow(firstOffset))
        + _doneAhead.CountWithin(Math.Max(firstOffset, _cursors.Min()), endOffset);

    private int OpenCountBelow(long offset) => Array.BinarySearch(_open, offset) is var index && index >= 0 ? index : ~index;
}
