using LogCluster.Core;

namespace LogCluster.Coordinators.Groups.Classic;

/// <summary>
/// Moves a classic group to its next generation. In PreparingRebalance, it waits until all members join or the longest rebalance timeout
/// expires. In CompletingRebalance, the leader receives the member list, and each member requests its assignment.
/// </summary>
internal static class Rebalances
{
    /// <summary>How long a rebalance waits before it logs the members that have not rejoined.</summary>
    private const int ReportedWaitMs = 5_000;

    public static readonly RebalanceReason AfterDowngrade = new(RebalanceCause.Downgraded, "only members of the classic protocol are left");

    public static void PrepareOrComplete(ClassicGroup group, RebalanceReason reason, GroupDecisionBuilder decision)
    {
        if (group.CanRebalance)
            Prepare(group, reason, decision);
        else
            CompleteJoinIfAll(group, decision);
    }

    /// <summary>
    /// Starts a rebalance. A group's initial rebalance is delayed, so that members that start together join one generation.
    /// </summary>
    public static void Prepare(ClassicGroup group, RebalanceReason reason, GroupDecisionBuilder decision)
    {
        group.RebalanceStart ??= new RebalanceStart(reason, decision.Timers.ElapsedMs);
        if (group.State == ClassicGroupState.CompletingRebalance)
            Syncs.Interrupt(group, ErrorCode.RebalanceInProgress, decision);
        Syncs.StopWaitingForSyncs(group);
        var isInitial = group.State == ClassicGroupState.Empty;
        group.MoveTo(ClassicGroupState.PreparingRebalance, decision.TimestampMs);
        if (isInitial)
        {
            var delayMs = decision.Settings.InitialRebalanceDelayMs;
            WaitInitially(group, delayMs, Math.Max(group.RebalanceTimeoutMs - delayMs, 0), decision);
        }
        else if (decision.Rules.MayStartGeneration(group.HaveAllJoined))
        {
            CompleteJoin(group, decision);
        }
        else
        {
            WaitForMembers(group, decision);
            ReportWait(group, group.RebalanceStart, decision);
        }
    }

    private static void ReportWait(ClassicGroup group, RebalanceStart rebalance, GroupDecisionBuilder decision) =>
        decision.Schedule(
            ReportedWaitMs,
            () => 0,
            later =>
            {
                if (group.State != ClassicGroupState.PreparingRebalance || group.RebalanceStart != rebalance)
                    return;
                var missing = group
                    .Members.Where(member => member.PendingJoin is null)
                    .Select(member => $"{member.Id} ({member.ClientId} at {member.ClientHost.TrimStart('/')})")
                    .ToList();
                if (missing.Count > 0)
                    later.Context.OnWaiting(
                        new GroupWait(group.Id, missing, TimeSpan.FromMilliseconds(later.Timers.ElapsedMs - rebalance.AtMs))
                    );
            }
        );

    /// <summary>Completes the join phase when every member has joined. An initial rebalance always waits for its delay.</summary>
    public static void CompleteJoinIfAll(ClassicGroup group, GroupDecisionBuilder decision)
    {
        if (
            group.State == ClassicGroupState.PreparingRebalance
            && group.PreviousState != ClassicGroupState.Empty
            && decision.Rules.MayStartGeneration(group.HaveAllJoined)
        )
            CompleteJoin(group, decision);
    }

    /// <summary>Completes the join phase now. Dynamic members that have not joined again are removed; static members stay.</summary>
    public static void CompleteJoin(ClassicGroup group, GroupDecisionBuilder decision)
    {
        group.JoinTimer?.Cancel();
        foreach (var missing in group.Members.Where(member => member.PendingJoin is null && !member.IsStatic).ToList())
        {
            group.RebalanceStart?.Missing.Add(missing.Id);
            PendingRequests.Remove(group, missing, decision);
        }

        if (group.Members.Count == 0)
            BecomeEmpty(group, decision);
        else if (ElectJoinedLeader(group))
            BeginGeneration(group, decision);
        else
            WaitForMembers(group, decision);
    }

    private static void WaitInitially(ClassicGroup group, int delayMs, int remainingMs, GroupDecisionBuilder decision)
    {
        group.JoinTimer?.Cancel();
        group.MemberJoinedInitially = false;
        group.JoinTimer = decision.Schedule(
            delayMs,
            () => group.GroupEndOffset,
            later =>
            {
                if (group.State != ClassicGroupState.PreparingRebalance)
                    return;
                if (group.MemberJoinedInitially && remainingMs != 0)
                    WaitInitially(
                        group,
                        Math.Min(later.Settings.InitialRebalanceDelayMs, remainingMs),
                        Math.Max(remainingMs - delayMs, 0),
                        later
                    );
                else
                    CompleteJoin(group, later);
            }
        );
    }

    private static void WaitForMembers(ClassicGroup group, GroupDecisionBuilder decision)
    {
        group.JoinTimer?.Cancel();
        group.JoinTimer = decision.Schedule(
            group.RebalanceTimeoutMs,
            () => group.GroupEndOffset,
            later =>
            {
                if (group.State == ClassicGroupState.PreparingRebalance)
                    CompleteJoin(group, later);
            }
        );
    }

    /// <summary>
    /// Elects a rejoined member as group leader if the static leader has not rejoined. Returns false if no member has rejoined.
    /// </summary>
    private static bool ElectJoinedLeader(ClassicGroup group)
    {
        if (group.LeaderId is { } leaderId && group.Find(leaderId)?.PendingJoin is not null)
            return true;
        if (group.Members.FirstOrDefault(member => member.PendingJoin is not null) is not { } joined)
            return false;
        group.LeaderId = joined.Id;
        return true;
    }

    private static void BecomeEmpty(ClassicGroup group, GroupDecisionBuilder decision)
    {
        group.Generation = decision.Rules.NextGeneration(group.Generation);
        group.Protocol = null;
        group.LeaderId = null;
        decision.Write(GroupRecords.Group(group, decision.TimestampMs, _ => default));
        Report(group, decision);
    }

    /// <summary>Reports a completed rebalance to the log and the metrics.</summary>
    public static void Report(ClassicGroup group, GroupDecisionBuilder decision) =>
        group.EndRebalance(group.Generation, group.Members.Count, decision);

    private static void BeginGeneration(ClassicGroup group, GroupDecisionBuilder decision)
    {
        group.Generation = decision.Rules.NextGeneration(group.Generation);
        group.Protocol = ProtocolSelection.Select(group.Members);
        group.SubscribedTopics = GroupSubscriptions.TopicsOf(group);
        group.MoveTo(ClassicGroupState.CompletingRebalance, decision.TimestampMs);
        foreach (var member in group.Members)
        {
            PendingRequests.ReplyToJoin(member, JoinReplies.Accepted(group, member.Id), decision);
            member.IsNew = false;
            member.IsSyncPending = true;
            Sessions.Restart(group, member, member.SessionTimeoutMs, decision);
        }

        Syncs.WaitForAll(group, decision);
    }
}
