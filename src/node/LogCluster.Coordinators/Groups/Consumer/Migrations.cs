using System.Collections.Immutable;
using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.Consumer;

/// <summary>
/// Migrates a running group between protocols (KIP-848). A classic group is upgraded when the first consumer protocol member joins, and
/// downgraded after the last one leaves. Members retain their ids, generation and partitions.
/// </summary>
internal static class Migrations
{
    public static MigrationPolicy PolicyOf(NodeConfig config) =>
        Enum.Parse<MigrationPolicy>(config.GroupConsumerMigrationPolicy!, ignoreCase: true);

    /// <summary>Checks whether a classic group can become a consumer group; null if it can.</summary>
    public static Fault? CheckUpgrade(ClassicGroup group, NodeConfig config) =>
        ObstacleOf(group, config) is { } obstacle
            ? new(
                ErrorCode.GroupIdNotFound,
                $"Cannot upgrade classic group {Excerpt.Of(group.Id)}: {obstacle}. Stop its members first, or use group.protocol=classic."
            )
            : null;

    private static string? ObstacleOf(ClassicGroup group, NodeConfig config)
    {
        if (!PolicyOf(config).HasFlag(MigrationPolicy.Upgrade))
            return "group.consumer.migration.policy forbids it";
        if (group.IsRocketMq)
            return "its members are RocketMQ clients";
        if (!group.IsConsumerGroup)
            return "its members are not consumers";
        if (group.Members.Count > config.GroupConsumerMaxSize)
            return "it has more members than group.consumer.max.size";
        foreach (var member in group.Members)
        {
            if (SubscriptionOf(member) is null || ConsumerProtocol.ReadAssignment(member.Assignment) is not { } assignment)
                return "a subscription or an assignment is malformed";
            // The sticky assignor of librdkafka only echoes the member's own data.
            if (assignment.UserData is { IsEmpty: false } && group.Protocol != "cooperative-sticky")
                return "its assignor sends custom user data, which would be lost";
        }
        return null;
    }

    public static void Upgrade(ClassicGroup classic, GroupDecisionBuilder decision)
    {
        var (records, epoch) = (new ConsumerRecords(classic.Id), Math.Max(classic.Generation, ModernGroup.InitialEpoch));
        // A new member owns nothing and may not know its id. It simply joins again.
        var members = classic.Members.Where(member => !member.IsNew).ToList();
        var wasStable = classic.State == ClassicGroupState.Stable;
        var owned = OwnedBy(members, decision.Image);
        decision.Write(GroupRecords.GroupTombstone(classic.Id));
        decision.Write(records.Epoch(epoch, metadataHash: 0));
        foreach (var member in members.Select(member => Upgraded(member, epoch, owned[member])))
        {
            decision.Write(records.Member(member.Id, member));
            decision.Write(records.Target(member.Id, new(member.Owned)));
            decision.Write(records.CurrentAssignment(member.Id, member));
        }
        foreach (var member in classic.Members)
        {
            PendingRequests.ReplyToJoin(member, JoinReplies.Rejected(member.Id, ErrorCode.RebalanceInProgress), decision);
            PendingRequests.ReplyToSync(member, new() { ErrorCode = ErrorCode.RebalanceInProgress }, decision);
        }
        decision.Apply(records.TargetEpoch(epoch, assignedAtMs: 0));
        var group = (ConsumerGroup)decision.Table.Find(classic.Id)!.Group!;
        // With the hash of its topics the group keeps its epoch, so a static member can change its protocol without a rebalance.
        if (wasStable && IsFullyAssigned(group, decision.Image))
            decision.Apply(group.EpochRecord(epoch, decision));
        group.Resume(decision);
    }

    /// <summary>
    /// Returns whether every subscribed partition is assigned. A classic group leader may have missed newly created partitions.
    /// </summary>
    private static bool IsFullyAssigned(ConsumerGroup group, MetadataImage image) =>
        !group.IsHeldIn(image)
        && group.Members.Sum(member => group.WantedBy(member, image).Count())
            == group.Topics.Sum(topic => image.FindTopic(topic)?.Partitions.Count ?? 0);

    /// <summary>
    /// Determines the partitions that each classic member owns. During a rebalance, a cooperative member still reads those that it reported
    /// in its join.
    /// </summary>
    private static ILookup<ClassicMember, TopicIdPartition> OwnedBy(List<ClassicMember> members, MetadataImage image)
    {
        return Claims(member => ConsumerProtocol.ReadAssignment(member.Assignment)!.Partitions())
            .Concat(Claims(member => SubscriptionOf(member)!.Owned()))
            .DistinctBy(claim => claim.Partition)
            .ToLookup(claim => claim.Member, claim => claim.Partition);

        IEnumerable<(ClassicMember Member, TopicIdPartition Partition)> Claims(Func<ClassicMember, IEnumerable<TopicPartition>> of) =>
            members.SelectMany(member => of(member).WithIds(image), (member, partition) => (member, partition));
    }

    private static ConsumerMember Upgraded(ClassicMember member, int epoch, IEnumerable<TopicIdPartition> owned)
    {
        var subscription = SubscriptionOf(member)!;
        return new()
        {
            Id = member.Id,
            InstanceId = member.InstanceId,
            RackId = subscription.RackId,
            Client = new(member.ClientId, member.ClientHost),
            RebalanceTimeoutMs = member.RebalanceTimeoutMs,
            Epoch = epoch,
            PreviousEpoch = epoch,
            Topics = new(subscription.Topics),
            Classic = new(member.SessionTimeoutMs, member.Protocols),
            Assigned = owned.ToImmutableSortedDictionary(partition => partition, _ => epoch),
        };
    }

    private static ConsumerProtocolSubscription? SubscriptionOf(ClassicMember member) =>
        ConsumerProtocol.ReadSubscription(member.Protocols[0].Metadata);

    /// <summary>
    /// Downgrades a group that has only classic members, once all have the same generation. An earlier downgrade would give some
    /// ILLEGAL_GENERATION, and they would lose their partitions without committing.
    /// </summary>
    public static bool TryDowngrade(ConsumerGroup group, GroupDecisionBuilder decision)
    {
        if (Downgrade(group, leaderId: null, decision) is not { } classic)
            return false;
        // One member has to learn that it leads, because the leader watches the topics from now on.
        // Until then the record names none, which tells the next coordinator that partitions may lack a reader.
        Rebalances.Prepare(classic, Rebalances.AfterDowngrade, decision);
        return true;
    }

    /// <summary>
    /// Downgrades a stable group without a rebalance when its last consumer protocol member rejoins as a static classic member. That member
    /// becomes the leader. Returns null if the group cannot be downgraded.
    /// </summary>
    public static ClassicGroup? TryDowngradeInPlace(ConsumerGroup group, string memberId, GroupDecisionBuilder decision) =>
        group.IsReconciled && IsFullyAssigned(group, decision.Image) ? Downgrade(group, memberId, decision) : null;

    private static ClassicGroup? Downgrade(ConsumerGroup group, string? leaderId, GroupDecisionBuilder decision)
    {
        if (group.IsEmpty || !group.HasOnlyClassicMembers || group.Members.Count > decision.Settings.SizeMax)
            return null;
        var generation = group.Members.First().Epoch;
        if (!PolicyOf(decision.Context.Config).HasFlag(MigrationPolicy.Downgrade) || !group.Members.All(IsSettled))
            return null;
        var draft = new ClassicGroup(group.Id) { Generation = generation };
        foreach (var member in group.Members)
            draft.Add(Downgraded(member, decision.Image));
        draft.LeaderId = leaderId;
        draft.Protocol = ProtocolSelection.Select(draft.Members);
        decision.Apply([.. group.Tombstones(), GroupRecords.Group(draft, decision.WallClockMs, member => member.Assignment)]);

        var classic = (ClassicGroup)decision.Table.Find(group.Id)!.Group!;
        classic.Resume(decision);
        return classic;

        bool IsSettled(ConsumerMember member) =>
            member.Epoch == generation && member.Revoking.IsEmpty && group.Activity.Find(member.Id, MemberTimeout.Sync) is null;
    }

    private static ClassicMember Downgraded(ConsumerMember member, MetadataImage image) =>
        new()
        {
            Id = member.Id,
            InstanceId = member.InstanceId,
            ClientId = member.Client.ClientId,
            ClientHost = member.Client.Host,
            SessionTimeoutMs = member.Classic!.TimeoutMs,
            RebalanceTimeoutMs = member.RebalanceTimeoutMs,
            ProtocolType = ConsumerProtocol.Type,
            Protocols = member.Classic.Protocols,
            Assignment = ClassicMembers.AssignmentOf(member, image),
        };
}

/// <summary>The values of <c>group.consumer.migration.policy</c>.</summary>
[Flags]
internal enum MigrationPolicy
{
    Disabled = 0,
    Upgrade = 1,
    Downgrade = 2,
    Bidirectional = Upgrade | Downgrade,
}
