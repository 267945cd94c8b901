using System.Collections.Concurrent;
using LogCluster.Core;
using LogCluster.Node.Links;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Publishing;

/// <summary>Manages this node's queue writers, one per queue partition to which this node has published. Thread-safe.</summary>
internal sealed class WriterTable(TopologyCache topology, NodeLinks links, AmqpContext node)
{
    private readonly ConcurrentDictionary<Uuid, Dictionary<int, QueueWriter>> _byQueue = new();

    public QueueCapacityCheck Rooms { get; } = new(topology, links, node);

    private LengthGuard Guard => field ??= new(this, topology, node);

    /// <summary>Writes a message that was forwarded from another queue.</summary>
    /// <param name="onDone">Called when each queue has accepted or rejected it, on any thread.</param>
    public Publication Forward(AmqpMessage message, List<AmqpQueue> queues, Action onDone, bool isFromOutbox = false)
    {
        node.Budgets.AmqpPublishes.Charge(message.MemoryBytes);
        var publication = new Publication(message, (node.Budgets.AmqpPublishes, message.MemoryBytes), onDone)
        {
            IsFromOutbox = isFromOutbox,
        };
        queues.ForEach(queue => Write(queue, publication));
        publication.EndPart(isTaken: true);
        return publication;
    }

    public void Write(AmqpQueue queue, Publication publication)
    {
        var partition = queue.PartitionOf(publication.Message, node.Image);
        var writers = _byQueue.GetOrAdd(queue.Id, static _ => []);
        lock (writers)
        {
            if (!writers.TryGetValue(partition, out var writer))
            {
                writers[partition] = writer = queue.IsInMemory
                    ? new MemoryWriter(queue, Guard, topology, links, node)
                    : new TopicWriter(queue, partition, Guard, topology, node)
                    {
                        Backpressure = queue.IsDelayQueue ? new(links, node) : null,
                    };
                // It may have been deleted since the message was routed.
                if (topology.FindQueue(queue.Id) is null)
                    Forget(queue.Id);
            }

            writer.Add(publication);
        }
    }

    public void Forget(Uuid queue) => _byQueue.TryRemove(queue, out _);
}
