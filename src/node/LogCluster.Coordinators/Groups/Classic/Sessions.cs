using LogCluster.Core;

namespace LogCluster.Coordinators.Groups.Classic;

/// <summary>Decides Heartbeat, and removes members whose session expires.</summary>
internal static class Sessions
{
    public static ErrorCode Heartbeat(
        ClassicGroup group,
        string memberId,
        string? instanceId,
        int generation,
        GroupDecisionBuilder decision
    )
    {
        if (group.State == ClassicGroupState.Dead)
            return ErrorCode.CoordinatorNotAvailable;
        if (group.Validate(memberId, instanceId) is var error and not ErrorCode.None)
            return error;
        if (!decision.Rules.IsCurrent(generation, group.Generation))
            return ErrorCode.IllegalGeneration;
        if (group.State == ClassicGroupState.Empty)
            return ErrorCode.UnknownMemberId;
        var member = group.Find(memberId)!;
        Restart(group, member, member.SessionTimeoutMs, decision);
        Holds.Follow(group, decision);
        return group.State == ClassicGroupState.PreparingRebalance ? ErrorCode.RebalanceInProgress : ErrorCode.None;
    }

    /// <summary>Renews a member's session, so that it expires after another <paramref name="timeoutMs"/>.</summary>
    public static void Restart(ClassicGroup group, ClassicMember member, int timeoutMs, GroupDecisionBuilder decision)
    {
        if (member.Session?.TryPostpone(timeoutMs) == true)
            return;
        member.Session?.Cancel();
        member.Session = decision.Schedule(timeoutMs, () => group.GroupEndOffset, later => Expire(group, member, later));
    }

    private static void Expire(ClassicGroup group, ClassicMember member, GroupDecisionBuilder decision)
    {
        if (group.State == ClassicGroupState.Dead || group.Find(member.Id) != member || !decision.Rules.MayRemoveSilent(member))
            return;
        if (group.State == ClassicGroupState.PreparingRebalance)
            group.RebalanceStart?.Missing.Add(member.Id);
        PendingRequests.Remove(group, member, decision);
        if (group.State is ClassicGroupState.Stable or ClassicGroupState.CompletingRebalance)
            Rebalances.PrepareOrComplete(group, new(RebalanceCause.SessionExpired, $"the session of member {member.Id} expired"), decision);
        else if (group.State == ClassicGroupState.PreparingRebalance && group.HaveAllJoined)
            Rebalances.CompleteJoin(group, decision);
    }

    /// <summary>
    /// Starts a full session for every member of a loaded group. Schedules a rebalance if the group is too large or has no leader.
    /// </summary>
    public static void Resume(ClassicGroup group, GroupDecisionBuilder decision)
    {
        foreach (var member in group.Members)
            Sessions.Restart(group, member, decision.Settings.Rules.SessionAfterLoadingMs(member), decision);
        if (ReasonToRebalance(group, decision) is null)
            return;
        decision.Schedule(
            0,
            () => group.GroupEndOffset,
            later =>
            {
                if (group.State == ClassicGroupState.Stable && ReasonToRebalance(group, later) is { } reason)
                    Rebalances.Prepare(group, reason, later);
            }
        );
    }

    private static RebalanceReason? ReasonToRebalance(ClassicGroup group, GroupDecisionBuilder decision)
    {
        if (group.Members.Count > decision.Settings.SizeMax)
            return new(RebalanceCause.GroupTooLarge, "the group has more members than group.max.size");
        return group is { Members.Count: > 0, LeaderId: null } ? Rebalances.AfterDowngrade : null;
    }
}
