using LogCluster.Protocol;

namespace LogCluster.Coordinators.ShareStates;

/// <summary>
/// Discards records from a stored share state for an operator: all below an offset, or a single record. It preserves completed records,
/// delivery counts, marks and the serial number. A <i>dying</i> record, whose dead letter is in flight, is never discarded: the dead letter
/// would be lost, or its target could no longer deduplicate it. Such a record may hold back the start offset. The input state is not
/// modified.
/// </summary>
internal sealed class ShareProgression
{
    private readonly ShareState _state;

    /// <summary>A copy of the declared queue's notes, because a leader on this node may still use the original.</summary>
    private readonly DeclaredNotes _declared;

    /// <summary>The stored ranges, plus the records being dead-lettered that only the notes list.</summary>
    private readonly StateRanges _known = new();

    /// <summary>Prepares to inspect or advance a share state.</summary>
    /// <param name="state">A complete state, including its ranges, that has a start offset.</param>
    public ShareProgression(ShareState state)
    {
        _state = state;
        _declared = state.Notes is { Declared.IsEmpty: false } notes
            ? VersionPrefix.DecodeRecord<DeclaredNotes>(notes.Declared, out _)
            : new();
        var dying = _declared
            .Letters.Select(letter => (First: letter.Offset, Count: 1))
            .Concat(state.Notes?.InFlight?.DeadLetters.Select(letter => (First: letter.Offset, Count: 1)) ?? [])
            .Concat(_declared.Tails.SelectMany(tail => tail.Runs, (_, run) => (run.First, run.Count)));
        foreach (var range in state.Ranges)
            _known.Merge(range);
        foreach (var (first, count) in dying.Order())
            _known.Merge(new(first, first + count - 1, DeliveryState.Archiving, short.MaxValue));
        _known.RemoveBelow(state.StartOffset);
    }

    /// <summary>Whether this is a priority queue, which stores cursors and unacknowledged records instead of ranges.</summary>
    private bool HasPriorities => _declared.Cursors.Count > 0;

    /// <summary>Returns the share state after a forward reset to an offset at or above the start offset.</summary>
    public ShareState ResetTo(long offset)
    {
        var next = End(_state.StartOffset, offset);
        next.Notes?.Dead = 0;
        return next;
    }

    /// <summary>
    /// Returns the state with one record discarded; null if the state cannot represent that, because the queue has not reached the record.
    /// </summary>
    public ShareState? Skip(long offset)
    {
        var isReached = HasPriorities ? _declared.Open.Exists(open => open.Offset == offset) : _state.Notes is not null;
        return isReached || offset <= _state.StartOffset ? End(offset, offset + 1) : null;
    }

    /// <summary>
    /// Returns a copy of the state's notes with a <see cref="QueueOutline"/>, which summarizes the remaining and completed offsets.
    /// </summary>
    public QueueNotes Outline()
    {
        var reached = _declared.Open.Where(open => !IsDying(open.Offset)).ToList();
        var selected =
            from retried in _declared.RetriedAhead
            where retried.Offset >= _state.StartOffset && !IsDying(retried.Offset)
            select new DeclaredNotes.OpenMessage { Offset = retried.Offset, DeliveryCount = retried.DeliveryCount };
        var live = HasPriorities
            ? reached
                .Select(open => open.Offset)
                .Union(IsDying(_state.StartOffset) ? [] : [_state.StartOffset])
                .Order()
                .Select(offset => (First: offset, End: offset + 1))
            : LiveWithin(_state.StartOffset, long.MaxValue);
        var suspects = HasPriorities
            ? reached.Concat(selected).OrderBy(open => (-open.DeliveryCount, -open.Priority, open.Offset)).Select(open => open.Offset)
            : _known
                .All.Where(range => range is { State: DeliveryState.Available, DeliveryCount: > 0 })
                .OrderByDescending(range => range.DeliveryCount)
                .Select(range => range.First);
        var notes = CopyOfNotes() ?? new();
        notes.Outline = VersionPrefix.Encode(
            new QueueOutline
            {
                Live = [.. live.Select(span => new QueueOutline.OffsetSpan { First = span.First, End = span.End })],
                HasPriorities = HasPriorities,
                SuspectOffset = suspects.Concat(live.Select(span => span.First)).FirstOrDefault(ShareState.NoOffset),
                IsLoaded = _state.LeaderEpoch >= 0,
                Done =
                [
                    .. _known
                        .All.Where(range => range.IsDone)
                        .Select(range => new QueueOutline.DoneSpan { First = range.First, End = range.Last + 1 }),
                ],
                Dying =
                [
                    .. _known
                        .All.Where(range => HasPriorities && range.State == DeliveryState.Archiving)
                        .Select(range => new QueueOutline.DyingSpan { First = range.First, End = range.Last + 1 }),
                ],
            }
        );
        return notes;
    }

    private ShareState End(long first, long end)
    {
        var notes = CopyOfNotes();
        var next = HasPriorities ? EndAmongCursors(first, end, notes!) : EndAmongRanges(first, end);
        notes?.Replaces = false;
        // A truncation of completed records must not lower the new start offset.
        if (next.StartOffset >= notes?.EndOffset && next.StartOffset == end)
            (notes.EndOffset, notes.LastEpoch, notes.LastEpochStartOffset, notes.Acquired, notes.Waiting) = (0, -1, 0, 0, 0);
        return next with { Notes = notes };
    }

    private ShareState EndAmongRanges(long first, long end)
    {
        var ranges = new StateRanges();
        foreach (var range in _state.Ranges)
            ranges.Merge(range);
        foreach (var span in LiveWithin(Math.Max(first, _state.StartOffset), end))
            ranges.Merge(new(span.First, span.End - 1, DeliveryState.Archived, 0));
        var startOffset =
            ranges.All is [{ IsDone: true } done, ..] && done.First <= _state.StartOffset ? done.Last + 1 : _state.StartOffset;
        ranges.RemoveBelow(startOffset);
        return _state with
        {
            StartOffset = startOffset,
            DoneCount = int.CreateSaturating(ranges.All.Where(range => range.IsDone).Sum(range => range.Count)),
            Ranges = ranges.All,
        };
    }

    /// <summary>
    /// Discards an offset range from a priority queue. The completed count becomes unknown, because only the next leader can read the
    /// records' priorities.
    /// </summary>
    private ShareState EndAmongCursors(long first, long end, QueueNotes notes)
    {
        var next = VersionPrefix.DecodeRecord<DeclaredNotes>(notes.Declared, out _);
        next.Open.RemoveAll(open => open.Offset >= first && open.Offset < end && !IsDying(open.Offset));
        if (first <= _state.StartOffset)
        {
            // A record that has died before its cursor passed it is not listed yet.
            var dying = _known.All.SelectMany(range => Enumerable.Range(0, (int)range.Count), (range, index) => range.First + index);
            var unlisted = dying.Where(offset => offset < end).Except(_declared.Open.Select(open => open.Offset));
            next.Open.AddRange(unlisted.Select(offset => new DeclaredNotes.OpenMessage { Offset = offset }));
            next.Cursors = next.Cursors.ConvertAll(cursor => Math.Max(cursor, end));
        }

        notes.Declared = VersionPrefix.Encode(next);
        var startOffset = next.Open.Select(open => open.Offset).Concat(next.Cursors).Min();
        return _state with { StartOffset = Math.Max(_state.StartOffset, startOffset), DoneCount = -1 };
    }

    /// <summary>Returns the offset ranges between two offsets whose records are neither completed nor being dead-lettered.</summary>
    private IEnumerable<(long First, long End)> LiveWithin(long first, long end)
    {
        foreach (var range in _known.All.Where(range => range.State != DeliveryState.Available && range.First < end))
        {
            if (first < range.First)
                yield return (first, range.First);
            first = Math.Max(first, range.Last + 1);
        }

        if (first < end)
            yield return (first, end);
    }

    private bool IsDying(long offset) => _known.From(offset) is { State: DeliveryState.Archiving } range && range.First <= offset;

    private QueueNotes? CopyOfNotes() => VersionPrefix.Decode<QueueNotes>(VersionPrefix.Encode(_state.Notes));
}
