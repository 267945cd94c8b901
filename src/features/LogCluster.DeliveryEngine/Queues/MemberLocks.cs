using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Tracks the record locks of share group members in a <see cref="DeliveryWindow"/> (KIP-932). Locks expire, and each delivery is stored.
/// An attempt counts only if the member caused its failure, not the broker. Not thread-safe.
/// </summary>
public sealed class MemberLocks
{
    private readonly DeliveryWindow _window;
    private readonly QueueRules _rules;

    /// <summary>The acquisitions that still hold records, ordered by expiry time.</summary>
    private readonly List<Acquisition> _locks = [];

    /// <summary>The members that hold records of the backlog under a former leader's lock. Empty unless keys are ordered.</summary>
    private readonly Dictionary<long, string> _inherited;

    internal MemberLocks(DeliveryWindow window, ShareState stored, QueueRules rules)
    {
        _window = window;
        _rules = rules;
        _inherited = window.Settings.Scan.OrdersByKey && rules.StoresDeliveries ? StoredLocks.HoldersOf(stored) : [];
    }

    /// <summary>The number of records that members hold.</summary>
    public int HeldCount { get; private set; }

    /// <summary>The monotonic time when the next lock expires.</summary>
    internal long NextEndMs => _locks is [var first, ..] ? first.EndMs : long.MaxValue;

    /// <summary>Whether <see cref="Acquire"/> would lock a record.</summary>
    internal bool CanAcquire => Candidates().Any();

    private QueueSettings Settings => _window.Settings;

    /// <summary>
    /// Locks the next available records for a member; returns null if there are none. The first batch may exceed the byte limit. A member
    /// with locks from a former leader receives only those records.
    /// </summary>
    public Acquisition? Acquire(string memberId, AcquireLimits limits)
    {
        var taken = NewLock(memberId, limits.LockMs);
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
            // The offsets of a response ascend, so it ends where a lower priority begins.
            if (last is null ? isLast && limits.HasOthers : !fits || isLast || taken.IsLastAttempt || record.Offset < last.Offset)
                break;
            taken.IsLastAttempt = isLast;
            taken.RepeatsInherited = record.Holder is not null;
            if (record.Holder is not null)
                Unlock(record);
            record.DeliveryCount = count;
            taken.SizeBytes += addedBytes;
            Lock(record, taken);
        }
        return taken.HeldCount > 0 ? taken : null;
    }

    /// <summary>Releases records that never left the broker, without counting a delivery attempt.</summary>
    public void Undo(Acquisition acquisition)
    {
        if (acquisition.RepeatsInherited)
            acquisition.IsInherited = true;
        else
            Refund(acquisition);
    }

    /// <summary>
    /// Applies a member's acknowledgements. Returns INVALID_RECORD_STATE and applies nothing unless the member holds every record. A
    /// forbidden renewal returns the same error, but the other acknowledgements are applied.
    /// </summary>
    public ErrorCode Acknowledge(string memberId, IReadOnlyList<Acknowledgement> acknowledgements)
    {
        var acknowledged = new List<(OpenRecord Record, AcknowledgeType Type)>();
        foreach (var acknowledgement in acknowledgements)
        {
            if (!_window.HasReached(acknowledgement.Last))
                return ErrorCode.InvalidRecordState;
            for (var offset = acknowledgement.First; offset <= acknowledgement.Last; offset++)
            {
                var record = _window.Find(offset);
                var type = acknowledgement.TypeOf(offset);
                if (record?.Holder is Acquisition holder && _rules.MayAcknowledge(holder.MemberId, memberId))
                    acknowledged.Add((record, type));
                else if (type != AcknowledgeType.Gap)
                    return ErrorCode.InvalidRecordState;
            }
        }
        // A refused renewal must not discard the acknowledgements beside it: those jobs are done, and would be delivered again.
        var refusedCount = Settings.AllowsRenewal ? 0 : acknowledged.RemoveAll(one => one.Type == AcknowledgeType.Renew);
        Apply(acknowledged, NewLock(memberId));
        return refusedCount == 0 ? ErrorCode.None : ErrorCode.InvalidRecordState;
    }

    /// <summary>Applies a consumer's decision about one leased record. The lease id takes the place of the member id.</summary>
    public LeaseOutcome Settle(string leaseId, long offset, LeaseAction action, int delayMs)
    {
        var record = _window.Find(offset);
        if (record?.Holder is not Acquisition holder || !_rules.MayAcknowledge(holder.MemberId, leaseId))
            return record is null && _window.HasReached(offset) ? LeaseOutcome.Finished : LeaseOutcome.Expired;
        Unlock(record);
        switch (action)
        {
            case LeaseAction.Accept:
                _window.Accept(record);
                _window.ReportAccepted();
                break;
            case LeaseAction.Postpone:
                Lock(record, new(leaseId, _rules.LockEndMs(_window.MonotonicMs, delayMs)) { IsPostponed = true });
                break;
            default:
                record.DeliveryCount--;
                _window.Offer(record, delayMs);
                break;
        }
        return LeaseOutcome.Applied;
    }

    /// <summary>Restarts the leases with the given ids, except for postponed records. Returns the ids that still hold a record.</summary>
    public List<string> Renew(IReadOnlySet<string> leaseIds, int lockMs)
    {
        var due = _locks.FindAll(held => !held.IsPostponed && leaseIds.Contains(held.MemberId));
        foreach (var held in due)
            Apply([.. held.Held.Select(record => (record, AcknowledgeType.Renew))], NewLock(held.MemberId, lockMs));
        return due.ConvertAll(held => held.MemberId);
    }

    /// <summary>Lists the locks whose records a consumer is processing.</summary>
    public List<(string MemberId, int Count, long AgeMs)> Describe() =>
        [.. from held in _locks where !held.IsPostponed select (held.MemberId, held.HeldCount, _window.MonotonicMs - held.DeliveredMs)];

    public void ReleaseAll(string memberId) => _locks.FindAll(held => held.MemberId == memberId).ForEach(Release);

    /// <summary>Lets a member's current locks expire without counting a delivery attempt. Null selects all members.</summary>
    public void Excuse(string? memberId)
    {
        foreach (var held in _locks)
            held.IsExcused |= memberId is null || held.MemberId == memberId;
    }

    /// <summary>
    /// Returns the locks that the next leader must honor. A queue without key ordering does not list locks, and returns null if any exist.
    /// </summary>
    internal List<QueueNotes.StoredLock>? List()
    {
        if (!Settings.Scan.OrdersByKey)
            return HeldCount == 0 ? [] : null;
        var holders =
            from held in _locks
            from record in held.Held
            where record.Facts.KeyHash is not null
            select KeyValuePair.Create(record.Offset, held.MemberId);
        return StoredLocks.From(
            holders.Concat(_inherited.Where(held => !_window.HasReached(held.Key) && held.Key < _window.KnownEndOffset))
        );
    }

    internal void EndDueLocks()
    {
        while (_locks is [var first, ..] && first.EndMs <= _window.MonotonicMs)
            Release(first);
        Invariant.Check(HeldCount >= _locks.Count && (HeldCount == 0) == (_locks.Count == 0));
    }

    /// <summary>Returns the member that holds a newly admitted record under a lock of a former leader; null if none does.</summary>
    internal string? TakeInherited(long offset) => _inherited.Count > 0 && _inherited.Remove(offset, out var memberId) ? memberId : null;

    internal void Inherit(OpenRecord record, string memberId)
    {
        var held = _locks.FindLast(known => known.IsInherited && known.MemberId == memberId);
        record.DeliveryCount = short.CreateSaturating(record.DeliveryCount + 1);
        var endMs = _window.MonotonicMs + _rules.WaitAfterLoadingMs(Settings.LockMs);
        Lock(record, held ?? new(memberId, endMs) { IsInherited = true, DeliveredMs = _window.MonotonicMs });
    }

    /// <summary>Removes a record from its member's lock. The caller must give the record another state.</summary>
    internal void Unlock(OpenRecord record)
    {
        var holder = record.Holder as Acquisition;
        Invariant.Check(record.State == RecordState.Acquired && holder is { HeldCount: > 0 });
        holder.HeldCount--;
        if (holder.HeldCount == 0)
            _locks.Remove(holder);
        record.Holder = null;
        HeldCount--;
    }

    private List<OpenRecord>? InheritedBy(string memberId) =>
        _locks.Find(held => held.IsInherited && held.MemberId == memberId)?.Held.Where(_window.MayRepeat).ToList();

    /// <summary>Yields the next records that may be locked. The caller locks each record before it asks for the next.</summary>
    private IEnumerable<OpenRecord> Candidates()
    {
        while (HeldCount < Settings.LocksMax && _window.AdvanceHead() is { } record && !_window.IsExpired(record))
            yield return record;
    }

    private void Apply(List<(OpenRecord, AcknowledgeType)> acknowledged, Acquisition renewed)
    {
        foreach (var (record, type) in acknowledged)
        {
            if (type == AcknowledgeType.Renew)
                renewed.DeliveredMs = Math.Min(renewed.DeliveredMs, ((Acquisition)record.Holder!).DeliveredMs);
            Unlock(record);
            switch (type)
            {
                case AcknowledgeType.Accept:
                    _window.Accept(record);
                    break;
                case AcknowledgeType.Release:
                    _window.Retry(record);
                    break;
                case AcknowledgeType.Reject:
                    _window.BeginArchiving(record, DeathReason.Rejected);
                    break;
                case AcknowledgeType.Renew:
                    Lock(record, renewed);
                    break;
                default:
                    _window.Lose(record, LossReason.Compaction);
                    break;
            }
        }
        _window.ReportAccepted();
    }

    private Acquisition NewLock(string memberId, int? lockMs = null) =>
        new(memberId, _rules.LockEndMs(_window.MonotonicMs, lockMs ?? Settings.LockMs)) { DeliveredMs = _window.MonotonicMs };

    private void Lock(OpenRecord record, Acquisition acquisition)
    {
        if (acquisition.HeldCount == 0)
            _locks.Insert(_locks.FindLastIndex(held => held.EndMs <= acquisition.EndMs) + 1, acquisition);
        acquisition.Add(record);
        HeldCount++;
        _window.OnLocked(record);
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
            _window.Retry(record);
        }
    }

    private void Refund(Acquisition acquisition)
    {
        foreach (var record in acquisition.Held)
        {
            Unlock(record);
            record.DeliveryCount--;
            Invariant.Check(record.DeliveryCount >= 0);
            // Without a known member, the record may have been in a backoff instead.
            _window.Offer(record, acquisition.MemberId == StoredLocks.UnknownMember ? Settings.BackoffAfter(record.DeliveryCount) : 0);
        }
    }
}
