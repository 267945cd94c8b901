using LogCluster.Core;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// The consumers of a declared queue as holders in a <see cref="DeliveryWindow"/>. They get records pushed, and keep them for as long as
/// they like. No hold is stored: after a failover each holder claims its records again, and repeats the settlements that were not stored.
/// So every command takes any offset, in any state. Not thread-safe.
/// </summary>
public sealed class ConsumerHolds
{
    private readonly DeliveryWindow _window;
    private readonly QueueRules _rules;

    internal ConsumerHolds(DeliveryWindow window, QueueRules rules) => (_window, _rules, Prepared) = (window, rules, new(window));

    public PreparedSettlements Prepared { get; }

    /// <summary>The number of records that consumers hold.</summary>
    public int UnackedCount { get; private set; }

    /// <summary>Rises with each attempt to deliver, so its driver knows when the queue rests.</summary>
    public long AttemptCount { get; private set; }

    /// <summary>The queue has at least one consumer. Its driver sets this.</summary>
    public bool Exist { get; set; }

    /// <summary>Consumers have had credit ever since the queue was last empty. Its driver sets this.</summary>
    public bool IsWaiting { get; set; }

    /// <summary>
    /// Consumers have room for so many waiting records, but are too busy to take them yet. Those do not count against the length of the
    /// queue. Its driver sets this.
    /// </summary>
    public long ReservedCount { get; set; }

    /// <summary>
    /// Since when a consumer has had room in its prefetch, on the wall clock; <see cref="long.MaxValue"/> if none has. A record that had
    /// not expired by then waits for that consumer. The driver sets this.
    /// </summary>
    public long RoomSinceMs { get; set; } = long.MaxValue;

    /// <summary>
    /// Until then, on the monotonic clock, consumers may claim the records of a former leader. Such a record is neither given up nor given
    /// to another holder before.
    /// </summary>
    public long ClaimsEndMs { get; set; } = long.MinValue;

    /// <summary>Whether a client may have got the record before.</summary>
    public bool IsRedelivery(OpenRecord record) =>
        record.DeliveryCount > 0 || record.WasReturned || (_window.Marks?.IsInherited(record) == true && _rules.FlagsInherited);

    /// <summary>Returns the failed deliveries of a record. A former leader's unclaimed delivery counts as failed.</summary>
    public int FailureCountOf(OpenRecord record) =>
        Math.Max((int)record.DeliveryCount, IsRedelivery(record) && !record.WasReturned ? 1 : 0);

    /// <summary>False if the record must wait until the driver has stored the <see cref="DeliveryMarks"/>.</summary>
    public bool TryReserve(OpenRecord record)
    {
        AttemptCount++;
        return !_rules.WaitsForDeliveryMarks || _window.Marks?.TryReserve(record, _window.MonotonicMs) != false;
    }

    /// <summary>Hands over the next available record, which the caller has reserved.</summary>
    public void Deliver(OpenRecord record, ConsumerHolder holder)
    {
        Invariant.Check(record is { State: RecordState.Available } or { State: RecordState.Blocked, IsSelected: true });
        // The exact marks consider only the held records that are admitted.
        if (_window.IsEarly(record))
            _window.Marks?.OnSeen(record);
        Hold(record, holder);
    }

    /// <summary>Moves a record from its consumer holder to another.</summary>
    public void Transfer(OpenRecord record, ConsumerHolder holder)
    {
        Release(record);
        Hold(record, holder);
    }

    /// <summary>Gives a holder the record that it has from an earlier delivery, unless that is held, dead or done.</summary>
    public void Claim(long offset, ConsumerHolder holder)
    {
        if (_window.Open(offset) is { Holder: null, State: not RecordState.Archiving } record)
            Hold(record, holder);
    }

    /// <summary>
    /// Applies the statuses of a holder. Only the holder of a record puts it back. But any outcome that ends a record counts, even a late
    /// one, since the work is done. A repeated outcome changes nothing. Only its transaction settles a prepared record.
    /// </summary>
    /// <returns>How many records that somebody held were accepted.</returns>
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

    /// <summary>The marks for the next leader: it need flag no record above them.</summary>
    public List<long> ExactMarks() => _window.Marks?.Exact(_window.Admitted) ?? [];

    /// <summary>The queue has delivered nothing for some time, so a crash should flag few records without cause.</summary>
    public void Rest() =>
        _window.Marks?.Retreat(_window.Admitted, Exist && !_window.Settings.IsHeld ? DeliveryMarks.LeadMin : 0, isFinal: false);

    /// <summary>The leader is about to stop. It stores the exact marks, and delivers no record above them.</summary>
    public void Stop() => _window.Marks?.Retreat(_window.Admitted, lead: 0, isFinal: true);

    internal bool MayStillClaim(OpenRecord record) => _window.MonotonicMs < ClaimsEndMs && _window.Marks?.IsInherited(record) == true;

    /// <summary>The caller must give the record another state.</summary>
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
            case Settlement.Requeued:
                // Unless the queue needs it, the count stays at one, or Kafka would archive the record after a rollback.
                if (record.DeliveryCount == 0 || _window.Settings.CountsRequeues)
                    record.DeliveryCount = short.CreateSaturating(record.DeliveryCount + 1);
                _window.Retry(record);
                break;
            case Settlement.Returned:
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
