using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.Classic;

/// <summary>
/// Holds a classic group of consumers: it rebalances, and the coordinator replaces the leader's assignment by an empty one.
/// </summary>
internal static class Holds
{
    private static readonly byte[] NoPartitions = ConsumerProtocol.WriteAssignment([]);

    /// <summary>Kafka Streams needs its own data, too: version 1, no active task, and no standby task.</summary>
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

    /// <summary>The leader's request, with the assignment that counts.</summary>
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

    /// <summary>A cooperative member commits and joins again after it has got the empty assignment (KIP-429).</summary>
    public static bool HasRevokedAll(ClassicGroup group, long monotonicMs) =>
        group.State == ClassicGroupState.Stable
        && IsEmptied(group)
        && (
            monotonicMs - group.SyncedAtMs > group.RebalanceTimeoutMs
            || group.Members.All(member => ConsumerProtocol.ReadSubscription(member.MetadataOf(group.Protocol))?.Owned().Any() != true)
        );

    /// <summary>A new coordinator has only the assignments to go by. At worst that costs an idle group one rebalance.</summary>
    private static bool IsEmptied(ClassicGroup group) =>
        group.IsEmptied ?? group.Members.All(member => member.Assignment.Span.SequenceEqual(NothingFor(group).Span));

    private static ReadOnlyMemory<byte> NothingFor(ClassicGroup group) => group.Protocol == "stream" ? NoTasks : NoPartitions;
}
