using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Controllers;

/// <summary>Checks the replicas that a client assigns to a partition, and creates the record of a new partition.</summary>
internal static class ReplicaAssignment
{
    /// <summary>
    /// Checks the replicas that a client names for a partition. Null when the assignment is valid. <paramref name="replicaCount"/> is the
    /// replication factor that the other partitions have.
    /// </summary>
    public static Fault? FaultOf(MetadataImage image, IReadOnlyList<int> replicas, int? replicaCount = null)
    {
        if (replicas.Count == 0)
            return Reject("The manual partition assignment includes an empty replica list.");
        int? previous = null;
        foreach (var replica in replicas.Order())
        {
            if (!image.Brokers.ContainsKey(new NodeId(replica)))
                return Reject($"The manual partition assignment includes broker {replica}, but no such broker is registered.");
            if (replica == previous)
                return Reject($"The manual partition assignment includes the broker {replica} more than once.");
            previous = replica;
        }

        return replicaCount is { } count && count != replicas.Count
            ? Reject(
                $"The manual partition assignment includes a partition with {replicas.Count} replica(s), "
                    + $"but this is not consistent with previous partitions, which have {count} replica(s)."
            )
            : null;
    }

    /// <summary>
    /// Builds the record for a new partition, with all active replicas in the ISR and the first as leader. Returns null if no replica is
    /// active.
    /// </summary>
    public static PartitionRecord? TryCreateRecord(ClusterView view, Uuid topicId, int partition, IReadOnlyList<NodeId> replicas)
    {
        var inSync = replicas.Where(view.IsActive).ToList();
        return inSync.Count == 0
            ? null
            : new PartitionRecord
            {
                PartitionId = partition,
                TopicId = topicId,
                Replicas = [.. replicas.Select(replica => replica.Value)],
                Isr = [.. inSync.Select(replica => replica.Value)],
                Leader = inSync[0].Value,
                LeaderEpoch = 0,
                PartitionEpoch = 0,
                Directories = [.. replicas.Select(view.DefaultDirectoryOf)],
            };
    }

    public static Fault NoActiveReplica(int partition) =>
        new(
            ErrorCode.InvalidReplicaAssignment,
            $"All brokers specified in the manual partition assignment for partition {partition} are fenced or in controlled shutdown."
        );

    private static Fault Reject(string message) => new(ErrorCode.InvalidReplicaAssignment, message);
}
