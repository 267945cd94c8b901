using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.Consumer;

/// <summary>Decides ConsumerGroupHeartbeat (KIP-848), with which a member joins, subscribes, reconciles and leaves.</summary>
internal static class ConsumerHeartbeats
{
    public static ConsumerGroupHeartbeatResponse Decide(Group? found, ConsumerHeartbeat heartbeat, GroupDecisionBuilder decision)
    {
        var request = heartbeat.Request;
        var fault = request.MemberEpoch == ModernMember.JoinEpoch ? Admit(found, request, decision) : Check(found, heartbeat, decision);
        if (fault is not null)
            return Rejected(fault);
        var group = (ConsumerGroup)decision.Table.Find(request.GroupId)!.Group!;
        if (request.MemberEpoch < 0)
        {
            group.Leave(request.MemberId, request.MemberEpoch, decision);
            return new() { MemberId = request.MemberId, MemberEpoch = request.MemberEpoch };
        }

        var before = group.Find(request.MemberId) ?? new ConsumerMember { Id = request.MemberId };
        var member = heartbeat.Update(before);
        if (group.Resolver.FaultOf(member.Regex) is { } unresolvable)
            return Rejected(unresolvable);
        Subscribe(group, before, member, decision);
        group.Resolver.Refresh(group, member.Regex, heartbeat.MayDescribe, decision);
        if (!before.IsRetriedHeartbeat(request.MemberEpoch, heartbeat.Owned))
            member = Reconcile(group, before, member, heartbeat.Owned, decision);

        var response = new ConsumerGroupHeartbeatResponse
        {
            MemberId = member.Id,
            MemberEpoch = member.Epoch,
            HeartbeatIntervalMs = group.HeartbeatIntervalMs(member, decision.ConfigOf(group.Id).ConsumerHeartbeatIntervalMs),
        };
        var mayHaveMoved = group.Activity.OnHeartbeatIn(decision.Image.Standby.Epoch, member.Id);
        if (
            mayHaveMoved
            || !member.HasAssignmentOf(before)
            || decision.Settings.MemberRules.RepeatsAssignment(heartbeat.IsFull || request.MemberEpoch != before.Epoch)
        )
            response.Assignment = new() { TopicPartitions = member.Assigned.Keys.ByTopic(TopicOf) };
        return response;

        static ConsumerGroupHeartbeatResponse.TopicPartitions TopicOf(Uuid id, List<int> indexes) =>
            new() { TopicId = id, Partitions = indexes };
    }

    public static ConsumerGroupHeartbeatResponse Rejected(Fault fault) => new() { ErrorCode = fault.Code, ErrorMessage = fault.Message };

    /// <summary>Renews a member's session and stores any changes. Bumps the group epoch if they affect the assignment.</summary>
    public static void Subscribe(ConsumerGroup group, ConsumerMember before, ConsumerMember member, GroupDecisionBuilder decision)
    {
        var isNew = group.Find(member.Id) is null;
        if (!isNew)
            group.RestartSession(member, decision);
        if (!isNew && member == before)
            return;
        var assignor = group.AssignorOf(decision.Context.Config);
        decision.Apply(group.Records.Member(member.Id, member));
        group.RestartSession(member, decision);
        group.Resolver.DropUnused(group, decision);
        // A new regular expression raises the epoch when it is resolved.
        var hasOtherMatches = member.Regex != before.Regex && (member.Regex.Length == 0 || group.MatchesOf(member.Regex) is not null);
        // Classic members cannot ask for an assignor, and soon assign by themselves again.
        var hasOtherAssignor = assignor != group.AssignorOf(decision.Context.Config) && !group.HasOnlyClassicMembers;
        if (hasOtherMatches || !member.Topics.Equals(before.Topics) || hasOtherAssignor)
            group.OnSubscribed(member, isNew, decision);
    }

    /// <summary>Updates the target assignment, and advances the member toward that target as far as currently possible.</summary>
    public static ConsumerMember Reconcile(
        ConsumerGroup group,
        ConsumerMember before,
        ConsumerMember member,
        ValueSet<TopicIdPartition>? owned,
        GroupDecisionBuilder decision
    )
    {
        group.FollowMetadata(decision);
        group.UpdateTarget(decision);
        if (member.IsReconciledTo(group.AssignmentEpoch) && member.HasSubscriptionOf(before))
            return member;
        return group.Reconcile(member, owned, decision);
    }

    /// <summary>
    /// Admits a joining member, first creating the consumer group or converting a classic group if necessary. Returns the error, or null on
    /// success.
    /// </summary>
    private static Fault? Admit(Group? found, ConsumerGroupHeartbeatRequest request, GroupDecisionBuilder decision)
    {
        if (found is ClassicGroup { IsEmpty: false } classic)
        {
            if (Migrations.CheckUpgrade(classic, decision.Context.Config) is { } obstacle)
                return obstacle;
            Migrations.Upgrade(classic, decision);
        }
        else if (found is null or ClassicGroup)
        {
            decision.Apply([.. found?.Tombstones() ?? [], new ConsumerRecords(request.GroupId).Epoch(ModernGroup.InitialEpoch, 0)]);
        }
        if (decision.Table.Find(request.GroupId)?.Group is not ConsumerGroup group)
            return GroupDescriptions.NotOfType(request.GroupId, found, ConsumerGroup.TypeName);
        var fault = group.CheckJoin(
            request.MemberId,
            request.InstanceId,
            decision,
            mayEvict: group.FindStatic(request.InstanceId)?.Classic is not null
        );
        if (fault is null)
            group.TakeOverInstance(request.MemberId, request.InstanceId, decision);
        return fault;
    }

    private static Fault? Check(Group? found, ConsumerHeartbeat heartbeat, GroupDecisionBuilder decision)
    {
        var request = heartbeat.Request;
        return found is ConsumerGroup group
            ? group.CheckHeartbeat(request.MemberId, request.InstanceId, request.MemberEpoch, heartbeat.Owned, decision)
            : Membership.NoGroup(request.GroupId, found, ConsumerGroup.TypeName, request.MemberEpoch);
    }
}

/// <summary>
/// A validated ConsumerGroupHeartbeat, with its lists sorted before it reaches the state machine loop. An omitted field is unchanged.
/// </summary>
/// <param name="MayDescribe">Whether the caller may see a topic. Thread-safe.</param>
internal sealed record ConsumerHeartbeat(ConsumerGroupHeartbeatRequest Request, ClientIdentity Client, Func<string, bool> MayDescribe)
{
    private readonly ValueSet<string>? _topics = Request.SubscribedTopicNames is { } names ? new(names) : null;

    public ValueSet<TopicIdPartition>? Owned { get; } =
        Request.TopicPartitions is { } topics ? new(topics.SelectMany(topic => PartitionLists.Of(topic.TopicId, topic.Partitions))) : null;

    /// <summary>Whether the request contains all fields, as it does on a join and after an error.</summary>
    public bool IsFull =>
        Request.RebalanceTimeoutMs != -1 && (_topics is not null || Request.SubscribedTopicRegex is not null) && Owned is not null;

    public ConsumerMember Update(ConsumerMember member) =>
        member with
        {
            InstanceId = Request.InstanceId ?? member.InstanceId,
            RackId = Request.RackId ?? member.RackId,
            Client = Client,
            RebalanceTimeoutMs = Request.RebalanceTimeoutMs == -1 ? member.RebalanceTimeoutMs : Request.RebalanceTimeoutMs,
            Topics = _topics ?? (IsJoin ? ValueSet<string>.Empty : member.Topics),
            Regex = Request.SubscribedTopicRegex ?? (IsJoin ? "" : member.Regex),
            Assignor = Request.ServerAssignor ?? member.Assignor,
            Classic = null,
        };

    /// <summary>
    /// Whether the member is joining. A join resets the subscription, so a static member does not inherit its predecessor's.
    /// </summary>
    private bool IsJoin => Request.MemberEpoch == ModernMember.JoinEpoch;
}
