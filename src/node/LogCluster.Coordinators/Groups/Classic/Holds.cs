using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.Classic;

/// <summary>
/// Pauses and resumes classic consumer groups. A pause triggers a rebalance, in which the coordinator replaces the leader's assignment with
/// an empty one.
/// </summary>
internal static class Holds
{
    private static readonly byte[] NoPartitions = ConsumerProtocol.WriteAssignment([]);

    /// <summary>
    /// The empty assignment for Kafka Streams, which requires user data: version 1, no active tasks and no standby tasks.
    /// </summary>
    private static readonly byte[] NoTasks = ConsumerProtocol.WriteAssignment([], new byte[] { 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0 });

    /// <summary>Starts a rebalance if a pause has begun or ended since the last one.</summary>
    public static void Follow(ClassicGroup group, GroupDecisionBuilder decision)
    {
        if (group is not { State: ClassicGroupState.Stable, IsConsumerGroup: true })
            return;
        var isHeld = group.IsHeldIn(decision.Image);
        if (isHeld != IsEmptied(group))
            Rebalances.Prepare(group, new(RebalanceCause.HoldChanged, isHeld ? "it is paused" : "it was resumed"), decision);
    }

    /// <summary>Returns the leader's SyncGroup request, with empty assignments substituted if the group is paused.</summary>
    public static SyncCommand Apply(ClassicGroup group, SyncCommand sync, GroupDecisionBuilder decision)
    {
        group.IsEmptied = group.IsConsumerGroup && group.IsHeldIn(decision.Image);
        return IsEmptied(group)
            ? sync with
            {
                Assignments = group.Members.ToDictionary(member => member.Id, _ => NothingFor(group), StringComparer.Ordinal),
            }
            : sync;
    }

    /// <summary>
    /// Returns whether all members have revoked their partitions. A cooperative member commits and rejoins after receiving the empty
    /// assignment (KIP-429), so this allows it up to the rebalance timeout.
    /// </summary>
    public static bool HasRevokedAll(ClassicGroup group, long monotonicMs) =>
        group.State == ClassicGroupState.Stable
        && IsEmptied(group)
        && (
            monotonicMs - group.SyncedAtMs > group.RebalanceTimeoutMs
            || group.Members.All(member => ConsumerProtocol.ReadSubscription(member.MetadataOf(group.Protocol))?.Owned().Any() != true)
        );

    /// <summary>
    /// Returns whether a pause emptied the current assignment. A new coordinator infers this from the assignments, which at worst costs an
    /// idle group one rebalance.
    /// </summary>
    private static bool IsEmptied(ClassicGroup group) =>
        group.IsEmptied ?? group.Members.All(member => member.Assignment.Span.SequenceEqual(NothingFor(group).Span));

    private static ReadOnlyMemory<byte> NothingFor(ClassicGroup group) => group.Protocol == "stream" ? NoTasks : NoPartitions;
}
