using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups.Classic;

/// <summary>
/// Decides JoinGroup for a restarted static member, which has no member id and replaces its predecessor. In a stable group, it inherits the
/// assignment without a rebalance (KIP-345).
/// </summary>
internal static class StaticRejoins
{
    public static Decision<JoinGroupResponse> Decide(ClassicGroup group, ClassicMember old, JoinCommand join, GroupDecisionBuilder decision)
    {
        var leaderBefore = group.LeaderId ?? "";
        // A request that still waits under the old id comes from a duplicate, which is fenced.
        PendingRequests.ReplyToJoin(old, JoinReplies.Rejected(old.Id, ErrorCode.FencedInstanceId), decision);
        PendingRequests.ReplyToSync(old, new SyncGroupResponse { ErrorCode = ErrorCode.FencedInstanceId }, decision);
        var member = old.WithId(decision.Rules.IdOfReplacement(old.Id, join.NewMemberId));
        group.Replace(old, member);
        Sessions.Restart(group, member, member.SessionTimeoutMs, decision);
        var waiting = Joins.Update(member, join, decision);
        var reason = new RebalanceReason(RebalanceCause.StaticMemberReturned, $"static member {member.InstanceId} returned");
        switch (group.State)
        {
            case ClassicGroupState.Stable when ProtocolSelection.Select(group.Members) == group.Protocol:
                KeepGeneration(group, member, join, leaderBefore, decision);
                break;
            case ClassicGroupState.Stable:
                Rebalances.PrepareOrComplete(group, reason, decision);
                break;
            case ClassicGroupState.CompletingRebalance:
                // The leader may be assigning partitions to the old id right now, and the new id would get none.
                Rebalances.Prepare(group, reason, decision);
                break;
            default:
                Rebalances.CompleteJoinIfAll(group, decision);
                break;
        }

        return decision.Defer(waiting);
    }

    private static void KeepGeneration(
        ClassicGroup group,
        ClassicMember member,
        JoinCommand join,
        string leaderBefore,
        GroupDecisionBuilder decision
    )
    {
        decision.Write(GroupRecords.Group(group, decision.WallClockMs, other => other.Assignment));
        PendingRequests.ReplyToJoin(member, ReplyInSameGeneration(group, member.Id, join, leaderBefore), decision);
    }

    /// <summary>
    /// Builds the JoinGroup response for a member that rejoins a stable group. A leader receives the member list, but must skip the
    /// assignment (KIP-814).
    /// </summary>
    public static JoinGroupResponse ReplyInSameGeneration(ClassicGroup group, string memberId, JoinCommand join, string leaderBefore)
    {
        var reply = JoinReplies.Accepted(group, memberId, skipAssignment: group.IsLeader(memberId));
        if (!join.SupportsSkippingAssignment)
        {
            // As a leader it would compute an assignment that the other members never receive.
            reply.Members = [];
            reply.SkipAssignment = false;
            reply.Leader = leaderBefore;
        }

        return reply;
    }
}
