using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.Classic;

/// <summary>Decides LeaveGroup: every member gets its own result, and one rebalance follows for all of them (KIP-345).</summary>
internal static class Leaves
{
    public static LeaveGroupResponse Decide(ClassicGroup group, LeaveGroupRequest request, GroupDecisionBuilder decision)
    {
        if (group.State == ClassicGroupState.Dead)
            return new LeaveGroupResponse { ErrorCode = ErrorCode.CoordinatorNotAvailable };
        var response = Respond(request, member => Leave(group, member.MemberId, member.GroupInstanceId, decision));
        if (response.Members.Find(member => member.ErrorCode == ErrorCode.None) is { } left)
        {
            if (group.State is ClassicGroupState.Stable or ClassicGroupState.CompletingRebalance)
                Rebalances.PrepareOrComplete(
                    group,
                    new(RebalanceCause.MemberLeft, $"member {(left.MemberId.Length > 0 ? left.MemberId : left.GroupInstanceId)} left"),
                    decision
                );
            else
                Rebalances.CompleteJoinIfAll(group, decision);
        }

        return response;
    }

    public static LeaveGroupResponse NoGroup(LeaveGroupRequest request) => Respond(request, _ => ErrorCode.UnknownMemberId);

    private static LeaveGroupResponse Respond(LeaveGroupRequest request, Func<LeaveGroupRequest.MemberIdentity, ErrorCode> errorOf) =>
        new()
        {
            Members = request.Members.ConvertAll(member => new LeaveGroupResponse.MemberResponse
            {
                MemberId = member.MemberId,
                GroupInstanceId = member.GroupInstanceId,
                ErrorCode = errorOf(member),
            }),
        };

    private static ErrorCode Leave(ClassicGroup group, string memberId, string? instanceId, GroupDecisionBuilder decision)
    {
        if (memberId.Length == 0)
        {
            // An administrator removes a static member without knowing its member id.
            if (instanceId is null || group.FindStatic(instanceId) is not { } owner)
                return ErrorCode.UnknownMemberId;
            PendingRequests.Remove(group, group.Find(owner)!, decision);
            return ErrorCode.None;
        }

        if (group.IsPendingMember(memberId))
        {
            group.RemovePendingMember(memberId);
            return ErrorCode.None;
        }

        if (group.Validate(memberId, instanceId) is var error and not ErrorCode.None)
            return error;
        PendingRequests.Remove(group, group.Find(memberId)!, decision);
        return ErrorCode.None;
    }
}
