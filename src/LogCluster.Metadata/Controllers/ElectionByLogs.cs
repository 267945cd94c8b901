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
        // A replica on a new disk reports an empty log. One whose directory is offline reports nothing, and may have the best log.
        var awaited = partition.Replicas.Where(view.Image.Brokers.ContainsKey).ToList();
        var candidates = ends.Where(end => awaited.Contains(end.Broker) && view.IsActive(end.Broker)).ToList();
        if (candidates.Count < awaited.Count)
            return null;
        // A log whose records were all deleted has no epoch. Only committed records are deleted, so every shorter log is behind it.
        var offsetMin = candidates.Where(end => end.Epoch == LeaderEpoch.None).Select(end => end.Offset).DefaultIfEmpty().Max();
        return candidates.Where(end => end.Offset >= offsetMin)
            .MaxBy(end => (end.Epoch.Value, end.Offset, -partition.Replicas.IndexOf(end.Broker)))?.Broker;
    }
}

/// <summary>The log end offset of a replica, and the latest leader epoch in its log.</summary>
public sealed record ReplicaLogEnd(Uuid TopicId, int Partition, NodeId Broker, LeaderEpoch Epoch, long Offset);
