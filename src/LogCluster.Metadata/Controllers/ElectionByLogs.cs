using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.StateMachines;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Elects leaders for partitions that are in doubt (<see cref="PartitionImage.IsInDoubt"/>), as the unclean recovery of KIP-966 does. The
/// log with the latest epoch, and among those the longest, has every committed record that is left. Any replica may have that log, so a
/// partition waits for all of them whose brokers are registered.
/// </summary>
internal static class ElectionByLogs
{
    public static MetadataDecision<NoReply> Decide(ControllerState state, IEnumerable<ReplicaLogEnd> ends)
    {
        var (view, records) = (state.View, new List<IMetadataRecord>());
        foreach (var reported in ends.GroupBy(end => new PartitionKey(end.TopicId, end.Partition)))
        {
            var (topic, index) = (view.Image.FindTopic(reported.Key.TopicId), reported.Key.Partition);
            if (topic?.Partitions.GetValueOrDefault(index) is not { IsInDoubt: true } partition
                || records.Count >= PartitionSweep.RecordsMax
                || Choose(view, partition, reported) is not { } leader)
            {
                continue;
            }

            records.Add(new PartitionChangeBuilder(view, topic, index, partition)
            {
                InSyncReplicas = [leader],
                LeaderRecoveryState = LeaderRecovery.Recovered,
            }.Build()!);
        }

        return new(default, records);
    }

    private static NodeId? Choose(ClusterView view, PartitionImage partition, IEnumerable<ReplicaLogEnd> ends)
    {
        // A replica on a new disk has nothing to offer.
        var awaited = partition.Replicas
            .Where(replica => view.Image.Brokers.ContainsKey(replica) && !view.HasLost(replica, partition.DirectoryOf(replica))).ToList();
        var candidates =
            ends.Where(end => awaited.Contains(end.Broker) && view.CanLead(end.Broker, partition.DirectoryOf(end.Broker))).ToList();
        return candidates.Count < awaited.Count
            ? null
            : candidates.MaxBy(end => (end.Epoch.Value, end.Offset, -partition.Replicas.IndexOf(end.Broker)))?.Broker;
    }
}

/// <summary>The log end offset of a replica, and the latest leader epoch in its log.</summary>
public sealed record ReplicaLogEnd(Uuid TopicId, int Partition, NodeId Broker, LeaderEpoch Epoch, long Offset);
