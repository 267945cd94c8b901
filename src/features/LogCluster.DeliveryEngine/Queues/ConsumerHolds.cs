using LogCluster.Core;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Tracks the records that a declared queue's consumers hold in a <see cref="DeliveryWindow"/>. Records are pushed, and holds neither
/// expire nor are stored. After a failover, each holder reclaims its records and repeats its unstored settlements. Every command therefore
/// accepts any offset in any state. Not thread-safe.
/// </summary>
public sealed class ConsumerHolds
{
    private readonly DeliveryWindow _window;
    private readonly QueueRules _rules;

    internal ConsumerHolds(DeliveryWindow window, QueueRules rules) => (_window, _rules, Prepared) = (window, rules, new(window));

    public PreparedSettlements Prepared { get; }

    /// <summary>The number of records that consumers hold.</summary>
    public int UnackedCount { get; private set; }

    /// <summary>The number of delivery attempts, from which the driver detects an idle queue.</summary>
    public long AttemptCount { get; private set; }

    /// <summary>Whether the queue has at least one consumer. The driver sets this flag.</summary>
    public bool Exist { get; set; }

    /// <summary>Whether consumers have had credit ever since the queue was last empty. The driver sets this flag.</summary>
    public bool IsWaiting { get; set; }

    /// <summary>
    /// The number of ready records that fit the prefetch of busy consumers. They do not count against the queue length. The driver sets
    /// this value.
    /// </summary>
    public long ReservedCount { get; set; }

    /// <summary>
    /// The wall-clock time since which a consumer has had free prefetch capacity; <see cref="long.MaxValue"/> if none has. Records
    /// unexpired at that time are reserved for that consumer. The driver sets this value.
    /// </summary>
    public long RoomSinceMs { get; set; } = long.MaxValue;

    /// <summary>
    /// The monotonic deadline for consumers to claim a former leader's deliveries. Until then, those records are neither discarded nor
    /// given to another holder.
    /// </summary>
    public long ClaimsEndMs { get; set; } = long.MinValue;

    /// <summary>Returns whether the record may have been delivered to a client before.</summary>
    public bool IsRedelivery(OpenRecord record) =>
        record.DeliveryCount > 0 || record.WasReturned || (_window.Marks?.IsInherited(record) == true && _rules.FlagsInherited);

    /// <summary>Returns a record's number of failed deliveries. A former leader's unclaimed delivery counts as failed.</summary>
    public int FailureCountOf(OpenRecord record) =>
        Math.Max((int)record.DeliveryCount, record.LossCount > 0 || (IsRedelivery(record) && !record.WasReturned) ? 1 : 0);

    /// <summary>Reserves a record for delivery. Returns false if the driver must first store the <see cref="DeliveryMarks"/>.</summary>
    public bool TryReserve(OpenRecord record)
    {
        AttemptCount++;
        return !_rules.WaitsForDeliveryMarks || _window.Marks?.TryReserve(record, _window.MonotonicMs) != false;
    }

    /// <summary>Assigns an available record to a consumer. The caller must reserve the record first.</summary>
    public void Deliver(OpenRecord record, ConsumerHolder holder)
    {
        Invariant.Check(record is { State: RecordState.Available } or { State: RecordState.Blocked, IsSelected: true });
        // The exact marks consider only the held records that are admitted.
        if (_window.IsEarly(record))
            _window.Marks?.OnSeen(record);
        Hold(record, holder);
    }

    /// <summary>Transfers a held record to another consumer holder.</summary>
    public void Transfer(OpenRecord record, ConsumerHolder holder)
    {
        Release(record);
        Hold(record, holder);
    }

    /// <summary>Restores a holder's claim on a record delivered earlier, unless the record is held, dead or done.</summary>
    public void Claim(long offset, ConsumerHolder holder)
    {
        if (_window.Open(offset) is { Holder: null, State: not RecordState.Archiving } record)
            Hold(record, holder);
    }

    /// <summary>
    /// Applies a holder's settlements. Only the current holder can requeue a record, but a final outcome counts even if late, because the
    /// work is done. A repeated outcome changes nothing. A prepared record can be settled only by its transaction.
    /// </summary>
    /// <returns>The number of held records that were accepted.</returns>
    public int Settle(ConsumerHolder holder, IEnumerable<(long Offset, Settlement Outcome)> outcomes)
    {
        var acceptedCount = 0;
        foreach (var (offset, outcome) in outcomes)
        {
            var goesBack = outcome.IsRequeue() || outcome == Settlement.Unseen;
            if ((goesBack && !holder.Offsets.Contains(offset)) || _window.Open(offset) is not { State: not RecordState.Archiving } record)
                continue;
            if (record.Holder is TransactionHolder && record.Holder != holder)
                continue;
            acceptedCount += outcome == Settlement.Accepted && record.Holder is not null ? 1 : 0;
            IsWaiting &= !goesBack;
            Settle(record, outcome);
        }

        _window.ReportAccepted();
        return acceptedCount;
    }

    /// <summary>
    /// Requeues the records of a lost holder. Only the oldest counts a failed attempt, because the others may have waited in its prefetch.
    /// </summary>
    public int Abandon(ConsumerHolder holder) =>
        Settle(holder, [.. holder.Offsets.Order().Select((offset, index) => (offset, Settlements.OfLoss(isOldest: index == 0)))]);

    /// <summary>Returns the exact delivery marks, above which the next leader need not flag records as redelivered.</summary>
    public List<long> ExactMarks() => _window.Marks?.Exact(_window.Admitted) ?? [];

    /// <summary>Lowers the delivery marks of an idle queue, so that a crash wrongly flags few records as redelivered.</summary>
    public void Rest() =>
        _window.Marks?.Retreat(_window.Admitted, Exist && !_window.Settings.IsHeld ? DeliveryMarks.LeadMin : 0, isFinal: false);

    /// <summary>
    /// Lowers the delivery marks to their exact values before the leader stops. No record above them is delivered afterwards.
    /// </summary>
    public void Stop() => _window.Marks?.Retreat(_window.Admitted, lead: 0, isFinal: true);

    internal bool MayStillClaim(OpenRecord record) => _window.MonotonicMs < ClaimsEndMs && _window.Marks?.IsInherited(record) == true;

    /// <summary>Removes a record from its consumer. The caller must give the record another state.</summary>
    internal void Release(OpenRecord record)
    {
        var wasHeld = ((ConsumerHolder)record.Holder!).Offsets.Remove(record.Offset);
        Invariant.Check(wasHeld && record.State == RecordState.Acquired);
        record.Holder = null;
        UnackedCount--;
    }

    private void Hold(OpenRecord record, ConsumerHolder holder)
    {
        var isNew = holder.Offsets.Add(record.Offset);
        Invariant.Check(isNew && record.Holder is null);
        record.Holder = holder;
        UnackedCount++;
        _window.Move(record, RecordState.Acquired);
    }

    private void Settle(OpenRecord record, Settlement outcome)
    {
        if (record.Holder is not null)
            _window.TakeFromHolder(record);
        // An early record has no known priority, and lies below the inherited marks anyway.
        if (outcome != Settlement.Unseen && !_window.IsEarly(record))
            _window.Marks?.OnSeen(record);
        if (outcome.IsLoss())
            record.LossCount = byte.CreateSaturating(record.LossCount + 1);
        switch (outcome)
        {
            case Settlement.Accepted:
                _window.Accept(record);
                break;
            case Settlement.Undeliverable when _window.HasOutlivedOwnTtl(record):
                _window.BeginArchiving(record, DeathReason.Expired);
                break;
            case Settlement.Rejected or Settlement.Undeliverable:
                _window.BeginArchiving(record, DeathReason.Rejected);
                break;
            case Settlement.Requeued or Settlement.Abandoned:
                // Unless the queue needs it, the count stays at one, or Kafka would archive the record after a rollback.
                if (record.DeliveryCount == 0 || _window.Settings.CountsRequeues)
                    record.DeliveryCount = short.CreateSaturating(record.DeliveryCount + 1);
                _window.Retry(record);
                break;
            case Settlement.Returned or Settlement.Interrupted:
                record.WasReturned = true;
                _window.Offer(record, _window.Settings.RetryDelay?.MsAfter(record.DeliveryCount, hasFailed: false) ?? 0);
                break;
            case Settlement.Unseen:
                _window.Offer(record, afterMs: 0);
                break;
            default:
                _window.Lose(record, LossReason.Compaction);
                break;
        }
    }
}
