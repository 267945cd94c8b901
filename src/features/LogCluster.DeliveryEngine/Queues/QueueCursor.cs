using LogCluster.Core;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// A scan position in a queue, with the matches that were read ahead; see <see cref="QueueCursors"/>. A match only describes its record,
/// which another holder may take at any time. Not thread-safe.
/// </summary>
public sealed class QueueCursor
{
    private static readonly Comparer<OpenRecord> ByOffset = Comparer<OpenRecord>.Create((a, b) => a.Offset.CompareTo(b.Offset));

    private static readonly Comparer<OpenRecord> ByPriority = Comparer<OpenRecord>.Create(
        (a, b) => (b.Facts.Priority, a.Offset).CompareTo((a.Facts.Priority, b.Offset))
    );

    private readonly DeliveryWindow _window;
    private readonly bool _selects;
    private readonly SortedSet<OpenRecord> _matches;

    /// <summary>For each priority that was searched beyond the position, the offset below which its records have been seen.</summary>
    private long[]? _lookAheadEnds;

    internal QueueCursor(DeliveryWindow window, bool selects) =>
        (_window, _selects, _matches) = (window, selects, new(selects ? ByPriority : ByOffset));

    /// <summary>The offset below which the cursor has seen all records.</summary>
    public long Position { get; private set; }

    public bool IsFull => _matches.Count >= _window.Cursors.ReadAheadCount;

    /// <summary>Whether the cursor has room for enough matches to be worth a read of the log.</summary>
    public bool HasRoom => _matches.Count <= _window.Cursors.ReadAheadCount / 2;

    /// <summary>The matches that can be delivered now, in delivery order.</summary>
    public IEnumerable<OpenRecord> Matches =>
        _matches.Count == 0
            ? []
            : _matches.TakeWhile(match => StateOf(match) != MatchState.Withheld).Where(match => StateOf(match) == MatchState.Deliverable);

    /// <summary>The first match, if it can be delivered. Call <see cref="DiscardStaleMatches"/> first.</summary>
    public OpenRecord? FirstMatch => _matches.Min is { } match && StateOf(match) == MatchState.Deliverable ? match : null;

    public void AdvanceTo(long offset) => Position = Math.Max(Position, offset);

    /// <summary>Returns where unseen records may outrank the first match, for the highest such priority; null if there are none.</summary>
    public (int Priority, long Offset)? FindLookAhead()
    {
        if (!_selects || Position >= _window.Cursors.ScanEndOffset || _matches.Min is not { } first)
            return null;
        for (var priority = _window.Settings.Scan.PriorityMax; priority > first.Facts.Priority; priority--)
        {
            var offset = Math.Max(Position, _lookAheadEnds?[priority] ?? 0);
            if (offset < _window.Cursors.EndOf(priority))
                return (priority, offset);
        }

        return null;
    }

    /// <summary>Adds a match that a look-ahead has found, even to a full cursor. Returns whether there is room for more.</summary>
    public bool AddAhead(OpenRecord match)
    {
        if (_matches.Add(match))
            _window.Cursors.MatchCount++;
        return _matches.Count < 2 * _window.Cursors.ReadAheadCount;
    }

    /// <summary>Records that a look-ahead has seen all records of a priority below an offset.</summary>
    public void LookedAheadTo(int priority, long offset) =>
        (_lookAheadEnds ??= new long[_window.Settings.Scan.PriorityMax + 1])[priority] = offset;

    /// <summary>Returns whether the cursor has passed a record, in order or in a look-ahead.</summary>
    public bool HasSeen(OpenRecord record) => record.Offset < Position || record.Offset < _lookAheadEnds?[record.Facts.Priority];

    /// <summary>Moves the cursor back, and forgets its matches from that offset on.</summary>
    public void Rewind(long offset)
    {
        Position = Math.Min(Position, offset);
        for (var priority = 0; priority < _lookAheadEnds?.Length; priority++)
            _lookAheadEnds[priority] = Math.Min(_lookAheadEnds[priority], offset);
        _window.Cursors.MatchCount -= _matches.RemoveWhere(match => match.Offset >= offset);
    }

    /// <summary>Adds a matching record below the position. If the cursor is full, it rewinds to find the record later.</summary>
    public void Add(OpenRecord match)
    {
        Invariant.Check(match.Offset < Position);
        if (IsFull)
            Rewind(match.Offset);
        else if (_matches.Add(match))
            _window.Cursors.MatchCount++;
    }

    /// <summary>Removes the leading matches that are stale. Unless the cursor browses, it dead-letters the undeliverable records.</summary>
    public void DiscardStaleMatches()
    {
        for (; _matches.Min is { } match; Skip())
        {
            var state = StateOf(match);
            if (state is MatchState.Deliverable or MatchState.Withheld)
                return;
            if (_selects && state != MatchState.Taken)
                _window.BeginArchiving(Select(), state == MatchState.Expired ? DeathReason.Expired : DeathReason.DeliveryLimit);
        }
    }

    /// <summary>Opens the record of the <see cref="FirstMatch"/>, for <see cref="ConsumerHolds.Deliver"/>.</summary>
    public OpenRecord Select()
    {
        Invariant.Check(_selects && _matches.Count > 0);
        return _window.Cursors.Select(_matches.Min!);
    }

    /// <summary>Removes the first match.</summary>
    public void Skip()
    {
        Invariant.Check(_matches.Count > 0);
        _matches.Remove(_matches.Min!);
        _window.Cursors.MatchCount--;
    }

    private MatchState StateOf(OpenRecord match) =>
        !_window.Cursors.IsReady(match.Offset) ? MatchState.Taken
        : _selects && _window.Cursors.IsSaturated && !_window.HasReached(match.Offset) ? MatchState.Withheld
        : !_window.HasAttemptsLeft(_window.Cursors.DeliveryCountOf(match.Offset)) ? MatchState.OverDeliveryLimit
        : _window.IsExpired(match) ? MatchState.Expired
        : MatchState.Deliverable;

    private enum MatchState
    {
        Deliverable,

        /// <summary>The match must wait until the window reaches it, because the stored state is at its size limit.</summary>
        Withheld,

        /// <summary>The record is no longer ready, usually because another holder has acquired it.</summary>
        Taken,
        Expired,
        OverDeliveryLimit,
    }
}
