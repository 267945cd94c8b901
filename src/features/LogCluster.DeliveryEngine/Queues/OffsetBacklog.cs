using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// A backlog in log order, which contains all unfinished records at or above one offset. It stores the states as Kafka does, as ranges
/// above a start offset (KIP-932), and each write has only the ranges that have changed.
/// </summary>
internal sealed class OffsetBacklog : Backlog
{
    private const int RangeBytes = 24;

    private readonly QueueRules _rules;

    /// <summary>The states of records from <see cref="NextOffset"/> on, left by a former leader, a rewind or an early settlement.</summary>
    private readonly StateRanges _ahead = new();
    private readonly List<StateRange> _changes = [];
    private long _nextOffset;

    public OffsetBacklog(ShareState stored, QueueRules rules)
    {
        _rules = rules;
        foreach (var range in stored.Ranges)
            _ahead.Merge(range);
        MoveTo(stored.StartOffset);
    }

    public override long NextOffset => _nextOffset;

    public override long FirstOffset => _nextOffset;

    /// <summary>The highest offset that the backlog reached before a <see cref="Rewind"/>.</summary>
    public long RewoundFromOffset { get; private set; }

    public override long KnownEndOffset => Math.Max(RewoundFromOffset, _ahead.All is [.., var last] ? last.Last + 1 : _nextOffset);

    public override bool HasInherited => _ahead.All.Count > 0 && _nextOffset >= RewoundFromOffset;

    public override bool HasChanges => _changes.Count > 0;

    public override long SizeBytes => (long)_ahead.All.Count * RangeBytes;

    public override long CountBelow(long endOffset) => Math.Max(0, endOffset - _nextOffset - _ahead.DoneCount);

    public override bool Contains(long offset) => offset >= _nextOffset && DoneRangeAt(offset) is null;

    public override long NextFrom(long offset) => Math.Max(_nextOffset, DoneRangeAt(offset)?.Last + 1 ?? offset);

    public override short DeliveryCountOf(long offset) =>
        _ahead.From(offset) is { } range && range.First <= offset ? range.DeliveryCount : default;

    public override (DeliveryState State, short DeliveryCount) TakeNext()
    {
        var stored = _ahead.All is [var range, ..] && range.First == _nextOffset ? range : default;
        MoveTo(_nextOffset + 1);
        return (stored.State, stored.DeliveryCount);
    }

    public override long SkipNext(long firstOffset, long endOffset) => DropBelow(endOffset);

    public override long DropBelow(long offset)
    {
        var count = 0L;
        while (_nextOffset < offset)
        {
            var stored = _ahead.All is [var range, ..] ? range : new(offset, offset, default, 0);
            var skipped = stored.First > _nextOffset ? new(_nextOffset, stored.First - 1, default, 0) : stored;
            skipped = skipped with { Last = Math.Min(skipped.Last, offset - 1), State = DeliveryState.Archived };
            Record(skipped);
            count += skipped.Count;
            MoveTo(skipped.Last + 1);
        }

        return count;
    }

    public override void Purge(long endOffset, IReadOnlyList<OpenRecord> kept)
    {
        foreach (var record in kept)
        {
            _ = DropBelow(record.Offset);
            _ = TakeNext();
        }

        _ = DropBelow(endOffset);
        if (kept.Count > 0)
            Rewind(kept);
    }

    public override void Finish(StateRange done)
    {
        Invariant.Check(done.IsDone);
        Record(done);
        if (done.Last < _nextOffset)
            return;
        _ahead.Merge(done);
        MoveTo(_nextOffset);
    }

    public override void Record(StateRange change)
    {
        if (
            _changes is [.., var last]
            && (last.Last + 1, last.State, last.DeliveryCount) == (change.First, change.State, change.DeliveryCount)
        )
            _changes[^1] = last with { Last = change.Last };
        else if (_rules.Stores(change.State))
            _changes.Add(change);
    }

    /// <summary>Returns the window's last records, given in ascending order, to the backlog. Their states are preserved.</summary>
    public void Rewind(IReadOnlyList<OpenRecord> records)
    {
        for (var i = 0; i < records.Count; i++)
        {
            var (offset, nextOpen) = (records[i].Offset, i + 1 < records.Count ? records[i + 1].Offset : _nextOffset);
            Invariant.Check(offset < nextOpen);
            if (records[i].DeliveryCount > 0)
                _ahead.Merge(new(offset, offset, DeliveryState.Available, records[i].DeliveryCount));
            if (offset + 1 < nextOpen)
                _ahead.Merge(new(offset + 1, nextOpen - 1, DeliveryState.Archived, 0));
        }

        RewoundFromOffset = Math.Max(RewoundFromOffset, _nextOffset);
        _nextOffset = records[0].Offset;
    }

    public override long? FirstOf(LinkedList<OpenRecord> admitted) => admitted.First?.Value.Offset;

    public override long CountDone(long startOffset, int admittedCount) => _nextOffset - startOffset - admittedCount + _ahead.DoneCount;

    public override IReadOnlyList<StateRange> TakeChanges(long startOffset)
    {
        var merged = new StateRanges();
        foreach (var change in _changes.OrderBy(change => change.First))
            merged.Merge(change);
        _changes.Clear();
        merged.RemoveBelow(startOffset);
        return merged.All;
    }

    public override void TrimExcess() => _changes.TrimExcess();

    private StateRange? DoneRangeAt(long offset) => _ahead.From(offset) is { IsDone: true } done && done.First <= offset ? done : null;

    /// <summary>Advances the backlog to the first unfinished record at or after an offset.</summary>
    private void MoveTo(long offset)
    {
        _nextOffset = DoneRangeAt(offset) is { } done ? done.Last + 1 : offset;
        _ahead.RemoveBelow(_nextOffset);
    }
}
