using LogCluster.Core;
using LogCluster.Messaging.Queues;
using LogCluster.Protocol;

namespace LogCluster.Amqp.Stores;

/// <summary>
/// Decides which message of a queue is next: the oldest of the highest priority. Not thread-safe.
/// <para>
/// It keeps one byte for each offset, the priority, and a cursor for each priority. A cursor seeks its next byte, which takes about a
/// millisecond for ten million. A message that its cursor has passed is open until it is done. So the cursors and the open messages are the
/// whole state, however many messages were overtaken.
/// </para>
/// <para>Invariant: a message that has returned is open, and so older than all of its priority that were never taken.</para>
/// </summary>
internal sealed class PriorityOrder
{
    /// <summary>An offset without a message. So the priorities 254 and 255 are one.</summary>
    private const byte Gap = byte.MaxValue;
    private const int CapacityMin = 16;
    private const int OpenBytes = 100;

    private readonly long[] _cursors;

    /// <summary>For each priority, the messages from its cursor on.</summary>
    private readonly long[] _counts;
    private readonly Dictionary<long, (int Priority, bool HasReturned)> _open = [];
    private readonly SortedSet<(int NegatedPriority, long Offset)> _returned = [];
    private byte[] _priorities = [];
    private long _baseOffset;

    /// <summary>The caller then adds all messages from <see cref="EndOffset"/> on.</summary>
    /// <param name="range">The offsets that may be open.</param>
    public PriorityOrder(int priorityMax, OwnerNotes stored, (long Start, long End) range)
    {
        _counts = new long[Math.Min(priorityMax + 1, Gap)];
        _cursors =
        [
            .. _counts.Select((_, priority) => Math.Max(range.Start, Math.Min(stored.Cursors.ElementAtOrDefault(priority), range.End))),
        ];
        EndOffset = _baseOffset = _cursors.Min();
        foreach (var open in stored.Open.Where(open => open.Offset >= range.Start && open.Offset < range.End))
        {
            _open.Add(open.Offset, (open.Priority, true));
            _returned.Add((-open.Priority, open.Offset));
        }
    }

    public long EndOffset { get; private set; }

    public long ReadyCount => _counts.Sum() + _returned.Count;

    /// <summary>The messages that were taken, and have not come back.</summary>
    public int OutCount => _open.Count - _returned.Count;

    public long MemoryBytes => _priorities.Length + ((long)_open.Count * OpenBytes);

    public void Add(long offset, int priority)
    {
        SkipTo(offset + 1);
        priority = Math.Min(priority, _counts.Length - 1);
        if (offset < _cursors[priority])
            return;
        _priorities[offset - _baseOffset] = (byte)priority;
        if (_counts[priority]++ == 0)
            _cursors[priority] = offset;
    }

    /// <summary>There is no further message below this offset.</summary>
    public void SkipTo(long offset)
    {
        Invariant.Check(offset >= EndOffset);
        if (offset - _baseOffset > _priorities.Length)
            Resize(offset);
        EndOffset = offset;
    }

    /// <summary>Null if no message waits.</summary>
    public (long Offset, bool HasReturned)? Take()
    {
        var priority = _counts.AsSpan().LastIndexOfAnyExcept(0);
        if (_returned.Count == 0 || -_returned.Min.NegatedPriority < priority)
            return priority < 0 ? null : (Pass(priority), false);
        var offset = _returned.Min.Offset;
        _returned.Remove(_returned.Min);
        return (offset, _open[offset].HasReturned);
    }

    public RecordState StateOf(long offset) =>
        _open.TryGetValue(offset, out var open)
            ? _returned.Contains((-open.Priority, offset))
                ? RecordState.Available
                : RecordState.Lent
            : offset >= EndOffset || PriorityAt(offset) != Gap
                ? RecordState.Available
                : RecordState.Done;

    /// <summary>Takes a certain message. A former owner has then also taken those before it, which count as returned.</summary>
    public void Claim(long offset)
    {
        while (PriorityAt(offset) is not Gap and var priority)
            _returned.Add((-priority, Pass(priority)));
        if (_open.TryGetValue(offset, out var open))
            _returned.Remove((-open.Priority, offset));
    }

    public void Settle(long offset, Settlement outcome)
    {
        Claim(offset);
        if (!_open.Remove(offset, out var open) || !outcome.GoesBack())
            return;
        _open.Add(offset, (open.Priority, open.HasReturned || outcome == Settlement.Requeued));
        _returned.Add((-open.Priority, offset));
    }

    public void Purge()
    {
        foreach (var (_, offset) in _returned)
            _open.Remove(offset);
        _returned.Clear();
        Array.Clear(_counts);
        Resize(EndOffset);
    }

    /// <summary>Frees the memory of a backlog that is gone.</summary>
    public void Shrink()
    {
        const int KeptCapacity = 4_096;
        if (_priorities.Length > KeptCapacity && EndOffset - FirstCursor() < _priorities.Length / 8)
            Resize(EndOffset);
        if (_open.Count == 0 && _open.Capacity > KeptCapacity)
            _open.TrimExcess();
    }

    /// <summary>Writes its state. All messages below the returned offset are done.</summary>
    public long Describe(OwnerNotes notes)
    {
        notes.Cursors = [.. _cursors.Select((_, priority) => CursorOf(priority))];
        notes.Open = [.. _open.Select(open => new OwnerNotes.OpenMessage { Offset = open.Key, Priority = (short)open.Value.Priority })];
        return notes.Cursors.Concat(_open.Keys).Min();
    }

    private byte PriorityAt(long offset) => offset >= _baseOffset && offset < EndOffset ? _priorities[offset - _baseOffset] : Gap;

    private long CursorOf(int priority) => _counts[priority] > 0 ? _cursors[priority] : Math.Max(_cursors[priority], EndOffset);

    private long FirstCursor() => Math.Min(EndOffset, Enumerable.Range(0, _cursors.Length).Min(CursorOf));

    /// <summary>Opens the message at a cursor, and moves that on to the next one.</summary>
    private long Pass(int priority)
    {
        var offset = _cursors[priority];
        var rest = _priorities.AsSpan((int)(offset - _baseOffset));
        Invariant.Check(rest[0] == priority);
        rest[0] = Gap;
        _cursors[priority] += --_counts[priority] > 0 ? rest.IndexOf((byte)priority) : 1;
        _open.Add(offset, (priority, false));
        return offset;
    }

    private void Resize(long endOffset)
    {
        var first = FirstCursor();
        var resized = new byte[CapacityMin + ((endOffset - first) * 3 / 2)];
        Array.Fill(resized, Gap);
        _priorities.AsSpan((int)(first - _baseOffset), (int)(EndOffset - first)).CopyTo(resized);
        (_priorities, _baseOffset) = (resized, first);
    }
}
