using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Tracks each record's delivery state in one queue partition, without I/O. It alone decides delivery order and ownership, and enforces
/// expiry, delivery limits and length limits. It takes commands and the time as input, and outputs changes to store. A default delivery
/// limit discards no record (<see cref="QueueSettings.HasDefaultLimit"/>).
/// <para>
/// A record is done, in the <see cref="Backlog"/>, or open. Only open records have objects, so a waiting record blocks no other. The driver
/// reads the log, and admits the record that the backlog names. A command for a record of the backlog opens it <i>early</i>, unread. So do
/// the <see cref="Cursors"/>, for the records that they select. There are two kinds of <see cref="Holder"/>: the <see cref="Members"/> of a
/// share group, and the <see cref="Consumers"/>.
/// </para>
/// <code>
/// from        to          when
/// Blocked     Available   it is admitted, and no earlier record of its key is open
/// Blocked     BackingOff  a former leader has delivered it, so its backoff may still run
/// Available   Acquired    a member fetches it, or it is pushed to a consumer
/// Available   Archiving   it is the next one, and has expired, has no attempt left, or makes the queue too long
/// Available   Done        retention has deleted it, or a purge
/// Acquired    Acquired    a member renews its lock, or fetches it again from a new leader
/// Acquired    Available   it has not reached the client, or the broker has spoiled the attempt. Blocked, if it could not be offered
/// Acquired    BackingOff  its holder gives it back, or the lock ends; without a backoff it is Available at once
/// Acquired    Archiving   its holder rejects it, or its last attempt ends
/// Acquired    Done        its holder accepts it, or the log has lost it
/// BackingOff  Available   the backoff ends
/// Archiving   Done        its dead letter has arrived; at once if dead records go nowhere
/// any other   Acquired, Archiving or Done: a former leader, or one of its holders, says so
/// </code>
/// Not thread-safe.
/// </summary>
public sealed class DeliveryWindow
{
    /// <summary>The open record limit. It keeps share group state below a megabyte, which Kafka coordinators can also write.</summary>
    internal const int OpenRecordsLimit = 20_000;

    /// <summary>The number of open records that is always allowed, so that every queue progresses when memory is short.</summary>
    internal const int OpenRecordsMin = 16;

    /// <summary>The estimated bytes per open record, including its collection entries.</summary>
    internal const int OpenRecordBytes = 250;

    /// <summary>The grace period for a record to reach a waiting consumer, so a TTL of 0 allows immediate delivery.</summary>
    private const int ArrivalMs = 1_000;

    /// <summary>The maximum time that an expired record stays reserved for a busy consumer.</summary>
    private const int ReservationMsMax = 120_000;

    /// <summary>The interval at which the driver rechecks an expired record that is not yet reserved for a consumer.</summary>
    private const int ReservationRetryMs = 100;

    private readonly QueueRules _rules;
    private readonly IQueueObserver _observer;
    private readonly Backlog _backlog;

    /// <summary>The admitted records, in the order of their admission.</summary>
    private readonly LinkedList<OpenRecord> _open = [];
    private readonly Dictionary<long, LinkedListNode<OpenRecord>> _byOffset = [];

    /// <summary>The open records that are still in the backlog.</summary>
    private readonly Dictionary<long, OpenRecord> _early = [];
    private readonly KeyChains _keys = new();
    private readonly AvailableRecords _available;
    private readonly PriorityQueue<OpenRecord, long> _backingOff = new();
    private BacklogTally? _tally;
    private long _wallClockMs;
    private (long Start, long End) _log;
    private int _unreportedAcceptedCount;
    private long _largestBodyBytes;

    /// <summary>Restores a window from the state that a former leader stored.</summary>
    /// <param name="logEndOffset">Stored state at or above this offset is ignored. Null for a queue without a log.</param>
    public DeliveryWindow(ShareState stored, long? logEndOffset, QueueSettings settings, QueueRules rules, IQueueObserver observer)
    {
        (_rules, _observer, Settings) = (rules, observer, settings);
        var declared =
            settings.IsDeclared && stored.Notes is { Declared.IsEmpty: false } notes
                ? VersionPrefix.DecodeRecord<DeclaredNotes>(notes.Declared, out _)
                : new();
        Expiries = settings.SweepsExpired ? new(this) : null;
        _backlog =
            settings.Scan.PriorityMax > 0
                ? new PriorityBacklog(settings.Scan.PriorityMax, declared, (stored.StartOffset, logEndOffset ?? 0))
                {
                    IsStored = logEndOffset is not null,
                    Expiries = Expiries,
                }
                : new OffsetBacklog(stored, rules);
        _available = new(settings.Scan.PriorityMax);
        Members = new(this, stored, rules);
        Consumers = new(this, rules);
        Cursors = new(this, _backlog);
        Cursors.Restore(declared, logEndOffset);
        Consumers.Prepared.Restore(declared, logEndOffset ?? 0);
        Dead.TotalCount = stored.Notes?.Dead ?? 0;
        foreach (var annotated in declared.Annotations.Where(one => one.Offset < logEndOffset))
            Annotations[annotated.Offset] = annotated.Map.ToArray();
        foreach (var (offset, reason, isRouted) in Dead.Restore(declared))
        {
            if (offset < logEndOffset && Open(offset) is { State: RecordState.Blocked } record)
            {
                record.IsRouted = isRouted;
                BeginArchiving(record, reason);
            }
        }
    }

    /// <summary>The maximum number of open records, excluding records held by consumers or a router.</summary>
    internal static int OpenRecordsMax => Knob.Of(OpenRecordsLimit, min: OpenRecordsMin);

    public QueueSettings Settings { get; set; }

    /// <summary>Whether TTLs are ignored, because the records were restored from a backup.</summary>
    public bool SuspendsExpiry { get; init; }

    public MemberLocks Members { get; }

    public ConsumerHolds Consumers { get; }

    public QueueCursors Cursors { get; }

    /// <summary>Expires the records behind the head; null if records expire only at the head.</summary>
    public ExpirySweeper? Expiries { get; }

    public DeadRecords Dead { get; } = new();

    public RecordAnnotations Annotations { get; } = new();

    /// <summary>The delivery marks; null unless consumers receive records from a log.</summary>
    public DeliveryMarks? Marks { get; init; }

    /// <summary>The queue's start offset, below which all records are done.</summary>
    public long StartOffset => _rules.StartOffset(_backlog.FirstOf(_open), _backlog.FirstOffset);

    /// <summary>The offset of the next record to admit. It may be beyond the log end.</summary>
    public long NextOffset => _backlog.NextOffset;

    /// <inheritdoc cref="Backlog.KnownEndOffset"/>
    public long KnownEndOffset => _backlog.KnownEndOffset;

    /// <summary>The open record that was admitted first.</summary>
    public OpenRecord? Oldest => _open.First?.Value;

    /// <summary>The number of records above the start offset that are done.</summary>
    public long DoneCount => _backlog.CountDone(StartOffset, _open.Count);

    /// <summary>The open records, admitted or early.</summary>
    public IEnumerable<OpenRecord> Opened => _open.Concat(_early.Values);

    public int OpenCount => _open.Count + _early.Count;

    /// <summary>The sum of <see cref="OpenRecord.ResidentBytes"/> over the admitted records.</summary>
    public long ContentBytes { get; private set; }

    /// <summary>The number of available records whose priority is at least that of the next backlog record.</summary>
    public int AvailableCount => _available.CountFrom(_backlog.NextPriority);

    /// <summary>The number of records ready for delivery, including the backlog and any transaction markers in it.</summary>
    public long ReadyCount => _available.Count + Math.Max(0, _backlog.CountBelow(_log.End) - (_early.Count - EarlyWaitingCount));

    public int AcquiredCount => Members.HeldCount + Consumers.UnackedCount;

    /// <summary>The number of records that are blocked behind their keys, backing off or archiving.</summary>
    public int WaitingCount => OpenCount - EarlyWaitingCount - _available.Count - AcquiredCount;

    /// <summary>The number of open records at which the window stops admitting records.</summary>
    public int Capacity { get; set; } = OpenRecordsMax;

    /// <summary>The number of records exempt from the open record limit: those held by consumers or by possibly stuck targets.</summary>
    public int UnlimitedCount => Consumers.UnackedCount + Dead.RoutedCount;

    /// <summary>The window's estimated memory use in bytes, excluding record content.</summary>
    public long SizeBytes =>
        ((long)OpenCount * OpenRecordBytes) + _backlog.SizeBytes + Annotations.SizeBytes + Cursors.SizeBytes + (Expiries?.SizeBytes ?? 0);

    /// <summary>Whether the window is at capacity. It is never full while the backlog outranks all available records.</summary>
    public bool IsFull => _open.Count >= Capacity && !IsOvertaken;

    /// <summary>Whether the window has room for enough records to justify a log read.</summary>
    public bool HasRoom => _open.Count <= Capacity - Math.Max((Capacity - UnlimitedCount) / 16, OpenRecordsMin / 2) || IsOvertaken;

    /// <inheritdoc cref="Backlog.HasInherited"/>
    public bool HasInherited => _backlog.HasInherited;

    public bool HasChanges =>
        _backlog.HasChanges || Dead.HasChanges || Annotations.HasChanges || Consumers.Prepared.HasChanges || Marks?.HasChanges == true;

    /// <summary>The monotonic time when the next lock or backoff expires.</summary>
    public long NextDueMs => Math.Min(Members.NextEndMs, _backingOff.TryPeek(out _, out var dueMs) ? dueMs : long.MaxValue);

    /// <summary>The wall-clock expiry time of the head record.</summary>
    public long NextExpiryMs =>
        Head is { } record ? (IsExpired(record) ? _wallClockMs + ReservationRetryMs : ExpiryOf(record)) : long.MaxValue;

    /// <summary>The capacity left under the length limit; negative if exceeded. Null until <see cref="NextSurvey"/> completes.</summary>
    public (long Count, long Bytes)? Room => Settings.Length is not null && Tally.EndOffset < _log.End ? null : KnownRoom;

    internal long LogEndOffset => _log.End;

    internal long MonotonicMs { get; private set; }

    /// <summary>The capacity left, given the records counted so far. Each reserved record counts as the largest size seen.</summary>
    private (long Count, long Bytes) KnownRoom
    {
        get
        {
            if (Settings.Length is not { } limit)
                return (long.MaxValue, long.MaxValue);
            var reservedBytes = Consumers.ReservedCount * Math.Max(_largestBodyBytes, Tally.LargestBodyBytes);
            return (
                limit.CountMax - Math.Max(0, _available.Count + Tally.Sum.Count - Consumers.ReservedCount),
                limit.BytesMax - Math.Max(0, _available.BodyBytes + Tally.Sum.Bytes - reservedBytes)
            );
        }
    }

    private BacklogTally Tally
    {
        get
        {
            _tally ??= new(offset => _backlog.Contains(offset) && _early.GetValueOrDefault(offset)?.State is null or RecordState.Blocked);
            _tally.SkipTo(_backlog.FirstOffset);
            return _tally;
        }
    }

    private int EarlyWaitingCount { get; set; }

    /// <summary>Whether the next backlog record outranks all available records, so that it must be admitted first.</summary>
    public bool IsOvertaken => _available.Count > 0 && Head is null;

    /// <summary>The first available record. It may have expired since the last <see cref="AdvanceHead"/>.</summary>
    public OpenRecord? Head => _available.First is { } first && first.Facts.Priority >= _backlog.NextPriority ? first : null;

    /// <summary>Expires due locks and backoffs, so that a late acknowledgement fails. Call it before any other change.</summary>
    /// <param name="log">The range of offsets that may be delivered.</param>
    public void Advance(long monotonicMs, long wallClockMs, (long Start, long End) log)
    {
        (MonotonicMs, _wallClockMs, _log) = (monotonicMs, wallClockMs, log);
        _tally = Settings.Length is null ? null : _tally;
        OnSkipped(_backlog.DropBelow(log.Start), (0, log.Start), LossReason.Retention);
        Members.EndDueLocks();
        while (_backingOff.TryPeek(out var record, out var dueMs) && dueMs <= monotonicMs)
            Offer(record, afterMs: 0);
        _ = AdvanceHead();
        Invariant.Check(_byOffset.Count == _open.Count);
        Invariant.Check(OpenCount >= _available.Count + AcquiredCount + _backingOff.Count + Dead.WaitingCount + Dead.RoutedCount);
    }

    /// <summary>Returns the open record at an offset, or null.</summary>
    public OpenRecord? Find(long offset) => _byOffset.GetValueOrDefault(offset)?.Value ?? _early.GetValueOrDefault(offset);

    /// <summary>Returns whether a record is ready or unacknowledged.</summary>
    public bool IsPending(long offset) =>
        Find(offset) is { } record
            ? record.State != RecordState.Archiving
            : offset >= _log.Start && offset < _log.End && _backlog.Contains(offset);

    /// <summary>Discards or dead-letters undeliverable records at the head, and returns the next record to deliver.</summary>
    public OpenRecord? AdvanceHead()
    {
        while (Head is { } record && !Consumers.MayStillClaim(record))
        {
            if (record.Offset < _log.Start)
                Lose(record, LossReason.Retention);
            else if (Settings.ForwardsAll)
                BeginArchiving(record, DeathReason.Due);
            else if (!HasAttemptsLeft(record.DeliveryCount))
                BeginArchiving(record, DeathReason.DeliveryLimit);
            else if (IsExpired(record, Consumers.RoomSinceMs))
                BeginArchiving(record, DeathReason.Expired);
            else
                return record;
        }
        return null;
    }

    /// <summary>Returns whether a record has expired, allowing extra time if the holder had prefetch capacity before expiry.</summary>
    /// <param name="roomSinceMs">The wall-clock time when that capacity appeared; <see cref="long.MaxValue"/> without prefetch.</param>
    public bool IsExpired(OpenRecord record, long roomSinceMs = long.MaxValue) => ExpiryOf(record, roomSinceMs) <= _wallClockMs;

    /// <summary>Returns a backlog survey that has not yet reached this offset, or null.</summary>
    /// <param name="counts">Whether the caller needs the queue length as well as the delivery order.</param>
    public IBacklogSurvey? NextSurvey(long endOffset, bool counts) =>
        _backlog is IBacklogSurvey order && order.EndOffset < endOffset ? order
        : counts && Settings.Length is not null && Tally.EndOffset < endOffset ? Tally
        : null;

    /// <summary>Admits the record at <see cref="NextOffset"/> from the backlog to the window.</summary>
    public void Admit(OpenRecord read)
    {
        Invariant.Check(read.Offset == NextOffset);
        if (Expiries is not null && HasInherited)
            Expiries.Add(read.Offset, read.Facts);
        var (storedState, storedCount) = _backlog.TakeNext();
        var memberId = Members.TakeInherited(read.Offset);
        var record = _early.Count > 0 && _early.Remove(read.Offset, out var early) ? early : read;
        record.Describe(read);
        record.DeliveryCount = Math.Max(record.DeliveryCount, storedCount);
        _byOffset.Add(record.Offset, _open.AddLast(record));
        _largestBodyBytes = Math.Max(_largestBodyBytes, record.Facts.BodyBytes);
        ContentBytes += record.ResidentBytes;
        if (record.State != RecordState.Archiving && _rules.WaitsForEarlierOfKey)
            _keys.Append(record);
        if (record.State != RecordState.Blocked)
            return;
        _tally?.Move(record, -1);
        EarlyWaitingCount -= record == read ? 0 : 1;
        if (storedState == DeliveryState.Archiving)
            BeginArchiving(record, GuessReason(record));
        else if (memberId is not null && record is { Facts.KeyHash: not null, PreviousOfKey: null })
            Members.Inherit(record, memberId);
        else if (record.Offset < (_backlog as OffsetBacklog)?.RewoundFromOffset)
            Offer(record, afterMs: 0);
        else
            Offer(record, _rules.WaitAfterLoadingMs(Settings.BackoffAfter(record.DeliveryCount)));
    }

    /// <summary>Archives undeliverable records from the head of the backlog while they are within the offset range.</summary>
    /// <param name="loss">The reason for the loss; null for transaction markers and aborted records.</param>
    public void Skip(long firstOffset, long endOffset, LossReason? loss) =>
        OnSkipped(_backlog.SkipNext(firstOffset, endOffset), (firstOffset, endOffset), loss);

    /// <summary>Drops or dead-letters the first records of a queue above its length limit. Returns false if there were none.</summary>
    public bool DropSurplus()
    {
        var hasDropped = false;
        while (Settings.Length is { DropsHead: true } && AdvanceHead() is { } record && _rules.IsTooLong(KnownRoom))
        {
            // A record that has arrived since the last delivery belongs to the consumer that waits.
            if (Consumers.IsWaiting)
                break;
            BeginArchiving(record, DeathReason.Overflow);
            hasDropped = true;
        }
        return hasDropped;
    }

    /// <summary>Purges the queue by archiving all records that await delivery.</summary>
    public void Purge()
    {
        while (_available.First is { } record)
            Finish(record, DeliveryState.Archived);
        var early = _early.Values.Where(record => record.Offset < _log.End).OrderBy(record => record.Offset).ToList();
        _backlog.Purge(_log.End, kept: early.FindAll(record => record.State != RecordState.Blocked));
        early.FindAll(record => record.State == RecordState.Blocked).ForEach(Remove);
        _tally = null;
    }

    /// <summary>Marks a dead record as done, even if the window has not reached it since loading.</summary>
    public void CompleteArchiving(long offset, DeathReason reason, bool hasDeadLetter)
    {
        var record = Open(offset);
        if (record is { Holder: not null })
            TakeFromHolder(record);
        if (record is not null)
            Finish(record, reason == DeathReason.Due ? DeliveryState.Acknowledged : DeliveryState.Archived);
        Dead.DroppedCount += hasDeadLetter ? 0 : 1;
        if (reason == DeathReason.Due)
        {
            _observer.OnAccepted(1);
            return;
        }
        Dead.TotalCount++;
        _observer.OnDead(reason, hasDeadLetter);
    }

    /// <summary>
    /// Frees memory by returning trailing available or key-blocked records to the backlog, with their states preserved. The first available
    /// record stays, because it expires next.
    /// </summary>
    /// <param name="keptCount">The number of records to retain if none is available, because a scan would only readmit them.</param>
    public void Shrink(int keptCount)
    {
        var dropped = new List<OpenRecord>();
        while (
            _backlog is OffsetBacklog
            && (_available.First is not null || _open.Count > keptCount)
            && _open.Last!.Value is { State: RecordState.Available or RecordState.Blocked, LossCount: 0 } last
            && last != _available.First
        )
        {
            // Only the object ends here.
            Remove(last);
            _tally?.Move(last, 1);
            dropped.Add(last);
        }
        dropped.Reverse();
        if (dropped.Count > 0)
            ((OffsetBacklog)_backlog).Rewind(dropped);
        TrimExcess();
    }

    /// <summary>Releases the unused capacity of the window's collections.</summary>
    public void TrimExcess()
    {
        _byOffset.TrimExcess();
        _early.TrimExcess();
        _keys.TrimExcess();
        _available.TrimExcess();
        _backingOff.TrimExcess();
        _backlog.TrimExcess();
        Dead.TrimExcess();
    }

    /// <summary>
    /// Returns the changed ranges, and puts the rest of the state into the notes. The driver must store both in one write.
    /// </summary>
    public IReadOnlyList<StateRange> TakeChanges(QueueNotes notes)
    {
        (notes.Acquired, notes.Waiting, notes.Dead, notes.InFlight) = (AcquiredCount, WaitingCount, Dead.TotalCount, Dead.InFlight);
        (notes.ListsLocks, notes.Locks) = Members.List() is { } locks ? (true, locks) : (false, []);
        notes.DeliveryMarks = Marks?.BeginWrite() ?? [];
        var declared = new DeclaredNotes();
        _backlog.Describe(declared, _open);
        Cursors.Describe(declared, _early.Values);
        Consumers.Prepared.Describe(declared);
        Annotations.Describe(declared, offset => _byOffset.ContainsKey(offset) || _backlog.Contains(offset));
        // The next leader finds other deaths again by itself, or has them in the ranges.
        Dead.Describe(declared, record => Settings.HasRouter ? record.Reason == DeathReason.Rejected : _backlog is PriorityBacklog);
        notes.Declared = declared is { Letters: [], Cursors: [], Tails: [], Annotations: [], Prepared: [], RecentCommits: [] }
            ? []
            : VersionPrefix.Encode(declared);
        return _backlog.TakeChanges(StartOffset);
    }

    internal IEnumerable<OpenRecord> Admitted => _open;

    /// <summary>Returns whether a record has been admitted or is done.</summary>
    public bool HasReached(long offset) => _byOffset.ContainsKey(offset) || !_backlog.Contains(offset);

    /// <summary>Returns the open record at an offset, opening a backlog record if necessary. Returns null if it is done.</summary>
    internal OpenRecord? Open(long offset)
    {
        var record = Find(offset);
        if (record is not null || !_backlog.Contains(offset))
            return record;
        EarlyWaitingCount++;
        return _early[offset] = new(offset, SourceBatch.None, MessageFacts.Unknown) { DeliveryCount = _backlog.DeliveryCountOf(offset) };
    }

    /// <summary>Returns whether a record locked under a former leader may be delivered to its member again.</summary>
    internal bool MayRepeat(OpenRecord record) => record.Offset >= _log.Start && !IsExpired(record);

    /// <summary>Whether the record's own TTL has passed. Ignores the queue TTL and grace periods, which clients do not know.</summary>
    internal bool HasOutlivedOwnTtl(OpenRecord record) =>
        !SuspendsExpiry && record.Facts.TimestampMs >= 0 && record.Facts.TtlMs <= _wallClockMs - record.Facts.TimestampMs;

    /// <summary>Marks a record as acquired after a member has locked it.</summary>
    internal void OnLocked(OpenRecord record)
    {
        Move(record, RecordState.Acquired);
        Marks?.OnSeen(record);
        if (_rules.StoresDeliveries)
            _backlog.Record(
                new(record.Offset, record.Offset, DeliveryState.Available, (short)_rules.StoredCountWhileHeld(record.DeliveryCount))
            );
    }

    /// <summary>Removes a record from its holder. The caller must give the record another state.</summary>
    internal void TakeFromHolder(OpenRecord record)
    {
        if (record.Holder is Acquisition)
            Members.Unlock(record);
        else
            Consumers.Release(record);
    }

    /// <summary>Marks a record as acknowledged. The caller must finish its command with <see cref="ReportAccepted"/>.</summary>
    internal void Accept(OpenRecord record)
    {
        Finish(record, DeliveryState.Acknowledged);
        _unreportedAcceptedCount++;
    }

    internal void ReportAccepted()
    {
        if (_unreportedAcceptedCount > 0)
            _observer.OnAccepted(_unreportedAcceptedCount);
        _unreportedAcceptedCount = 0;
    }

    /// <summary>Requeues a record after a failed, already counted attempt, or archives it at the delivery limit.</summary>
    internal void Retry(OpenRecord record)
    {
        _backlog.Record(RangeOf(record, DeliveryState.Available));
        if (HasAttemptsLeft(record.DeliveryCount))
            Offer(record, Settings.BackoffAfter(record.DeliveryCount));
        else
            BeginArchiving(record, DeathReason.DeliveryLimit);
    }

    internal void Offer(OpenRecord record, long afterMs)
    {
        if (record.State != RecordState.Blocked || record.Facts.KeyHash is not null)
            Cursors.OnRequeued(record.Offset);
        if (record.PreviousOfKey is not null || (IsEarly(record) && !(record.IsSelected && afterMs > 0)))
        {
            Move(record, RecordState.Blocked);
            return;
        }
        Move(record, afterMs > 0 ? RecordState.BackingOff : RecordState.Available);
        // One more, because the clock counts whole milliseconds.
        if (afterMs > 0)
            _backingOff.Enqueue(record, MonotonicMs + afterMs + 1);
        else
            _available.Add(record);
    }

    internal void BeginArchiving(OpenRecord record, DeathReason reason)
    {
        Move(record, RecordState.Archiving);
        record.Reason = reason;
        Dead.Add(record);
        Unblock(record);
        if (_rules.Ships(Settings, reason) && !record.IsRouted)
            _backlog.Record(RangeOf(record, Settings.StoresArchiving ? DeliveryState.Archiving : DeliveryState.Available));
        else if (_rules.Routes(Settings, reason) || record.IsRouted)
            Dead.HasChanges |= reason == DeathReason.Rejected;
        else
            CompleteArchiving(record.Offset, reason, hasDeadLetter: false);
    }

    internal void Lose(OpenRecord record, LossReason reason)
    {
        Finish(record, DeliveryState.Archived);
        _observer.OnLost(reason, 1);
    }

    /// <summary>Changes a record's state, and removes the record from the collection for its previous state.</summary>
    internal void Move(OpenRecord record, RecordState next)
    {
        var former = record.State;
        if (former == RecordState.Available)
            _available.Remove(record);
        else if (former == RecordState.BackingOff && _backingOff.Peek() == record)
            _backingOff.Dequeue();
        else if (former == RecordState.BackingOff)
            _backingOff.Remove(record, out _, out _);
        record.MoveTo(next);
        if (former == RecordState.BackingOff || next == RecordState.BackingOff)
            Cursors.OnBackoffChanged(record);
        if (former == RecordState.Archiving)
            Dead.Remove(record);
        if (!IsEarly(record))
            return;
        var change = (next == RecordState.Blocked ? 1 : 0) - (former == RecordState.Blocked ? 1 : 0);
        EarlyWaitingCount += change;
        // The size of an unread record is not known.
        _tally = record.IsSelected ? _tally : null;
        _tally?.Move(record, change);
    }

    internal bool IsEarly(OpenRecord record) => _early.Count > 0 && _early.ContainsKey(record.Offset);

    internal bool HasAttemptsLeft(int count) => _rules.HasAttemptsLeft(count, Settings.DeliveryLimit) || Settings.RetriesBeyondLimit;

    /// <summary>Returns a record's expiry time. A Kafka producer's timestamp may be missing, or large enough to overflow.</summary>
    private long ExpiryOf(OpenRecord record, long roomSinceMs = long.MaxValue)
    {
        var ttlMs = _rules.TtlMs(record.Facts.TtlMs, Settings.TtlMs);
        var startMs = record.Facts.TimestampMs;
        if (SuspendsExpiry || startMs < 0 || ttlMs >= long.MaxValue - ReservationMsMax - startMs)
            return long.MaxValue;
        var expiryMs = startMs + ttlMs;
        if (ttlMs < 0)
            return expiryMs;
        var isReserved = roomSinceMs <= expiryMs && record is { DeliveryCount: 0, WasReturned: false };
        return isReserved ? expiryMs + ReservationMsMax : expiryMs + (Consumers.IsWaiting ? ArrivalMs : 0);
    }

    /// <summary>Infers why a former leader dead-lettered a record, because stored ranges omit the reason.</summary>
    private DeathReason GuessReason(OpenRecord record) =>
        !HasAttemptsLeft(record.DeliveryCount) ? DeathReason.DeliveryLimit
        : IsExpired(record) ? DeathReason.Expired
        : DeathReason.Rejected;

    /// <summary>Accounts for records that the backlog archived in a range, and finishes any that were opened early.</summary>
    private void OnSkipped(long count, (long First, long End) range, LossReason? loss)
    {
        if (count == 0)
            return;
        if (loss is { } reason)
        {
            _observer.OnLost(reason, count);
            _tally = null;
        }
        var length = range.End - range.First;
        var candidates = length < _early.Count ? Enumerable.Range(0, (int)length).Select(index => range.First + index) : _early.Keys;
        foreach (var record in candidates.Where(offset => !_backlog.Contains(offset)).Select(_early.GetValueOrDefault).ToList())
        {
            if (record is { Holder: not null })
                TakeFromHolder(record);
            if (record is not null)
                Remove(record);
        }
    }

    private void Finish(OpenRecord record, DeliveryState state)
    {
        if (IsEarly(record) && record.IsSelected)
            _backlog.FinishSelected(RangeOf(record, state), OpenCount);
        else if (IsEarly(record))
            _backlog.Finish(RangeOf(record, state));
        else
            _backlog.Record(RangeOf(record, state));
        Remove(record);
    }

    private void Remove(OpenRecord record)
    {
        Move(record, RecordState.Done);
        if (_byOffset.Remove(record.Offset, out var link))
            _open.Remove(link);
        else
            _early.Remove(record.Offset);
        ContentBytes -= record.ResidentBytes;
        record.ReleaseContent();
        Unblock(record);
    }

    private void Unblock(OpenRecord record)
    {
        if (_keys.Remove(record) is { State: RecordState.Blocked } next)
            Offer(next, afterMs: 0);
    }

    private static StateRange RangeOf(OpenRecord record, DeliveryState state) =>
        new(record.Offset, record.Offset, state, record.DeliveryCount);
}
