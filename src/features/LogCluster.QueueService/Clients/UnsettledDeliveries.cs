using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Clients;

/// <summary>The deliveries of a channel that its client has not acknowledged or rejected, by their tags.</summary>
internal sealed class UnsettledDeliveries
{
    private readonly LinkedList<UnsettledDelivery> _inOrder = [];
    private readonly Dictionary<ulong, LinkedListNode<UnsettledDelivery>> _byTag = [];

    /// <summary>The number of unacknowledged deliveries, excluding basic.get, which does not count towards the prefetch.</summary>
    public int PushedCount { get; private set; }

    /// <summary>The earliest monotonic time at which a delivery can time out.</summary>
    public long TimeoutCheckAtMs { get; private set; } = long.MaxValue;

    public IEnumerable<UnsettledDelivery> All => _inOrder;

    public IEnumerable<UnsettledDelivery> Of(LeaderSession leaderSession) =>
        _inOrder.Where(delivery => delivery.LeaderSession == leaderSession);

    public bool Contains(UnsettledDelivery delivery) => _byTag.ContainsKey(delivery.Tag);

    public void Add(UnsettledDelivery delivery)
    {
        _byTag.Add(delivery.Tag, _inOrder.AddLast(delivery));
        PushedCount += delivery.Consumer is null ? 0 : 1;
        TimeoutCheckAtMs = Math.Min(TimeoutCheckAtMs, delivery.TimeoutAtMs);
    }

    /// <summary>Throws <see cref="AmqpException"/> once if the client has held a message beyond its consumer timeout.</summary>
    public void CheckTimeouts(long monotonicMs)
    {
        if (monotonicMs < TimeoutCheckAtMs)
            return;
        TimeoutCheckAtMs = long.MaxValue;
        var first = _inOrder.MinBy(delivery => delivery.TimeoutAtMs);
        if (first?.TimeoutAtMs <= monotonicMs)
            throw AmqpException.Precondition($"delivery acknowledgement timed out for a message of {first.LeaderSession.Queue}");
        TimeoutCheckAtMs = first?.TimeoutAtMs ?? long.MaxValue;
    }

    /// <summary>
    /// Records that the consumer is lost, so that only its oldest delivery from each queue fails (docs/internals/queues.md#amqp-10).
    /// </summary>
    public void MarkLost()
    {
        HashSet<Uuid> charged = [];
        foreach (var delivery in _inOrder)
            delivery.Failure = Settlements.OfLoss(isOldest: charged.Add(delivery.LeaderSession.Queue.Id));
    }

    public void Remove(UnsettledDelivery delivery)
    {
        _byTag.Remove(delivery.Tag, out var link);
        _inOrder.Remove(link!);
        PushedCount -= delivery.Consumer is null ? 0 : 1;
    }

    /// <summary>
    /// Returns the deliveries that an ack, nack or reject refers to. With <paramref name="multiple"/>, tag 0 selects all deliveries.
    /// </summary>
    public List<UnsettledDelivery> Select(ulong tag, bool multiple)
    {
        var named = _byTag.GetValueOrDefault(tag)?.Value;
        if (named is not { Pending: null } && !(multiple && tag == 0))
            throw AmqpException.Precondition($"unknown delivery tag {tag}");
        return multiple ? UpTo(named?.Tag ?? ulong.MaxValue) : [named!];
    }

    private List<UnsettledDelivery> UpTo(ulong tag) =>
        [.. _inOrder.TakeWhile(delivery => delivery.Tag <= tag).Where(delivery => delivery.Pending is null)];
}

/// <summary>A delivery that the client has not acknowledged or rejected yet.</summary>
/// <param name="Consumer">Null for basic.get.</param>
internal sealed record UnsettledDelivery(ulong Tag, LeaderSession LeaderSession, ChannelConsumer? Consumer, long Offset, int LeaderEpoch)
{
    /// <summary>The settlement to apply if the open transaction commits.</summary>
    public Settlement? Pending { get; set; }

    /// <summary>The settlement to apply if the delivery fails.</summary>
    public Settlement Failure { get; set; } = Settlement.Requeued;

    /// <summary>Whether an earlier delivery of the message has failed.</summary>
    public bool HasFailedBefore { get; init; }

    /// <summary>Whether the message is or was a dead letter, and has an absolute expiry time.</summary>
    public bool HasIgnoredExpiry { get; init; }

    /// <summary>The time of the delivery, on the monotonic clock.</summary>
    public long DeliveredAtMs { get; set; }

    /// <summary>The acknowledgement deadline, on the monotonic clock.</summary>
    public long TimeoutAtMs { get; set; }
}
