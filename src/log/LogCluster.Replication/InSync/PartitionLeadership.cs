using System.Collections.Immutable;
using LogCluster.Core;

namespace LogCluster.Replication.InSync;

/// <summary>A partition's leader, replicas and ISR, according to the cluster metadata. Immutable; replaced as a whole.</summary>
/// <param name="Leader"><see cref="NodeId.None"/> while the partition has no leader.</param>
/// <param name="PartitionEpoch">Counts every change of the partition in the metadata, including those that keep the leader epoch.</param>
/// <param name="Replicas">All replicas, including those being added or removed (KIP-455).</param>
/// <param name="InSyncReplicas">The ISR that the controller last committed.</param>
public sealed record PartitionLeadership(
    NodeId Leader,
    LeaderEpoch Epoch,
    int PartitionEpoch,
    ImmutableArray<NodeId> Replicas,
    ImmutableArray<NodeId> InSyncReplicas
)
{
    public ImmutableArray<NodeId> AddingReplicas { get; init; } = [];

    public ImmutableArray<NodeId> RemovingReplicas { get; init; } = [];

    /// <summary>
    /// The leader recovery state (KIP-704). It is 1 from an unclean election until the leader reports its recovery to the controller.
    /// </summary>
    public sbyte LeaderRecoveryState { get; init; }

    public bool IsRecovering => LeaderRecoveryState == 1;
}
