using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.Share;

/// <summary>Decides ShareGroupHeartbeat (KIP-932).</summary>
internal static class ShareHeartbeats
{
    /// <summary>
    /// Processes a heartbeat. Returns either its response, or a share state change that must complete before <see cref="Respond"/>.
    /// </summary>
    public static (ShareGroupHeartbeatResponse? Response, StateChange? Change) Decide(
        Group? found,
        ShareGroupHeartbeatRequest request,
        ClientIdentity client,
        GroupDecisionBuilder decision
    )
    {
        var isJoin = request.MemberEpoch == ModernMember.JoinEpoch;
        if ((isJoin ? found ?? Create(request.GroupId, decision) : found) is not ShareGroup group)
            return (Rejected(Membership.NoGroup(request.GroupId, found, ShareGroup.TypeName, request.MemberEpoch)), null);
        var before = group.Find(request.MemberId);
        var fault = isJoin ? group.CheckJoin(request.MemberId, null, decision) : group.CheckIdentity(request.MemberId, null);
        if (request.MemberEpoch > 0)
            fault ??= before!.CheckEpoch(request.MemberEpoch, ownsOnlyAssigned: true);
        if (fault is not null)
            return (Rejected(fault), null);
        if (request.MemberEpoch == ModernMember.LeaveEpoch)
        {
            group.Remove([request.MemberId], Membership.Left(request.MemberId), decision);
            return (new() { MemberId = request.MemberId, MemberEpoch = request.MemberEpoch }, null);
        }

        var member = before ?? new() { Id = request.MemberId };
        member = member with
        {
            Client = client,
            RackId = request.RackId ?? member.RackId,
            Topics = request.SubscribedTopicNames is { } names ? new(names) : member.Topics,
        };
        if (member != before)
            decision.Apply(group.Records.Member(member.Id, member));
        group.RestartSession(member, decision);
        if (!member.Topics.Equals(before?.Topics))
            group.OnSubscribed(member, isNew: before is null, decision);
        group.FollowMetadata(decision);
        var change = group.Changes.BeginMissing(group, decision);
        return (change is null ? Respond(group, request, decision) : null, change);
    }

    public static ShareGroupHeartbeatResponse Respond(ShareGroup group, ShareGroupHeartbeatRequest request, GroupDecisionBuilder decision)
    {
        if (group.Find(request.MemberId) is not { } before)
            return new() { ErrorCode = ErrorCode.UnknownMemberId };
        group.FollowMetadata(decision);
        if (!group.Changes.IsBusy(decision))
            group.UpdateTarget(decision);
        var member = before;
        if (member.Epoch != group.AssignmentEpoch)
        {
            member = member with
            {
                Epoch = group.AssignmentEpoch,
                PreviousEpoch = member.Epoch,
                Assigned = (group.IsHeldIn(decision.Image) ? null : group.TargetOf(member.Id)) ?? new([]),
            };
            group.Advance(member, decision);
        }
        var response = new ShareGroupHeartbeatResponse
        {
            MemberId = member.Id,
            MemberEpoch = member.Epoch,
            HeartbeatIntervalMs = group.HeartbeatIntervalMs(member, decision.ConfigOf(group.Id).ShareHeartbeatIntervalMs),
        };
        var mayHaveMoved = group.Activity.OnHeartbeatIn(decision.Image.Standby.Epoch, member.Id);
        if (
            mayHaveMoved
            || request.SubscribedTopicNames is not null
            || request.MemberEpoch != before.Epoch
            || !member.Assigned.Equals(before.Assigned)
        )
            response.Assignment = new()
            {
                TopicPartitions = member.Assigned.ByTopic(
                    (id, indexes) => new ShareGroupHeartbeatResponse.TopicPartitions { TopicId = id, Partitions = indexes }
                ),
            };
        return response;
    }

    public static Group Create(string groupId, GroupDecisionBuilder decision)
    {
        decision.Apply(new ShareRecords(groupId).Epoch(ModernGroup.InitialEpoch, 0));
        return decision.Table.Find(groupId)!.Group!;
    }

    public static ShareGroupHeartbeatResponse Rejected(Fault fault) => new() { ErrorCode = fault.Code, ErrorMessage = fault.Message };
}
