using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// A backlog in which the oldest record of the highest priority is next.
/// <para>
/// It surveys the log, and keeps the priority of each offset in two bytes, and a cursor for each priority. A cursor seeks its next entry,
/// which takes about a millisecond for ten million. A record that its cursor has passed is open until it is done. So the cursors and the
/// open records are the whole state, however many records were overtaken. Ranges would need one for each that overtakes. Only records
/// that are done before their cursor reaches them, as with selectors, are stored separately.
/// </para>
/// <para>Invariant: a cursor with a count above zero points at an entry of its priority, and no such entry lies before it.</para>
/// </summary>
internal sealed class PriorityBacklog : Backlog, IBacklogSurvey
{
    /// <summary>The marker for an offset that contains no record.</summary>
    private const ushort Gap = ushort.MaxValue;

    private const int CapacityMin = 16;
    private const int PassedBytes = 80;

    private readonly long[] _cursors;

    /// <summary>The number of records at or after each priority's cursor.</summary>
    private readonly long[] _counts;

    /// <summary>The offset after the last known record of each priority.</summary>
    private readonly long[] _ends;

    /// <summary>The open records that are behind their priority's cursor but not yet in the window. They are admitted first.</summary>
    private readonly SortedDictionary<long, (int Priority, short DeliveryCount)> _passed = [];

    /// <summary>The finished records that their priority's cursor has not reached yet.</summary>
    private readonly OffsetBitmap _doneAhead;
    private readonly long _inheritedEndOffset;

    private ushort[] _priorities = [];
    private long _baseOffset;
    private long _droppedBelow;
    private bool _hasChanges;

    /// <summary>Restores the backlog from its stored state.</summary>
    /// <param name="range">The offsets that may be open.</param>
    public PriorityBacklog(int priorityMax, DeclaredNotes stored, (long Start, long End) range)
    {
        Invariant.Check(priorityMax <= byte.MaxValue);
        _counts = new long[priorityMax + 1];
        _ends = new long[priorityMax + 1];
        _cursors =
        [
            .. _counts.Select((_, priority) => Math.Max(range.Start, Math.Min(stored.Cursors.ElementAtOrDefault(priority), range.End))),
        ];
        EndOffset = _baseOffset = _cursors.Min();
        _doneAhead = new(stored.DoneAhead, range.End);
        _inheritedEndOffset = _doneAhead.FindEnd();
        foreach (var open in stored.Open.Where(open => open.Offset >= range.Start && open.Offset < range.End))
        {
            _passed.Add(open.Offset, (open.Priority, open.DeliveryCount));
            _ends[open.Priority] = Math.Max(_ends[open.Priority], open.Offset + 1);
        }
    }

    /// <summary>False for a temporary queue, which need not list its many open records in each state write.</summary>
    public bool IsStored { get; init; } = true;

    /// <summary>Receives each surveyed record that is unfinished, if the queue expires records behind its head.</summary>
    public ExpirySweeper? Expiries { get; init; }

    public long EndOffset { get; private set; }

    public override long NextOffset =>
        _passed.Count > 0 ? _passed.First().Key
        : TopPriority is >= 0 and var priority ? _cursors[priority]
        : long.MaxValue;

    public override int NextPriority => _passed.Count > 0 ? _counts.Length : Math.Max(0, TopPriority);

    public override long FirstOffset => Math.Min(_passed.Count > 0 ? _passed.First().Key : long.MaxValue, FirstCursor);

    public override long KnownEndOffset => Math.Max(Math.Max(EndOffset, _inheritedEndOffset), _cursors.Max());

    public override bool HasInherited => _passed.Count > 0;

    public override bool HasChanges => _hasChanges;

    public override long SizeBytes =>
        ((long)_priorities.Length * sizeof(ushort)) + ((long)_passed.Count * PassedBytes) + _doneAhead.SizeBytes;

    /// <summary>The highest priority that has a record; -1 if there is none.</summary>
    private int TopPriority => _counts.AsSpan().LastIndexOfAnyExcept(0);

    private long FirstCursor => Math.Min(EndOffset, Enumerable.Range(0, _cursors.Length).Min(CursorOf));

    public void Add(long offset, in MessageFacts facts)
    {
        SkipTo(offset + 1);
        if (offset < _cursors[facts.Priority] || (offset < _inheritedEndOffset && _doneAhead.Contains(offset)))
            return;
        _priorities[offset - _baseOffset] = facts.Priority;
        _ends[facts.Priority] = offset + 1;
        Expiries?.Add(offset, facts);
        if (_counts[facts.Priority]++ == 0)
            _cursors[facts.Priority] = offset;
    }

    public void SkipTo(long offset)
    {
        Invariant.Check(offset >= EndOffset);
        if (offset - _baseOffset > _priorities.Length)
            Resize(offset);
        EndOffset = offset;
    }

    public override long CountBelow(long endOffset) => _counts.Sum() + _passed.Count + Math.Max(0, endOffset - EndOffset);

    public override bool Contains(long offset) => offset >= EndOffset || PriorityAt(offset) != Gap || _passed.ContainsKey(offset);

    public override long NextFrom(long offset)
    {
        var first = Math.Clamp(offset, _baseOffset, EndOffset);
        var distance = _priorities.AsSpan((int)(first - _baseOffset)).IndexOfAnyExcept(Gap);
        var next = distance < 0 ? Math.Max(offset, EndOffset) : first + distance;
        return Math.Min(next, _passed.Keys.FirstOrDefault(passed => passed >= offset, next));
    }

    /// <summary>Returns an upper bound on the offsets of a priority's records, including the admitted ones.</summary>
    public long EndOf(int priority) => _ends[priority];

    /// <summary>Returns the first backlog offset of a priority at or after the given offset, or else <see cref="EndOffset"/>.</summary>
    public long NextFrom(long offset, int priority)
    {
        var first = Math.Clamp(Math.Max(offset, CursorOf(priority)), _baseOffset, EndOffset);
        var distance = _priorities.AsSpan((int)(first - _baseOffset)).IndexOf((ushort)priority);
        return _passed
            .Where(passed => passed.Key >= offset && passed.Value.Priority == priority)
            .Select(passed => passed.Key)
            .Append(distance < 0 ? EndOffset : first + distance)
            .Min();
    }

    public override short DeliveryCountOf(long offset) => _passed.GetValueOrDefault(offset).DeliveryCount;

    public override (DeliveryState State, short DeliveryCount) TakeNext()
    {
        if (_passed.Count == 0)
        {
            _ = Pass(TopPriority);
            return default;
        }

        var (offset, passed) = _passed.First();
        _passed.Remove(offset);
        return (DeliveryState.Available, passed.DeliveryCount);
    }

    public override long SkipNext(long firstOffset, long endOffset)
    {
        var count = 0L;
        for (; NextOffset is var next && next >= firstOffset && next < endOffset; count++)
            _ = TakeNext();
        _hasChanges |= count > 0;
        return count;
    }

    public override long DropBelow(long offset)
    {
        if (offset <= _droppedBelow)
            return 0;
        _droppedBelow = offset;
        var before = CountBelow(offset);
        foreach (var passed in _passed.Keys.TakeWhile(passed => passed < offset).ToList())
            _passed.Remove(passed);
        if (offset >= EndOffset)
        {
            Array.Clear(_counts);
            (_priorities, _baseOffset, EndOffset) = ([], offset, offset);
        }

        for (var priority = 0; priority < _counts.Length; priority++)
        {
            while (_counts[priority] > 0 && _cursors[priority] < offset)
                _ = Pass(priority);
        }

        var count = before - CountBelow(offset);
        _hasChanges |= count > 0;
        return count;
    }

    public override void Purge(long endOffset, IReadOnlyList<OpenRecord> kept)
    {
        _ = DropBelow(endOffset);
        foreach (var record in kept)
        {
            _passed[record.Offset] = (record.Facts.Priority, record.DeliveryCount);
            _droppedBelow = Math.Min(_droppedBelow, record.Offset);
        }
    }

    /// <summary>
    /// Marks a record as done, and advances its priority's cursor past it. Earlier records of that priority become open, as they were under
    /// a former leader. They stay in the backlog instead if they are too many, or selectors skipped them.
    /// </summary>
    public override void Finish(StateRange done)
    {
        Invariant.Check(done is { IsDone: true, Count: 1 });
        _hasChanges = true;
        if (PriorityAt(done.First) is not Gap and var priority)
        {
            var earlier = _priorities.AsSpan((int)(_cursors[priority] - _baseOffset)..(int)(done.First - _baseOffset)).Count(priority);
            if (earlier > DeliveryWindow.OpenRecordsLimit || !_doneAhead.IsEmpty)
                RemoveAhead(done.First, priority);
            while (PriorityAt(done.First) != Gap)
                _passed.Add(Pass(priority), (priority, 0));
        }

        _passed.Remove(done.First);
    }

    public override void FinishSelected(StateRange done, int openCount)
    {
        if (PriorityAt(done.First) is not Gap and var priority)
            RemoveAhead(done.First, priority);
        Finish(done);
        PassStragglers(countMax: (DeliveryWindow.OpenRecordsLimit / 4) - openCount - _passed.Count);
    }

    public override void Record(StateRange change) => _hasChanges = true;

    public override long? FirstOf(LinkedList<OpenRecord> admitted) =>
        admitted.Count == 0 ? null
        : !IsStored ? 0
        : Math.Min(FirstOffset, admitted.Min(record => record.Offset));

    public override long CountDone(long startOffset, int admittedCount) =>
        Math.Max(0, EndOffset - startOffset - CountBelow(EndOffset) - admittedCount);

    public override IReadOnlyList<StateRange> TakeChanges(long startOffset)
    {
        _hasChanges = false;
        return [];
    }

    public override void Describe(DeclaredNotes notes, LinkedList<OpenRecord> admitted)
    {
        notes.Cursors = [.. _cursors.Select((_, priority) => CursorOf(priority))];
        notes.DoneAhead = _doneAhead.StoreFrom(notes.Cursors.Min());
        if (!IsStored)
            return;
        notes.Open =
        [
            .. admitted.Select(record =>
                Open(record.Offset, record.Facts.Priority, record.DeliveryCount - (record.Holder is Acquisition ? 1 : 0))
            ),
            .. _passed.Select(passed => Open(passed.Key, passed.Value.Priority, passed.Value.DeliveryCount)),
        ];

        static DeclaredNotes.OpenMessage Open(long offset, int priority, int deliveryCount) =>
            new()
            {
                Offset = offset,
                Priority = (short)priority,
                DeliveryCount = (short)deliveryCount,
            };
    }

    /// <summary>Releases the spare memory left after the backlog has drained.</summary>
    public override void TrimExcess()
    {
        const int KeptCapacity = 4_096;
        if (_priorities.Length > KeptCapacity && EndOffset - FirstCursor < _priorities.Length / 8)
            Resize(EndOffset);
    }

    private ushort PriorityAt(long offset) => offset >= _baseOffset && offset < EndOffset ? _priorities[offset - _baseOffset] : Gap;

    private long CursorOf(int priority) => _counts[priority] > 0 ? _cursors[priority] : Math.Max(_cursors[priority], EndOffset);

    /// <summary>Removes the record at a priority's cursor, advances the cursor, and returns the record's offset.</summary>
    private long Pass(int priority)
    {
        var offset = _cursors[priority];
        var rest = _priorities.AsSpan((int)(offset - _baseOffset));
        Invariant.Check(rest[0] == priority);
        rest[0] = Gap;
        _cursors[priority] += --_counts[priority] > 0 ? rest.IndexOf((ushort)priority) : 1;
        return offset;
    }

    private void RemoveAhead(long offset, int priority)
    {
        if (offset == _cursors[priority])
        {
            _ = Pass(priority);
            return;
        }

        _priorities[offset - _baseOffset] = Gap;
        _counts[priority]--;
        _doneAhead.Add(offset);
    }

    /// <summary>
    /// Advances the cursors past the oldest records if they are sparse. Otherwise one stale message would cost two bytes for every later
    /// offset.
    /// </summary>
    private void PassStragglers(int countMax)
    {
        const int StretchLength = 1 << 16;
        const int StragglersMax = StretchLength / 64;
        if (EndOffset - _baseOffset < 2 * StretchLength || (FirstCursor is var first && EndOffset - first < 2 * StretchLength))
            return;
        if (StretchLength - _priorities.AsSpan((int)(first - _baseOffset), StretchLength).Count(Gap) > Math.Min(countMax, StragglersMax))
            return;
        for (var priority = 0; priority < _counts.Length; priority++)
        {
            while (_counts[priority] > 0 && _cursors[priority] < first + StretchLength)
                _passed.Add(Pass(priority), (priority, 0));
        }
    }

    private void Resize(long endOffset)
    {
        var first = FirstCursor;
        var resized = new ushort[CapacityMin + ((endOffset - first) * 3 / 2)];
        Array.Fill(resized, Gap);
        _priorities.AsSpan((int)(first - _baseOffset), (int)(EndOffset - first)).CopyTo(resized);
        (_priorities, _baseOffset) = (resized, first);
    }
}
