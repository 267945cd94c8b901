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

    internal QueueCursor(DeliveryWindow window, bool selects) =>
        (_window, _selects, _matches) = (window, selects, new(selects ? ByPriority : ByOffset));

    /// <summary>The offset below which the cursor has seen all records.</summary>
    public long Position { get; private set; }

    public bool IsFull => _matches.Count >= _window.Cursors.ReadAheadCount;

    /// <summary>Whether the cursor has room for enough matches to be worth a read of the log.</summary>
    public bool HasRoom => _matches.Count <= _window.Cursors.ReadAheadCount / 2;

    public void AdvanceTo(long offset) => Position = Math.Max(Position, offset);

    /// <summary>Moves the cursor back, and forgets its matches from that offset on.</summary>
    public void Rewind(long offset)
    {
        Position = Math.Min(Position, offset);
        _window.Cursors.MatchCount -= _matches.RemoveWhere(match => match.Offset >= offset);
    }

    /// <summary>Adds a matching record below the position. If the cursor is full, it rewinds to find the record later.</summary>
    public void Add(OpenRecord match)
    {
        if (IsFull)
            Rewind(match.Offset);
        else if (_matches.Add(match))
            _window.Cursors.MatchCount++;
    }

    /// <summary>
    /// Returns the first match whose record is ready, or null. Records before it that have expired or failed too often are given up.
    /// </summary>
    public OpenRecord? Peek()
    {
        for (; _matches.Min is { } match; Skip())
        {
            if (!IsReady(match.Offset))
                continue;
            if (_selects && _window.Cursors.IsSaturated && !_window.HasReached(match.Offset))
                return null;
            var hasAttemptsLeft = _window.HasAttemptsLeft(_window.Cursors.DeliveryCountOf(match.Offset));
            if (hasAttemptsLeft && !_window.IsExpired(match))
                return match;
            if (_selects)
                _window.BeginArchiving(Select(), hasAttemptsLeft ? DeathReason.Expired : DeathReason.DeliveryLimit);
        }

        return null;
    }

    /// <summary>Opens the record of the match that <see cref="Peek"/> has returned, for <see cref="ConsumerHolds.Deliver"/>.</summary>
    public OpenRecord Select()
    {
        var record = _window.Open(_matches.Min!.Offset)!;
        record.Describe(_matches.Min);
        record.IsSelected = true;
        return record;
    }

    /// <summary>Removes the first match.</summary>
    public void Skip()
    {
        _matches.Remove(_matches.Min!);
        _window.Cursors.MatchCount--;
    }

    private bool IsReady(long offset) =>
        _window.Find(offset) is { } record
            ? record.State == RecordState.Available || (record.State == RecordState.Blocked && _window.IsEarly(record))
            : _window.IsPending(offset);
}
