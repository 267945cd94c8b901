using LogCluster.Coordinators.ShareStates;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.Storage;

namespace LogCluster.QueueService.Transactions;

/// <summary>Lets the writes of one commit step share a journal flush, if this node performs them (decision 0037).</summary>
internal static class CommitFlushes
{
    /// <summary>The largest step that is announced. The writes of a larger step do not all start before the first flush.</summary>
    private const int PartitionsMax = 32;

    /// <summary>Announces the writes of the prepare or complete step. Call it immediately before the step.</summary>
    /// <param name="partitions">The target partitions and participants of the transaction.</param>
    public static void Announce(IEnumerable<TopicPartition> partitions, TopologyCache topology, AmqpContext node)
    {
        if (partitions.Count() > PartitionsMax)
            return;
        var written = partitions.Select(name => QueueParticipants.QueueOf(name) is { } id ? StateShardOf(id, name.Partition) : name);
        JournalLink.AnnounceAppends(written.OfType<TopicPartition>().Select(FindLedLog).OfType<PartitionLog>());

        // A temporary queue stores no state, and the state write of a remote queue leader would arrive too late.
        TopicPartition? StateShardOf(Uuid queueId, int partition)
        {
            if (topology.FindQueue(queueId) is not { IsInMemory: false } queue || queue.LeaderOf(partition, node) != node.Self)
                return null;
            var key = new ShareKey(queue.Record.Resource, new(queue.Record.TopicId, partition));
            return node.Image.FindTopic(SystemTopic.ShareState.Name) is { } states
                ? new(states.Name, KeyPartitioner.PartitionOf($"{key}", states.Partitions.Count))
                : null;
        }

        PartitionLog? FindLedLog(TopicPartition name) =>
            node.LeaderOf(node.Image.FindTopic(name.Topic), name.Partition) == node.Self
                ? node.Partitions.Find(name.Topic, name.Partition)?.Log
                : null;
    }
}
