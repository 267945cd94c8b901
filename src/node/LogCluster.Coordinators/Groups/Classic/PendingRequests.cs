using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.Classic;

/// <summary>Completes the pending requests of a member, if there are any.</summary>
internal static class PendingRequests
{
    public static bool ReplyToJoin(ClassicMember member, JoinGroupResponse reply, GroupDecisionBuilder decision)
    {
        if (member.PendingJoin is not { } waiting)
            return false;
        member.PendingJoin = null;
        decision.Resolve(waiting, reply);
        return true;
    }

    public static bool ReplyToSync(ClassicMember member, SyncGroupResponse reply, GroupDecisionBuilder decision)
    {
        if (member.PendingSync is not { } waiting)
            return false;
        member.PendingSync = null;
        decision.Resolve(waiting, reply);
        return true;
    }

    /// <summary>Removes a member. If its client is still alive, it joins again without an id.</summary>
    public static void Remove(ClassicGroup group, ClassicMember member, GroupDecisionBuilder decision)
    {
        ReplyToJoin(member, JoinReplies.Rejected("", ErrorCode.UnknownMemberId), decision);
        ReplyToSync(member, new SyncGroupResponse { ErrorCode = ErrorCode.UnknownMemberId }, decision);
        group.Remove(member);
    }
}
