using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.Consumer;

/// <summary>
/// Serves classic protocol members in a consumer group (KIP-848). JoinGroup acts as a full heartbeat, SyncGroup returns the resulting
/// assignment, and Heartbeat tells the member when to rejoin. The generation is the member epoch, and no member is the leader.
/// </summary>
internal static class ClassicMembers
{
    public static JoinGroupResponse Join(ConsumerGroup group, JoinCommand join, GroupDecisionBuilder decision)
    {
        var memberId = join.IsNewMember ? join.NewMemberId : join.MemberId;
        if (
            !Fits(group, join, decision.Context.Config)
            || ConsumerProtocol.ReadSubscription(join.Protocols[0].Metadata) is not { } subscription
        )
            return JoinReplies.Rejected(join.MemberId, ErrorCode.InconsistentGroupProtocol);
        var fault =
            join.IsNewMember || join.InstanceId is null
                ? group.CheckJoin(memberId, join.InstanceId, decision, mayEvict: true)
                : group.CheckIdentity(memberId, join.InstanceId);
        if (fault is not null)
            return JoinReplies.Rejected(join.MemberId, fault.Code);
        if (join is { IsNewMember: true, InstanceId: null, RequiresKnownMemberId: true })
            return JoinReplies.Rejected(memberId, ErrorCode.MemberIdRequired);

        var changesProtocol = group.FindStatic(join.InstanceId) is { Classic: null };
        group.TakeOverInstance(memberId, join.InstanceId, decision);
        var before = group.Find(memberId) ?? new ConsumerMember { Id = memberId, InstanceId = join.InstanceId };
        var member = before with
        {
            RackId = subscription.RackId,
            Client = join.Client,
            RebalanceTimeoutMs = join.RebalanceTimeoutMs,
            Topics = new(subscription.Topics),
            Regex = "",
            Assignor = null,
            Classic = new(join.SessionTimeoutMs, join.Protocols),
        };
        ConsumerHeartbeats.Subscribe(group, before, member, decision);
        member = ConsumerHeartbeats.Reconcile(group, before, member, new(subscription.Owned().WithIds(decision.Image)), decision);
        group.Activity.Cancel(memberId, MemberTimeout.Join);
        if (changesProtocol && Migrations.TryDowngradeInPlace(group, memberId, decision) is { } classic)
            return StaticRejoins.ReplyInSameGeneration(classic, memberId, join, leaderBefore: "");
        group.FenceAfter(member.RebalanceTimeoutMs, memberId, MemberTimeout.Sync, decision);
        return new()
        {
            MemberId = memberId,
            GenerationId = member.Epoch,
            ProtocolType = ConsumerProtocol.Type,
            ProtocolName = join.Protocols[0].Name,
        };
    }

    public static SyncGroupResponse Sync(ConsumerGroup group, SyncCommand sync, GroupDecisionBuilder decision)
    {
        if (Check(group, sync.MemberId, sync.InstanceId, sync.Generation) is var error and not ErrorCode.None)
            return new() { ErrorCode = error };
        var member = group.Find(sync.MemberId)!;
        if (sync.ProtocolType is not (null or ConsumerProtocol.Type) || (sync.ProtocolName is { } name && !member.Classic!.Supports(name)))
            return new() { ErrorCode = ErrorCode.InconsistentGroupProtocol };
        group.Activity.Cancel(member.Id, MemberTimeout.Sync);
        group.RestartSession(member, decision);
        if (member.Epoch < group.AssignmentEpoch && member.State != MemberState.Unrevoked)
            return new() { ErrorCode = AskToJoin(group, member, decision) };
        return new()
        {
            ProtocolType = sync.ProtocolType,
            ProtocolName = sync.ProtocolName,
            Assignment = AssignmentOf(member, decision.Image),
        };
    }

    public static ErrorCode Heartbeat(ConsumerGroup group, HeartbeatRequest request, GroupDecisionBuilder decision)
    {
        if (Check(group, request.MemberId, request.GroupInstanceId, request.GenerationId) is var error and not ErrorCode.None)
            return error;
        var member = group.Find(request.MemberId)!;
        group.RestartSession(member, decision);
        if (Migrations.TryDowngrade(group, decision))
            return ErrorCode.RebalanceInProgress;
        group.FollowMetadata(decision);
        group.UpdateTarget(decision);
        // A join stops an eager member, so it waits until all of its new partitions are free.
        var isDue =
            member.State == MemberState.Unreleased && member.Epoch == group.AssignmentEpoch
                ? group.NextStep(member, reported: null, decision).State != MemberState.Unreleased
                : !member.IsReconciledTo(group.AssignmentEpoch);
        return isDue ? AskToJoin(group, member, decision) : ErrorCode.None;
    }

    /// <summary>
    /// Decides LeaveGroup. An administrator may also remove consumer protocol members, and static members by instance id alone.
    /// </summary>
    public static LeaveGroupResponse Leave(ConsumerGroup group, LeaveGroupRequest request, GroupDecisionBuilder decision)
    {
        var response = new LeaveGroupResponse();
        var leaving = new SortedSet<string>(StringComparer.Ordinal);
        foreach (var named in request.Members)
        {
            var memberId = named.MemberId.Length > 0 ? named.MemberId : group.FindStatic(named.GroupInstanceId)?.Id ?? "";
            var error = group.CheckIdentity(memberId, named.GroupInstanceId)?.Code ?? ErrorCode.None;
            response.Members.Add(
                new()
                {
                    MemberId = named.MemberId,
                    GroupInstanceId = named.GroupInstanceId,
                    ErrorCode = error,
                }
            );
            if (error == ErrorCode.None)
                leaving.Add(memberId);
        }
        if (leaving.Min is { } first)
            group.Remove(leaving, Membership.Left(first), decision);
        return response;
    }

    public static byte[] AssignmentOf(ConsumerMember member, MetadataImage image) =>
        ConsumerProtocol.WriteAssignment(member.Assigned.Keys.WithNames(image));

    /// <summary>
    /// Returns whether a classic member may join this consumer group. All classic members must share a protocol, so that the group can be
    /// downgraded.
    /// </summary>
    private static bool Fits(ConsumerGroup group, JoinCommand join, NodeConfig config) =>
        Migrations.PolicyOf(config) != MigrationPolicy.Disabled
        && join.ProtocolType == ConsumerProtocol.Type
        && join.Protocols.Any(protocol => group.Members.All(member => member.Classic?.Supports(protocol.Name) != false));

    private static ErrorCode Check(ConsumerGroup group, string memberId, string? instanceId, int generation)
    {
        if (group.CheckIdentity(memberId, instanceId) is { } fault)
            return fault.Code;
        if (group.Find(memberId) is not { Classic: not null } member)
            return ErrorCode.UnknownMemberId;
        return member.Epoch == generation ? ErrorCode.None : ErrorCode.IllegalGeneration;
    }

    private static ErrorCode AskToJoin(ConsumerGroup group, ConsumerMember member, GroupDecisionBuilder decision)
    {
        if (group.Activity.Find(member.Id, MemberTimeout.Join) is null)
            group.FenceAfter(member.RebalanceTimeoutMs, member.Id, MemberTimeout.Join, decision);
        return ErrorCode.RebalanceInProgress;
    }
}
