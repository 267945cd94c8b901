using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Images;

/// <summary>One partition as the metadata log describes it. Immutable.</summary>
public sealed record PartitionImage
{
    /// <summary>The <see cref="TargetReplicationFactor"/> of a partition whose replica count an operator has chosen.</summary>
    public const short FixedReplicationFactor = -1;

    public required ImmutableArray<NodeId> Replicas { get; init; }

    public required ImmutableArray<NodeId> InSyncReplicas { get; init; }

    public ImmutableArray<NodeId> AddingReplicas { get; init; } = [];

    public ImmutableArray<NodeId> RemovingReplicas { get; init; } = [];

    /// <summary>Replicas outside the ISR that still have every committed record (KIP-966).</summary>
    public ImmutableArray<NodeId> EligibleLeaderReplicas { get; init; } = [];

    public ImmutableArray<NodeId> LastKnownEligibleLeaderReplicas { get; init; } = [];

    /// <summary>The log directory of each replica, in the order of <see cref="Replicas"/> (KIP-858).</summary>
    public ImmutableArray<Uuid> Directories { get; init; } = [];

    public required NodeId Leader { get; init; }

    public required LeaderEpoch LeaderEpoch { get; init; }

    /// <summary>The version of the partition's metadata, incremented by every change.</summary>
    public required int PartitionEpoch { get; init; }

    /// <summary>Whether the leader is still recovering from an unclean election; one of the <see cref="LeaderRecovery"/> values.</summary>
    public sbyte LeaderRecoveryState { get; init; }

    /// <summary>Whether the leader came from an unclean election, and has not checked its log yet.</summary>
    public bool HasUncleanLeader => Leader != NodeId.None && LeaderRecoveryState == LeaderRecovery.Recovering;

    /// <summary>True while a reassignment is in progress (KIP-455).</summary>
    public bool IsMoving => !AddingReplicas.IsEmpty || !RemovingReplicas.IsEmpty;

    /// <summary>The replication factor; during a reassignment, that of its target.</summary>
    public int ReplicationFactor => Replicas.Length - RemovingReplicas.Length;

    /// <summary>The replica count; during a reassignment, that before its start.</summary>
    public int SettledReplicaCount => Replicas.Length - AddingReplicas.Length;

    /// <summary>
    /// The replica count to which the controller grows the partition when brokers join. It is 0 if none was stored, or
    /// <see cref="FixedReplicationFactor"/>.
    /// </summary>
    public short TargetReplicationFactor { get; init; }

    /// <summary>
    /// The offset of the first record; 0 unless the partition continues that of a deleted topic. Empty batches fill the offsets below it.
    /// </summary>
    public long FirstOffset { get; init; }

    /// <summary>Whether the controller is adding replicas to reach <see cref="TargetReplicationFactor"/>.</summary>
    public bool IsGrowing => TargetReplicationFactor > 0 && AddingReplicas.Length > RemovingReplicas.Length;

    /// <summary>
    /// Whether it is unknown, after metadata loss or a crash, which replicas have all records. The replica with the most complete log is
    /// then elected.
    /// </summary>
    public bool IsInDoubt =>
        Leader == NodeId.None
        && LeaderRecoveryState == LeaderRecovery.Recovering
        && InSyncReplicas.IsEmpty
        && EligibleLeaderReplicas.IsEmpty
        && LastKnownEligibleLeaderReplicas.IsEmpty;

    /// <summary>
    /// The replicas that were complete until they crashed, the best first; empty if any replica is still known to be complete. A cluster
    /// without eligible leader replicas retains the last of them in the ISR, and marks the partition as recovering.
    /// </summary>
    public ImmutableArray<NodeId> CrashedReplicas =>
        Leader != NodeId.None || !EligibleLeaderReplicas.IsEmpty ? []
        : InSyncReplicas.IsEmpty ? LastKnownEligibleLeaderReplicas
        : LeaderRecoveryState == LeaderRecovery.Recovering ? InSyncReplicas
        : [];

    internal PartitionImage InDoubt() =>
        this with
        {
            Leader = NodeId.None,
            LeaderRecoveryState = LeaderRecovery.Recovering,
            InSyncReplicas = [],
            EligibleLeaderReplicas = [],
            LastKnownEligibleLeaderReplicas = [],
        };

    /// <summary>The first replica, which leads whenever it is in sync (KIP-183).</summary>
    public NodeId PreferredLeader => Replicas.IsEmpty ? NodeId.None : Replicas[0];

    /// <summary>The directory of a replica, or <see cref="DirectoryIds.Unassigned"/> when it is unknown.</summary>
    public Uuid DirectoryOf(NodeId replica)
    {
        var place = Replicas.IndexOf(replica);
        return place >= 0 && place < Directories.Length ? Directories[place] : DirectoryIds.Unassigned;
    }
}

/// <summary>The values of <see cref="PartitionImage.LeaderRecoveryState"/>.</summary>
internal static class LeaderRecovery
{
    public const sbyte Recovered = 0;

    /// <summary>The leader came from an unclean election and has not checked its log yet.</summary>
    public const sbyte Recovering = 1;
}

/// <summary>Applies partition records to a <see cref="PartitionImage"/>.</summary>
internal static class PartitionChanges
{
    /// <summary>The value of PartitionChangeRecord.leader that keeps the leader.</summary>
    public const int LeaderUnchanged = -2;

    private const sbyte RecoveryStateUnchanged = -1;

    public static PartitionImage Create(PartitionRecord record) =>
        new()
        {
            Replicas = Nodes(record.Replicas),
            InSyncReplicas = Nodes(record.Isr),
            AddingReplicas = Nodes(record.AddingReplicas),
            RemovingReplicas = Nodes(record.RemovingReplicas),
            EligibleLeaderReplicas = Nodes(record.EligibleLeaderReplicas ?? []),
            LastKnownEligibleLeaderReplicas = Nodes(record.LastKnownElr ?? []),
            Directories = [.. record.Directories],
            Leader = new NodeId(record.Leader),
            LeaderEpoch = new LeaderEpoch(record.LeaderEpoch),
            PartitionEpoch = record.PartitionEpoch,
            LeaderRecoveryState = record.LeaderRecoveryState,
            TargetReplicationFactor = record.TargetReplicationFactor,
            FirstOffset = record.FirstOffset,
        };

    /// <summary>
    /// Applies a change record to a partition. A record that specifies a leader increments the leader epoch, even for the same leader.
    /// </summary>
    public static PartitionImage Merge(PartitionImage old, PartitionChangeRecord change) =>
        old with
        {
            Replicas = Nodes(change.Replicas, old.Replicas),
            InSyncReplicas = Nodes(change.Isr, old.InSyncReplicas),
            AddingReplicas = Nodes(change.AddingReplicas, old.AddingReplicas),
            RemovingReplicas = Nodes(change.RemovingReplicas, old.RemovingReplicas),
            EligibleLeaderReplicas = Nodes(change.EligibleLeaderReplicas, old.EligibleLeaderReplicas),
            LastKnownEligibleLeaderReplicas = Nodes(change.LastKnownElr, old.LastKnownEligibleLeaderReplicas),
            Directories = change.Directories is { } directories ? [.. directories] : old.Directories,
            Leader = change.Leader == LeaderUnchanged ? old.Leader : new NodeId(change.Leader),
            LeaderEpoch = change.Leader == LeaderUnchanged ? old.LeaderEpoch : new LeaderEpoch(old.LeaderEpoch.Value + 1),
            PartitionEpoch = old.PartitionEpoch + 1,
            LeaderRecoveryState =
                change.LeaderRecoveryState == RecoveryStateUnchanged ? old.LeaderRecoveryState : change.LeaderRecoveryState,
            TargetReplicationFactor = change.TargetReplicationFactor == 0 ? old.TargetReplicationFactor : change.TargetReplicationFactor,
        };

    private static ImmutableArray<NodeId> Nodes(List<int> ids) => [.. ids.Select(id => new NodeId(id))];

    private static ImmutableArray<NodeId> Nodes(List<int>? ids, ImmutableArray<NodeId> unchanged) => ids is null ? unchanged : Nodes(ids);
}
