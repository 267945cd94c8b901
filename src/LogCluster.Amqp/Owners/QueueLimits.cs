using LogCluster.Amqp.Forwarding;
using LogCluster.Amqp.Publishing;
using LogCluster.Amqp.Runtime;
using LogCluster.Amqp.Stores;
using LogCluster.Amqp.Topologies;
using LogCluster.Core;
using LogCluster.Messaging.Queues;

namespace LogCluster.Amqp.Owners;

/// <summary>
/// Removes the messages that a queue must not deliver: expired ones, those that have returned too often, and the first ones of a queue that
/// is too long. As in RabbitMQ, it looks only at the head of the queue. It remembers when that expires, so an idle queue reads nothing.
/// </summary>
internal sealed class QueueLimits(AmqpQueue queue, IQueueStore store, Forwarder forwarder, AmqpContext node)
{
    /// <summary>A message for a consumer that waits has so long to be written. So a TTL of 0 means now or never.</summary>
    private const int ArrivalMs = 1_000;

    /// <summary>Expiry is by the wall clock, which may step.</summary>
    private const int SleepMsMax = 30_000;

    /// <summary>Most messages in a delay queue are due.</summary>
    private const int DueStrideMin = 32;

    private static int RemovalsPerRound => Knob.Of(128);

    private static int RemovalRoundBytes => Knob.Of(512 << 10);

    private readonly bool _hasPriorities = new QueueArguments(queue.Arguments).PriorityMax > 0;
    private readonly List<StoredMessage> _taken = [];

    /// <summary>On the wall clock.</summary>
    private long _headExpiresAtMs = long.MaxValue;
    private bool _isHeadKnown;
    private long _lookAtMs = long.MinValue;
    private bool _owesLook;

    /// <summary>How many messages the next look takes. It doubles while all are dead.</summary>
    private int _stride = 1;

    public QueueTerms Terms { get; private set; } = queue.Terms;

    /// <summary>The first message will expire, and then go on to another queue.</summary>
    public bool PassesOn => Terms.DeadLetterExchange is not null && (Terms.MessageTtlMs is not null || _headExpiresAtMs != long.MaxValue);

    /// <summary>It has removed messages since the owner last reset this.</summary>
    public bool HasChanges { get; set; }

    /// <summary>When <see cref="Enforce"/> has work without any other cause, on the monotonic clock.</summary>
    public long DueMs =>
        forwarder.IsBusy
            ? long.MaxValue
            : Math.Min(
                _owesLook ? _lookAtMs : long.MaxValue,
                _headExpiresAtMs == long.MaxValue
                    ? long.MaxValue
                    : node.MonotonicMs + Math.Min(_headExpiresAtMs - node.Runtime.WallClockMs, SleepMsMax)
            );

    /// <summary>The head of a busy queue changes all the time. If dead messages go nowhere, no client waits for a look.</summary>
    private int LookIntervalMs =>
        queue.IsDelayQueue ? 0
        : Terms.DeadLetterExchange is null ? 1_000
        : 2;

    public void Follow(QueueTerms? terms)
    {
        if (terms is null || terms == Terms)
            return;
        Terms = terms;
        _lookAtMs = long.MinValue;
        OnHeadChanged();
    }

    public void OnHeadChanged() => _isHeadKnown = false;

    public void OnEmpty() => (_isHeadKnown, _owesLook, _headExpiresAtMs) = (false, false, long.MaxValue);

    /// <summary>Removes a message that is out of the store if it must not be delivered.</summary>
    public bool TryRemove(in StoredMessage stored, bool hasWaitingConsumer = false)
    {
        ForwardReason? reason =
            queue.IsDelayQueue ? (IsEarly(stored) && node.Rules.WaitsForDueTime ? null : ForwardReason.Due)
            : stored.ReturnCount + (node.Rules.AllowsLastReturn ? 0 : 1) > Terms.DeliveryLimit ? ForwardReason.DeliveryLimit
            : ExpiryOf(stored) is { } expiryMs && expiryMs + (hasWaitingConsumer ? ArrivalMs : 0) <= node.Runtime.WallClockMs
                ? ForwardReason.Expired
            : null;
        if (reason is not null)
            Remove(stored.Offset, reason.Value);
        return reason is not null;
    }

    public void Remove(long offset, ForwardReason reason)
    {
        HasChanges = true;
        if (queue.IsDelayQueue || Terms.DeadLetterExchange is not null)
        {
            forwarder.Add(offset, reason);
            return;
        }

        store.Settle(offset, Settlement.Rejected);
        node.Metrics?.Dropped.Add(1);
    }

    /// <summary>Removes some messages. False if there are no more for now.</summary>
    /// <param name="isAsked">A client is about to learn the length of the queue.</param>
    public bool Enforce(bool isAsked) => !forwarder.IsBusy && (Look(isAsked) || DropSurplus());

    private bool Look(bool isAsked)
    {
        var isDue = _headExpiresAtMs != long.MaxValue && _headExpiresAtMs <= node.Runtime.WallClockMs;
        _owesLook = !_isHeadKnown;
        if (!isDue && (_isHeadKnown || (!isAsked && node.MonotonicMs < _lookAtMs)))
            return false;
        store.Take(queue.IsDelayQueue ? Math.Max(_stride, DueStrideMin) : _stride, RemovalRoundBytes, _taken);
        var deadCount = _taken.TakeWhile(stored => TryRemove(stored)).Count();
        var hasHead = deadCount < _taken.Count;
        var goesOn = deadCount > 0 && !hasHead;
        _headExpiresAtMs = (hasHead ? ExpiryOf(_taken[deadCount]) : null) ?? long.MaxValue;
        // With priorities, any new message may become the head.
        _isHeadKnown = hasHead && !_hasPriorities;
        _owesLook = goesOn;
        _stride = goesOn ? Math.Min(2 * _stride, RemovalsPerRound) : 1;
        _lookAtMs = node.MonotonicMs + (goesOn ? 0 : LookIntervalMs);
        ReturnFrom(deadCount);
        return goesOn;
    }

    private bool DropSurplus()
    {
        if (Terms.Overflow != Overflow.DropHead || store.Measure() is not { } ready)
            return false;
        var (count, bytes) = Terms.RoomAt(ready);
        count -= node.Rules.DropsOnlySurplus ? 0 : 1;
        if (count >= 0 && bytes >= 0)
            return false;
        var estimate = Math.Max(-count, bytes < 0 ? 1 + (ready.Count * (-bytes / (double)ready.Bytes)) : 0);
        store.Take((int)Math.Min(estimate, RemovalsPerRound), RemovalRoundBytes, _taken);
        var dropped = 0;
        for (; dropped < _taken.Count && (count < 0 || bytes < 0); dropped++)
        {
            (count, bytes) = (count + 1, bytes + _taken[dropped].Message.Body.Length);
            Remove(_taken[dropped].Offset, ForwardReason.Overflow);
            OnHeadChanged();
        }

        ReturnFrom(dropped);
        return dropped > 0;
    }

    private void ReturnFrom(int index)
    {
        foreach (var stored in _taken.Skip(index))
            store.Settle(stored.Offset, Settlement.Unseen);
        _taken.Clear();
    }

    /// <summary>A time that is further ahead comes from a wrong clock, and must not hold up the queue.</summary>
    private bool IsEarly(in StoredMessage stored) => stored.PublishedMs - node.Runtime.WallClockMs is > 0 and <= DelayedExchanges.LeadMsMax;

    /// <summary>A record of a Kafka producer may have no timestamp, or one that would overflow.</summary>
    private long? ExpiryOf(in StoredMessage stored)
    {
        if (queue.IsDelayQueue)
            return stored.PublishedMs;
        var ownTtlMs = node.Rules.AppliesMessageTtl ? stored.Message.Properties.TtlMs : null;
        var ttlMs = Math.Min(ownTtlMs ?? long.MaxValue, Terms.MessageTtlMs ?? long.MaxValue);
        ttlMs /= node.Rules.WaitsForExpiry ? 1 : 2;
        return ttlMs > QueueArguments.DurationMsMax || stored.PublishedMs is < 0 or > long.MaxValue / 2 ? null : stored.PublishedMs + ttlMs;
    }
}
