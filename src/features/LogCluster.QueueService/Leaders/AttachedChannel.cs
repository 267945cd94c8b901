using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;

namespace LogCluster.QueueService.Leaders;

/// <summary>The leader-side state of a channel on any node.</summary>
internal sealed class AttachedChannel(Uuid id, NodeId node) : ConsumerHolder
{
    public Uuid Id => id;

    public NodeId Node => node;

    public int Epoch { get; set; }

    /// <summary>Whether the channel is an AMQP 1.0 link, to which <see cref="SuspectIsolation"/> applies.</summary>
    public bool IsLink { get; set; }

    /// <summary>Whether the channel gets no messages, because it is processing a suspect.</summary>
    public bool IsPaused { get; set; }

    /// <summary>Whether the channel's last basic.get had the no-ack flag.</summary>
    public bool GetsWithoutAck { get; set; }

    /// <summary>The serial number up to which all of the channel's updates have been applied.</summary>
    public long Serial { get; set; }

    public Dictionary<int, QueueConsumer> Consumers { get; } = [];

    /// <summary>The report that is being filled, and the size of its messages.</summary>
    public (QueueReport? Report, int Bytes) Open { get; set; }

    /// <summary>
    /// Returns whether to apply a settlement. A duplicate requeue is skipped, because its message may already be in flight again.
    /// </summary>
    public bool IsNew(QueueUpdate.SettledMessage settled) => settled.FirstSerial == 0 || settled.FirstSerial > Serial;

    public static bool IsConsuming(Holder? holder) => holder is AttachedChannel { Consumers.Count: > 0 };
}

/// <summary>The leader-side state of a consumer. Credit and deliveries count from the start of its channel's epoch.</summary>
internal sealed class QueueConsumer(QueueUpdate.ConsumerState state, AttachedChannel channel)
{
    /// <summary>The consumer's state, as reported by its channel in the current epoch.</summary>
    public QueueUpdate.ConsumerState State { get; set; } = state;

    /// <summary>The cursor that finds this consumer's messages; null if the consumer reads from the head of the queue.</summary>
    public QueueSearch? Search { get; set; }

    /// <summary>The sequence number of this consumer's last delivery, which determines its round-robin position.</summary>
    public long LastTurn { get; set; }

    /// <summary>Orders consumers with and without cursors: the lowest rank is served first.</summary>
    public (long, long) Rank => (~Priority, LastTurn);

    public int Id => State.Id;

    public AttachedChannel Channel => channel;

    public bool IsExclusive => State.IsExclusive;

    public long Priority => State.Priority;

    public (long Count, long Bytes) Limit { get; set; }

    public (long Count, long Bytes) Sent { get; set; }

    /// <summary>The delivery count that the prefetch allows, even while the consumer has no byte credit.</summary>
    public long ReservedMax { get; set; }

    public PrefetchSlots Room { get; } = new();

    /// <summary>The expired messages that wait for this consumer's credit; null if there are none.</summary>
    public ReservedMessages? Reserved { get; set; }

    /// <summary>The number of prefetch slots without a sent or reserved message. It may be negative.</summary>
    public long FreeSlotCount => Search is not null ? 0 : ReservedMax - Sent.Count - (Reserved?.Count ?? 0);

    public bool HasCredit => Sent.Count < Limit.Count && Sent.Bytes < Limit.Bytes && !channel.IsPaused;

    /// <summary>The consumer's node in the round-robin list.</summary>
    public LinkedListNode<QueueConsumer> Turn => field ??= new(this);
}

/// <summary>
/// The consumer lifecycle states. A new leader registers consumers in this order, so a failover preserves their precedence. The numeric
/// values are part of the wire format.
/// </summary>
internal enum ConsumerStatus : sbyte
{
    /// <summary>The consumer has received messages.</summary>
    Active,

    /// <summary>A leader has accepted the consumer.</summary>
    Accepted,
    New,
}
