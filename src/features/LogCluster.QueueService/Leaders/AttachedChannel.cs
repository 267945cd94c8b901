using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;

namespace LogCluster.QueueService.Leaders;

/// <summary>A channel of any node, as the leader of a queue knows it.</summary>
internal sealed class AttachedChannel(Uuid id, NodeId node) : ConsumerHolder
{
    public Uuid Id => id;

    public NodeId Node => node;

    public int Epoch { get; set; }

    /// <summary>All its updates up to this serial number are applied.</summary>
    public long Serial { get; set; }

    public Dictionary<int, QueueConsumer> Consumers { get; } = [];

    /// <summary>The report that is being filled, and the size of its messages.</summary>
    public (QueueReport? Report, int Bytes) Open { get; set; }

    /// <summary>False for a requeue that was applied before. Its message may be on the way to the channel again.</summary>
    public bool IsNew(QueueUpdate.SettledMessage settled) => settled.FirstSerial == 0 || settled.FirstSerial > Serial;
}

/// <summary>A consumer, as the leader of a queue knows it. Credit and deliveries count from the start of its channel's epoch.</summary>
internal sealed class QueueConsumer(int id, AttachedChannel channel, bool isExclusive, long priority)
{
    public int Id => id;

    public AttachedChannel Channel => channel;

    public bool IsExclusive => isExclusive;

    public long Priority => priority;

    public (long Count, long Bytes) Limit { get; set; }

    public (long Count, long Bytes) Sent { get; set; }

    /// <summary>The count up to which its prefetch has room, also while it takes no more bytes.</summary>
    public long ReservedMax { get; set; }

    public PrefetchRoom Room { get; } = new();

    public bool HasCredit => Sent.Count < Limit.Count && Sent.Bytes < Limit.Bytes;

    /// <summary>Its place among those that take turns.</summary>
    public LinkedListNode<QueueConsumer> Turn => field ??= new(this);
}

/// <summary>A new leader takes the consumers in this order, so that a fail-over takes no right from any. The numbers travel.</summary>
internal enum ConsumerStatus : sbyte
{
    /// <summary>It has got messages.</summary>
    Active,

    /// <summary>A leader has accepted it.</summary>
    Accepted,
    New,
}
