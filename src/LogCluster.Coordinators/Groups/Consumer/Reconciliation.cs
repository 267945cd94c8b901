using System.Collections.Immutable;
using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Metadata.Images;

namespace LogCluster.Coordinators.Groups.Consumer;

/// <summary>
/// Moves one member towards its target assignment (KIP-848). The member first revokes the partitions that it loses, in its old epoch. Then it gets the epoch of the target, and each new partition as soon as its owner has revoked it.
/// </summary>
internal static class Reconciliation
{
    /// <summary>Returns the same object if the member cannot move now.</summary>
    /// <param name="reported">The partitions that the member says it owns; null if it does not say.</param>
    public static ConsumerMember Next(ConsumerGroup group, ConsumerMember member, ValueSet<TopicIdPartition>? reported, GroupDecisionBuilder decision)
    {
        var rules = decision.Settings.MemberRules;
        if (!HasRevoked(member.Revoking))
            return member;
        var target = TargetOf(group, member, decision.Image);
        var lost = member.Assigned.RemoveRange(target);
        var kept = member.Assigned.RemoveRange(lost.Keys);
        if (!HasRevoked(lost))
            return member with { State = MemberState.Unrevoked, PreviousEpoch = member.Epoch, Assigned = kept, Revoking = lost };

        var missing = target.FindAll(partition => !kept.ContainsKey(partition));
        var free = missing.FindAll(partition => rules.MayAssign(group.HasOwner(partition) && !member.Revoking.ContainsKey(partition)));
        var state = free.Count == missing.Count ? MemberState.Stable : MemberState.Unreleased;
        if (state == member.State && member.Epoch == group.AssignmentEpoch && free.Count == 0 && lost.IsEmpty)
            return member;
        return member with
        {
            State = state, Epoch = group.AssignmentEpoch, PreviousEpoch = member.Epoch,
            Assigned = kept.AddRange(free.Select(partition => KeyValuePair.Create(partition, group.AssignmentEpoch))), Revoking = ConsumerMember.NoPartitions,
        };

        bool HasRevoked(ImmutableSortedDictionary<TopicIdPartition, int> partitions) => partitions.IsEmpty || rules.HasRevoked(reported?.Any(partitions.ContainsKey));
    }

    /// <summary>The target assignment may be older than the subscription.</summary>
    private static List<TopicIdPartition> TargetOf(ConsumerGroup group, ConsumerMember member, MetadataImage image)
    {
        var matches = group.MatchesOf(member.Regex) ?? ValueSet<string>.Empty;
        return [.. group.TargetOf(member.Id)?.Where(IsSubscribed) ?? []];

        bool IsSubscribed(TopicIdPartition partition) => image.TopicNamesById.TryGetValue(partition.TopicId, out var topic) && (member.Topics.Contains(topic) || matches.Contains(topic));
    }
}
