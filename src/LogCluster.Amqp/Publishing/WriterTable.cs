using System.Collections.Concurrent;
using LogCluster.Amqp.Links;
using LogCluster.Amqp.Runtime;
using LogCluster.Amqp.Topologies;
using LogCluster.Core;

namespace LogCluster.Amqp.Publishing;

/// <summary>The writers of this node, one for each partition of a queue that has got a message here. Thread-safe.</summary>
internal sealed class WriterTable(TopologyCopy topology, NodeLinks links, AmqpContext node)
{
    private readonly ConcurrentDictionary<Uuid, Dictionary<int, QueueWriter>> _byQueue = new();

    /// <summary>In an existing topic the routing key chooses the partition, as the key of a Kafka producer does.</summary>
    public void Write(AmqpQueue queue, Publication publication)
    {
        var partition =
            queue.IsInMemory || queue.Record.OwnsTopic
                ? 0
                : Core.Partitioner.ForKey(publication.Message.RoutingKey, queue.PartitionCount(node.Image));
        var writers = _byQueue.GetOrAdd(queue.Id, static _ => []);
        lock (writers)
        {
            if (!writers.TryGetValue(partition, out var writer))
            {
                writers[partition] = writer = queue.IsInMemory
                    ? new MemoryWriter(queue, topology, links, node)
                    : new TopicWriter(queue, partition, topology, node);
                // It may have been deleted since the message was routed.
                if (topology.FindQueue(queue.Id) is null)
                    Forget(queue.Id);
            }

            writer.Add(publication);
        }
    }

    public void Forget(Uuid queue) => _byQueue.TryRemove(queue, out _);
}
