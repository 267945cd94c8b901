using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Messaging.Queues;

/// <summary>
/// The pure core of a share partition (KIP-932): it decides which member gets which record, and when a record is given up. It holds the
/// open records between the start offset and the next offset to read from the log. Records that are done take no room, so one that waits
/// does not hold up the others. It collects each change that must survive a fail-over; timers do not. An attempt counts only
/// when the member fails it, never when the broker does. Not thread-safe.
/// <code>
/// from        to          when
/// Blocked     Available   no earlier record of its key is open; at once where keys are not ordered
/// Blocked     BackingOff  a former leader has delivered it, so its back-off may still run
/// Blocked     Acquired    keys are ordered, and a member holds it under a lock of a former leader
/// Blocked     Archiving   a former leader has given it up
/// Available   Acquired    a member fetches it, which begins an attempt
/// Available   Archiving   it has expired, or has no attempt left
/// Available   Done        retention has deleted it
/// Available   Lent        it is pushed to a consumer of AMQP. It leaves this state as it leaves Acquired, but has no lock that ends
/// Acquired    Acquired    the member renews its lock, or fetches it again from a new leader
/// Acquired    Available   the broker has spoiled the attempt, and gives it back
/// Acquired    Done        the member accepts it, or reports a gap
/// Acquired    BackingOff  the member releases it, or the lock ends; without a back-off it is Available at once
/// Acquired    Archiving   the member rejects it, or its last attempt ends
/// BackingOff  Available   the back-off ends
/// Archiving   Done        its dead letter is written; at once without a dead-letter topic
/// </code>
/// </summary>
public sealed class DeliveryWindow
{
    /// <summary>Keeps a snapshot of the state below a megabyte, which Kafka's coordinators can write too.</summary>
    internal static int OpenRecordsMax => Knob.Of(20_000, min: OpenRecordsMin);

    /// <summary>A window may always hold so many records, so that every queue goes on when memory is short.</summary>
    internal const int OpenRecordsMin = 16;

    /// <summary>The memory of an open record, with its places in the collections below.</summary>
    internal const int OpenRecordBytes = 250;
    private const int RangeBytes = 24;

    private readonly QueueRules _rules;
    private readonly IQueueObserver _observer;
    private readonly LinkedList<OpenRecord> _open = [];
    private readonly Dictionary<long, LinkedListNode<OpenRecord>> _byOffset = [];
    private readonly Dictionary<uint, OpenRecord> _lastOfKey = [];
    private readonly PriorityQueue<OpenRecord, long> _available = new();
    private readonly PriorityQueue<OpenRecord, long> _backingOff = new();
    private readonly SortedDictionary<long, OpenRecord> _archiving = [];

    /// <summary>The acquisitions that still hold a record, in the order in which they end.</summary>
    private readonly List<Acquisition> _locks = [];

    /// <summary>The states that a former leader or a shrink has left for records from <see cref="EndOffset"/> on.</summary>
    private readonly StateRanges _ahead = new();

    /// <summary>The members that hold records of <see cref="_ahead"/>, by offset. Empty unless keys are ordered.</summary>
    private readonly Dictionary<long, string> _holdersAhead;
    private readonly List<StateRange> _changes = [];
    private long _monotonicMs;
    private long _wallClockMs;
    private long _logStartOffset;

    /// <summary>The highest end before a <see cref="Shrink"/>. The records that come back from below it wait for no timer.</summary>
    private long _shrunkFromOffset;

    public DeliveryWindow(ShareState stored, QueueSettings settings, QueueRules rules, IQueueObserver observer)
    {
        _rules = rules;
        _observer = observer;
        Settings = settings;
        DeadCount = stored.Notes?.Dead ?? 0;
        _holdersAhead = settings.Scan.OrdersByKey && rules.StoresDeliveries ? StoredLocks.HoldersOf(stored) : [];
        foreach (var range in stored.Ranges)
            _ahead.Merge(range);
        MoveEnd(stored.StartOffset);
    }

    public QueueSettings Settings { get; set; }

    /// <summary>All records below this offset are done.</summary>
    public long StartOffset => _rules.StartOffset(Oldest?.Offset, EndOffset);

    /// <summary>The next offset to read from the log.</summary>
    public long EndOffset { get; private set; }

    /// <summary>No record from this offset on has a state.</summary>
    public long KnownEndOffset => Math.Max(_shrunkFromOffset, _ahead.All is [.., var last] ? last.Last + 1 : EndOffset);

    public OpenRecord? Oldest => _open.First?.Value;

    /// <summary>The number of records above the start offset that are done.</summary>
    public long DoneCount => EndOffset - StartOffset - _open.Count + _ahead.All.Sum(range => range.IsDone ? range.Count : 0);

    public int AvailableCount => _available.Count;

    public int AcquiredCount { get; private set; }

    public int LentCount { get; private set; }

    /// <summary>The number of records that are blocked, backing off or archiving.</summary>
    public int WaitingCount => _open.Count - AvailableCount - AcquiredCount - LentCount;

    public long DeadCount { get; private set; }

    /// <summary>The records that wait for their dead letters, by offset.</summary>
    public IReadOnlyCollection<OpenRecord> Archiving => _archiving.Values;

    /// <summary>The number of open records at which it admits no more.</summary>
    public int Capacity { get; set; } = OpenRecordsMax;

    /// <summary>An estimate of the memory for its records.</summary>
    public long SizeBytes => ((long)_open.Count * OpenRecordBytes) + ((long)_ahead.All.Count * RangeBytes);

    public int OpenCount => _open.Count;

    public bool IsFull => _open.Count >= Capacity;

    /// <summary>There is room for enough records to be worth a read of the log.</summary>
    public bool HasRoom => _open.Count <= Capacity - Math.Max(Capacity / 16, OpenRecordsMin / 2);

    /// <summary>A former leader knew records that this one has not read. They may have locks, back-offs or dead letters.</summary>
    public bool HasStoredAhead => _ahead.All.Count > 0 && EndOffset >= _shrunkFromOffset;

    public bool HasChanges => _changes.Count > 0;

    /// <summary>When the next lock or back-off ends.</summary>
    public long NextDueMs =>
        Math.Min(
            _locks is [var first, ..] ? first.EndMs : long.MaxValue,
            _backingOff.TryPeek(out _, out var dueMs) ? dueMs : long.MaxValue
        );

    /// <summary>When the next available record expires, on the wall clock.</summary>
    public long NextExpiryMs => _available.TryPeek(out var record, out _) ? record.ExpiresAtMs : long.MaxValue;

    /// <summary>Returns the changes since the last call, to be stored.</summary>
    public IReadOnlyList<StateRange> TakeChanges()
    {
        var merged = new StateRanges();
        _changes.ForEach(merged.Merge);
        _changes.Clear();
        merged.RemoveBelow(StartOffset);
        return merged.All;
    }

    /// <summary>The locks that the next leader must respect; null if there are some that a queue without order does not list.</summary>
    public List<QueueNotes.StoredLock>? ListLocks()
    {
        if (!Settings.Scan.OrdersByKey)
            return AcquiredCount == 0 ? [] : null;
        var holders =
            from held in _locks
            from record in held.Held
            where record.KeyHash is not null
            select KeyValuePair.Create(record.Offset, held.MemberId);
        return StoredLocks.From(holders.Concat(_holdersAhead.Where(held => held.Key >= EndOffset && held.Key < KnownEndOffset)));
    }

    /// <summary>Lets the current locks of a member, or with null of all members, end without using an attempt.</summary>
    public void Excuse(string? memberId)
    {
        foreach (var held in _locks)
            held.IsExcused |= memberId is null || held.MemberId == memberId;
    }

    /// <summary>Call it before each other change. It ends the locks and back-offs that are due, so a late acknowledgement fails.</summary>
    public void Advance(long monotonicMs, long wallClockMs, long logStartOffset)
    {
        _monotonicMs = monotonicMs;
        _wallClockMs = wallClockMs;
        _logStartOffset = logStartOffset;
        SkipTo(logStartOffset, LossReason.Retention);
        while (_locks is [var first, ..] && first.EndMs <= monotonicMs)
            Release(first);
        while (_backingOff.TryPeek(out _, out var dueMs) && dueMs <= monotonicMs)
            Offer(_backingOff.Dequeue(), afterMs: 0);
        _ = NextAvailable();
        Invariant.Check(_byOffset.Count == _open.Count && WaitingCount >= _backingOff.Count + _archiving.Count);
        Invariant.Check(AcquiredCount >= _locks.Count && (AcquiredCount == 0) == (_locks.Count == 0));
    }

    /// <summary>Adds the record at <see cref="EndOffset"/>, which may then leap over records that are done.</summary>
    public void Admit(OpenRecord record)
    {
        Invariant.Check(record.Offset == EndOffset);
        var stored = _ahead.All is [var range, ..] && range.First == record.Offset ? range : default;
        _byOffset.Add(record.Offset, _open.AddLast(record));
        record.DeliveryCount = stored.DeliveryCount;
        _holdersAhead.Remove(record.Offset, out var holder);
        MoveEnd(record.Offset + 1);
        if (stored.State == DeliveryState.Archiving)
        {
            BeginArchiving(
                record,
                !HasAttemptsLeft(record) ? DeathReason.DeliveryLimit
                    : IsExpired(record) ? DeathReason.Expired
                    : DeathReason.Rejected
            );
            return;
        }
        if (record.KeyHash is { } key && _rules.WaitsForEarlierOfKey)
        {
            var earlier = _lastOfKey.GetValueOrDefault(key);
            _lastOfKey[key] = record;
            earlier?.NextOfKey = record;
            if (earlier is not null)
                return;
        }
        if (holder is not null && record.KeyHash is not null)
            Inherit(record, holder);
        else if (record.Offset < _shrunkFromOffset)
            Offer(record, afterMs: 0);
        else
            Offer(record, _rules.WaitAfterLoadingMs(Settings.BackoffAfter(record.DeliveryCount)));
    }

    /// <summary>
    /// Frees the memory of the last records, as far as they only wait for a member or for their key. The end moves back, and their states
    /// become ranges, so they come back as they were. The first available record stays, because it expires next.
    /// </summary>
    /// <param name="keptCount">While none is available, so many records stay, because a scan would only bring them back.</param>
    public void Shrink(int keptCount)
    {
        var dropped = new Stack<StateRange>();
        while (
            (_available.TryPeek(out var first, out _) || _open.Count > keptCount)
            && _open.Last!.Value is { State: RecordState.Available or RecordState.Blocked } last
            && last != first
        )
        {
            if (last.Offset + 1 < EndOffset)
                dropped.Push(new(last.Offset + 1, EndOffset - 1, DeliveryState.Archived, 0));
            if (last.DeliveryCount > 0)
                dropped.Push(new(last.Offset, last.Offset, DeliveryState.Available, last.DeliveryCount));
            _shrunkFromOffset = Math.Max(_shrunkFromOffset, EndOffset);
            EndOffset = last.Offset;
            _open.RemoveLast();
        }
        foreach (var range in dropped)
            _ahead.Merge(range);
        if (_byOffset.Count > _open.Count)
            Reindex();
        _byOffset.TrimExcess();
        _lastOfKey.TrimExcess();
        _available.TrimExcess();
        _backingOff.TrimExcess();
        _changes.TrimExcess();
    }

    private void Reindex()
    {
        _byOffset.Clear();
        _lastOfKey.Clear();
        _available.Clear();
        for (var link = _open.First; link is not null; link = link.Next)
        {
            var record = link.Value;
            _byOffset.Add(record.Offset, link);
            if (record.NextOfKey?.Offset >= EndOffset)
                record.NextOfKey = null;
            if (record is { KeyHash: { } key, State: not RecordState.Archiving })
                _lastOfKey[key] = record;
            if (record.State == RecordState.Available)
                _available.Enqueue(record, record.Offset);
        }
    }

    private void Inherit(OpenRecord record, string memberId)
    {
        var held = _locks.FindLast(known => known.IsInherited && known.MemberId == memberId);
        record.DeliveryCount++;
        Lock(record, held ?? new(memberId, _monotonicMs + _rules.WaitAfterLoadingMs(Settings.LockMs)) { IsInherited = true });
    }

    /// <summary>Archives the offsets from <see cref="EndOffset"/> to below this one, which have no record to deliver.</summary>
    /// <param name="loss">Null for transaction markers and aborted records.</param>
    public void SkipTo(long offset, LossReason? loss)
    {
        while (EndOffset < offset)
        {
            var stored = _ahead.All is [var range, ..] ? range : new(offset, offset, default, 0);
            var skipped = stored.First > EndOffset ? new(EndOffset, stored.First - 1, default, 0) : stored;
            skipped = skipped with { Last = Math.Min(skipped.Last, offset - 1), State = DeliveryState.Archived };
            RecordChange(skipped);
            if (loss is { } reason)
                _observer.OnLost(reason, skipped.Count);
            MoveEnd(skipped.Last + 1);
        }
    }

    /// <summary>
    /// Locks the available records with the lowest offsets; null if there is none. The first batch may exceed the bytes. A member that
    /// holds records of a former leader gets only those.
    /// </summary>
    public Acquisition? Acquire(string memberId, AcquireLimits limits)
    {
        var taken = NewLock(memberId);
        foreach (var record in InheritedBy(memberId) is [_, ..] inherited ? inherited : Candidates())
        {
            var last = taken.Records.Count > 0 ? taken.Records[^1] : null;
            var addedBytes = record.Batch.BaseOffset == last?.Batch.BaseOffset ? 0 : record.Batch.SizeBytes;
            var count = short.CreateSaturating(record.DeliveryCount + (record.Holder is null ? 1 : 0));
            var fits =
                addedBytes == 0
                    ? (limits.CompletesBatch && !Settings.Scan.OrdersByKey) || taken.HeldCount < limits.Records
                    : taken.HeldCount < limits.Records && addedBytes <= limits.Bytes - taken.SizeBytes;
            // The last attempt comes alone, so a record that crashes its consumer takes no others with it.
            var isLast = count >= Settings.DeliveryLimit;
            if (last is null ? isLast && limits.HasOthers : !fits || isLast || taken.IsLastAttempt)
                break;
            taken.IsLastAttempt = isLast;
            taken.RepeatsInherited = record.Holder is not null;
            if (record.Holder is null)
                _available.Dequeue();
            else
                Unlock(record);
            record.DeliveryCount = count;
            taken.SizeBytes += addedBytes;
            Lock(record, taken);
        }
        return taken.HeldCount > 0 ? taken : null;
    }

    private List<OpenRecord>? InheritedBy(string memberId) =>
        _locks
            .Find(held => held.IsInherited && held.MemberId == memberId)
            ?.Held.Where(record => record.Offset >= _logStartOffset && !IsExpired(record))
            .ToList();

    /// <summary>The caller takes each record out of the available ones before it asks for the next.</summary>
    private IEnumerable<OpenRecord> Candidates()
    {
        while (AcquiredCount < Settings.LocksMax && NextAvailable() is { } record)
            yield return record;
    }

    /// <summary>Takes back records that never left the broker. They keep their attempt.</summary>
    public void Undo(Acquisition acquisition)
    {
        if (acquisition.RepeatsInherited)
            acquisition.IsInherited = true;
        else
            Refund(acquisition);
    }

    private void Refund(Acquisition acquisition)
    {
        foreach (var record in acquisition.Held)
        {
            Unlock(record);
            record.DeliveryCount--;
            Invariant.Check(record.DeliveryCount >= 0);
            // Without a known member, the record may have been in a back-off instead.
            Offer(record, acquisition.MemberId == StoredLocks.UnknownMember ? Settings.BackoffAfter(record.DeliveryCount) : 0);
        }
    }

    /// <summary>
    /// Applies nothing, and returns INVALID_RECORD_STATE, unless the member holds each record. A renewal that the settings forbid gets that
    /// error too, but the rest is applied.
    /// </summary>
    public ErrorCode Acknowledge(string memberId, IReadOnlyList<Acknowledgement> acknowledgements)
    {
        var acknowledged = new List<(OpenRecord Record, AcknowledgeType Type)>();
        foreach (var acknowledgement in acknowledgements)
        {
            if (acknowledgement.Last >= EndOffset)
                return ErrorCode.InvalidRecordState;
            for (var offset = acknowledgement.First; offset <= acknowledgement.Last; offset++)
            {
                var record = _byOffset.GetValueOrDefault(offset)?.Value;
                var type = acknowledgement.TypeOf(offset);
                if (record?.Holder is { } holder && _rules.MayAcknowledge(holder.MemberId, memberId))
                    acknowledged.Add((record, type));
                else if (type != AcknowledgeType.Gap)
                    return ErrorCode.InvalidRecordState;
            }
        }
        // A refused renewal must not take the verdicts beside it along: those jobs are done, and would be delivered again.
        var refusedCount = Settings.AllowsRenewal ? 0 : acknowledged.RemoveAll(one => one.Type == AcknowledgeType.Renew);
        Apply(acknowledged, NewLock(memberId));
        return refusedCount == 0 ? ErrorCode.None : ErrorCode.InvalidRecordState;
    }

    private void Apply(List<(OpenRecord, AcknowledgeType)> acknowledged, Acquisition renewed)
    {
        var accepted = 0;
        foreach (var (record, type) in acknowledged)
        {
            Unlock(record);
            switch (type)
            {
                case AcknowledgeType.Accept:
                    Finish(record, DeliveryState.Acknowledged);
                    accepted++;
                    break;
                case AcknowledgeType.Release:
                    Retry(record);
                    break;
                case AcknowledgeType.Reject:
                    BeginArchiving(record, DeathReason.Rejected);
                    break;
                case AcknowledgeType.Renew:
                    Lock(record, renewed);
                    break;
                default:
                    Lose(record, LossReason.Compaction);
                    break;
            }
        }
        _observer.OnAccepted(accepted);
    }

    /// <summary>Hands out the next available record until <see cref="Settle"/>; null if there is none. No loan is stored.</summary>
    public OpenRecord? Lend()
    {
        if (NextAvailable() is not { } record)
            return null;
        _available.Dequeue().MoveTo(RecordState.Lent);
        LentCount++;
        return record;
    }

    /// <summary>A record that it has not read yet counts as available.</summary>
    public RecordState StateOf(long offset) =>
        offset < EndOffset ? _byOffset.GetValueOrDefault(offset)?.Value.State ?? RecordState.Done
        : _ahead.From(offset) is { IsDone: true } done && done.First <= offset ? RecordState.Done
        : RecordState.Available;

    public void Settle(long offset, Settlement settlement)
    {
        var record = _byOffset[offset].Value;
        Invariant.Check(record.State == RecordState.Lent);
        LentCount--;
        switch (settlement)
        {
            case Settlement.Accepted:
                Finish(record, DeliveryState.Acknowledged);
                _observer.OnAccepted(1);
                break;
            case Settlement.Rejected:
                BeginArchiving(record, DeathReason.Rejected);
                break;
            case Settlement.Requeued or Settlement.Failed:
                // Unless the queue needs it, the count stays at one, or Kafka would give the record up after a way back.
                if (record.DeliveryCount == 0 || settlement == Settlement.Failed)
                    record.DeliveryCount = short.CreateSaturating(record.DeliveryCount + 1);
                Retry(record);
                break;
            case Settlement.Unseen:
                Offer(record, afterMs: 0);
                break;
            default:
                Lose(record, LossReason.Compaction);
                break;
        }
    }

    /// <summary>Archives the records below an offset that are available, or that it has not read.</summary>
    public void Purge(long belowOffset)
    {
        while (_available.TryPeek(out _, out var offset) && offset < belowOffset)
            Finish(_available.Dequeue(), DeliveryState.Archived);
        SkipTo(belowOffset, loss: null);
    }

    public void ReleaseAll(string memberId) => _locks.FindAll(held => held.MemberId == memberId).ForEach(Release);

    /// <summary>Archives a dead record, even one that the window has not reached since it was loaded.</summary>
    public void CompleteArchiving(QueueNotes.DeadLetter letter, bool hasDeadLetter)
    {
        if (_archiving.Remove(letter.Offset, out var record))
            Finish(record, DeliveryState.Archived);
        else
            ArchiveAhead(letter.Offset, letter.DeliveryCount);
        DeadCount++;
        _observer.OnDead((DeathReason)letter.Reason, hasDeadLetter);
    }

    /// <summary>Archives a record if the window has not reached it.</summary>
    public void ArchiveAhead(long offset, short deliveryCount)
    {
        if (offset < EndOffset)
            return;
        var archived = new StateRange(offset, offset, DeliveryState.Archived, deliveryCount);
        RecordChange(archived);
        _ahead.Merge(archived);
        MoveEnd(EndOffset);
    }

    /// <summary>The record that a member gets next. Records before it that cannot be delivered any more are given up here.</summary>
    private OpenRecord? NextAvailable()
    {
        while (_available.TryPeek(out var record, out _))
        {
            if (record.Offset < _logStartOffset)
                Lose(_available.Dequeue(), LossReason.Retention);
            else if (!HasAttemptsLeft(record))
                BeginArchiving(_available.Dequeue(), DeathReason.DeliveryLimit);
            else if (IsExpired(record))
                BeginArchiving(_available.Dequeue(), DeathReason.Expired);
            else
                return record;
        }
        return null;
    }

    private bool HasAttemptsLeft(OpenRecord record) => _rules.HasAttemptsLeft(record.DeliveryCount, Settings.DeliveryLimit);

    private bool IsExpired(OpenRecord record) => record.ExpiresAtMs <= _wallClockMs;

    private Acquisition NewLock(string memberId) => new(memberId, _rules.LockEndMs(_monotonicMs, Settings.LockMs));

    private void Lock(OpenRecord record, Acquisition acquisition)
    {
        if (acquisition.HeldCount == 0)
            _locks.Insert(_locks.FindLastIndex(held => held.EndMs <= acquisition.EndMs) + 1, acquisition);
        acquisition.Add(record);
        record.MoveTo(RecordState.Acquired);
        AcquiredCount++;
        if (_rules.StoresDeliveries)
            RecordChange(
                new(record.Offset, record.Offset, DeliveryState.Available, (short)_rules.StoredCountWhileHeld(record.DeliveryCount))
            );
    }

    private void Unlock(OpenRecord record)
    {
        Invariant.Check(record is { State: RecordState.Acquired, Holder.HeldCount: > 0 });
        record.Holder.HeldCount--;
        if (record.Holder.HeldCount == 0)
            _locks.Remove(record.Holder);
        record.Holder = null;
        AcquiredCount--;
    }

    private void Release(Acquisition acquisition)
    {
        if (acquisition.IsInherited || (acquisition.IsExcused && _rules.ExcusesLocks))
        {
            Refund(acquisition);
            return;
        }
        foreach (var record in acquisition.Held)
        {
            Unlock(record);
            Retry(record);
        }
    }

    private void Retry(OpenRecord record)
    {
        RecordChange(record, DeliveryState.Available);
        if (HasAttemptsLeft(record))
            Offer(record, Settings.BackoffAfter(record.DeliveryCount));
        else
            BeginArchiving(record, DeathReason.DeliveryLimit);
    }

    private void Offer(OpenRecord record, long afterMs)
    {
        record.MoveTo(afterMs > 0 ? RecordState.BackingOff : RecordState.Available);
        // One more, because the clock counts whole milliseconds.
        if (afterMs > 0)
            _backingOff.Enqueue(record, _monotonicMs + afterMs + 1);
        else
            _available.Enqueue(record, record.Offset);
    }

    private void BeginArchiving(OpenRecord record, DeathReason reason)
    {
        record.MoveTo(RecordState.Archiving);
        record.Reason = reason;
        _archiving.Add(record.Offset, record);
        Unblock(record);
        if (Settings.DeadLetterTopic.Length > 0)
            RecordChange(record, DeliveryState.Archiving);
        else
            CompleteArchiving(record.ToDeadLetter(), hasDeadLetter: false);
    }

    private void Lose(OpenRecord record, LossReason reason)
    {
        Finish(record, DeliveryState.Archived);
        _observer.OnLost(reason, 1);
    }

    private void Finish(OpenRecord record, DeliveryState state)
    {
        record.MoveTo(RecordState.Done);
        _byOffset.Remove(record.Offset, out var link);
        _open.Remove(link!);
        RecordChange(record, state);
        Unblock(record);
    }

    private void Unblock(OpenRecord record)
    {
        if (record.NextOfKey is { } next)
            Offer(next, afterMs: 0);
        else if (record.KeyHash is { } key && _lastOfKey.GetValueOrDefault(key) == record)
            _lastOfKey.Remove(key);
        record.NextOfKey = null;
    }

    /// <summary>Moves the end to the offset, and on over records that a former leader was done with.</summary>
    private void MoveEnd(long offset)
    {
        EndOffset = _ahead.From(offset) is { IsDone: true } done && done.First <= offset ? done.Last + 1 : offset;
        _ahead.RemoveBelow(EndOffset);
    }

    private void RecordChange(OpenRecord record, DeliveryState state) =>
        RecordChange(new(record.Offset, record.Offset, state, record.DeliveryCount));

    private void RecordChange(StateRange range)
    {
        if (
            _changes is [.., var last]
            && (last.Last + 1, last.State, last.DeliveryCount) == (range.First, range.State, range.DeliveryCount)
        )
            _changes[^1] = last with { Last = range.Last };
        else if (_rules.Stores(range.State))
            _changes.Add(range);
    }
}
