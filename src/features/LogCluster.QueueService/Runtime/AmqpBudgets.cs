using LogCluster.Core.Buffers;
using LogCluster.Node.Runtime;

namespace LogCluster.QueueService.Runtime;

/// <summary>Adds the memory pools of the queue service to a node, and exposes the pools that the service shares. Thread-safe.</summary>
public sealed class AmqpBudgets(NodeBudgets node, MemoryBudget queues)
{
    private const long InboundBytesMax = 256L << 20;

    /// <summary>The maximum size of an AMQP message, including its properties.</summary>
    private const long MessageBytesMax = 17L << 20;

    /// <summary>The pool for published AMQP messages until their queues store them. When it is exhausted, publishers are blocked.</summary>
    public MemoryBudget AmqpPublishes { get; } = node.Add(OfMessages("AMQP publishes", Math.Min(InboundBytesMax, node.HeapBytes / 16)));

    /// <summary>
    /// The pool for AMQP 1.0 transfers until they are published. When it is exhausted, the node stops reading from sending connections.
    /// </summary>
    public MemoryBudget AmqpTransfers { get; } = node.Add(OfMessages("AMQP 1.0 transfers", Math.Min(InboundBytesMax, node.HeapBytes / 16)));

    /// <summary>The pool for batches of AMQP messages sent to durable queues. When it is exhausted, the queues take turns.</summary>
    public MemoryBudget AmqpBatches { get; } =
        node.Add(new("AMQP batches", node.HeapBytes / 16) { Spare = new("small AMQP batches", node.HeapBytes / 64) });

    /// <summary>
    /// The pool for messages being delivered to AMQP clients. When it is exhausted, messages wait in their queues. Small frames also count
    /// toward the response pool, so this pool is half its size, which leaves the rest to Kafka clients.
    /// </summary>
    public MemoryBudget AmqpDeliveries { get; } = node.Add(OfMessages("AMQP deliveries", node.ClientResponses.LimitBytes / 2));

    /// <summary>The pool for messages in temporary queues and open transactions. When it runs low, they reject messages.</summary>
    public MemoryBudget AmqpTemporary { get; } = node.Add(new("AMQP temporary queues", node.HeapBytes / 8));

    /// <summary>
    /// The pool for exchanges, queues, bindings, channels and consumers. When it is exhausted, clients cannot create more.
    /// </summary>
    public MemoryBudget AmqpObjects { get; } = node.Add(new("AMQP objects", node.HeapBytes / 6), hasPriority: true);

    /// <summary>The pool for loaded queues, which share groups use too.</summary>
    public MemoryBudget Queues => queues;

    /// <inheritdoc cref="NodeBudgets.Bodies"/>
    public BodyPool Bodies => node.Bodies;

    /// <summary>
    /// Creates a message pool with an overdraft. Slow clients hold this memory for a long time, and must not block another user's largest
    /// message.
    /// </summary>
    private static MemoryBudget OfMessages(string name, long limitBytes) =>
        new(name, limitBytes) { OverdraftBytes = Math.Clamp(MessageBytesMax - (limitBytes / 8), 0, limitBytes / 2) };
}
