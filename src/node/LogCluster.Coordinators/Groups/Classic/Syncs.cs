using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups.Classic;

/// <summary>Decides SyncGroup: members wait for the leader's assignment, which makes the generation durable and the group stable.</summary>
internal static class Syncs
{
    public static Decision<SyncGroupResponse> Decide(ClassicGroup group, SyncCommand sync, GroupDecisionBuilder decision)
    {
        if (Check(group, sync, decision.Rules) is var error and not ErrorCode.None)
            return decision.Reply(new SyncGroupResponse { ErrorCode = error });
        var member = group.Find(sync.MemberId)!;
        switch (group.State)
        {
            case ClassicGroupState.CompletingRebalance:
                MarkSynced(group, member);
                return Wait(group, member, sync, decision);
            case ClassicGroupState.Stable:
                MarkSynced(group, member);
                return decision.Reply(Assigned(group, member.Assignment));
            default:
                return decision.Reply(new SyncGroupResponse { ErrorCode = ErrorCode.RebalanceInProgress });
        }
    }

    private static ErrorCode Check(ClassicGroup group, SyncCommand sync, GroupRules rules)
    {
        if (group.State == ClassicGroupState.Dead)
            return ErrorCode.CoordinatorNotAvailable;
        if (group.Validate(sync.MemberId, sync.InstanceId) is var error and not ErrorCode.None)
            return error;
        if (!rules.IsCurrent(sync.Generation, group.Generation))
            return ErrorCode.IllegalGeneration;
        return Differs(sync.ProtocolType, group.ProtocolType) || Differs(sync.ProtocolName, group.Protocol)
            ? ErrorCode.InconsistentGroupProtocol
            : ErrorCode.None;
    }

    /// <summary>
    /// Returns whether a protocol field conflicts with the group's. Null matches, because versions before 5 omit these fields.
    /// </summary>
    private static bool Differs(string? requested, string? known) => requested is not null && known is not null && requested != known;

    private static Decision<SyncGroupResponse> Wait(
        ClassicGroup group,
        ClassicMember member,
        SyncCommand sync,
        GroupDecisionBuilder decision
    )
    {
        // The client has sent a new request, so it no longer waits for the earlier one.
        PendingRequests.ReplyToSync(member, new SyncGroupResponse { ErrorCode = ErrorCode.RebalanceInProgress }, decision);
        if (decision.Rules.MayKeepAssignment && !group.IsLeader(member.Id))
            return decision.Reply(Assigned(group, member.Assignment));
        if (group.IsLeader(member.Id))
            sync = Holds.Apply(group, sync, decision);
        // Writes before it defers the reply: if the record is too large, the command fails and no member waits.
        if (group.IsLeader(member.Id))
            decision.Write(GroupRecords.Group(group, decision.WallClockMs, other => sync.Assignments.GetValueOrDefault(other.Id)));
        var waiting = member.PendingSync = new DeferredReply<SyncGroupResponse>();
        if (group.IsLeader(member.Id))
        {
            group.SyncedAtMs = decision.Timers.ElapsedMs;
            Distribute(group, sync.Assignments, decision);
            Rebalances.Report(group, decision);
        }

        return decision.Defer(waiting);
    }

    /// <summary>Sends the waiting members their assignments. A member that the leader omitted receives an empty assignment.</summary>
    private static void Distribute(
        ClassicGroup group,
        IReadOnlyDictionary<string, ReadOnlyMemory<byte>> assignments,
        GroupDecisionBuilder decision
    )
    {
        foreach (var member in group.Members)
        {
            // Sessions did not run while members waited here.
            if (PendingRequests.ReplyToSync(member, Assigned(group, assignments.GetValueOrDefault(member.Id)), decision))
                Sessions.Restart(group, member, member.SessionTimeoutMs, decision);
        }
    }

    private static SyncGroupResponse Assigned(ClassicGroup group, ReadOnlyMemory<byte> assignment) =>
        new()
        {
            ProtocolType = group.ProtocolType,
            ProtocolName = group.Protocol,
            Assignment = assignment,
        };

    /// <summary>
    /// Clears the assignments and fails pending SyncGroup requests when a new rebalance starts, so that the members rejoin.
    /// </summary>
    public static void Interrupt(ClassicGroup group, ErrorCode error, GroupDecisionBuilder decision)
    {
        foreach (var member in group.Members)
        {
            member.Assignment = default;
            if (PendingRequests.ReplyToSync(member, new SyncGroupResponse { ErrorCode = error }, decision))
                Sessions.Restart(group, member, member.SessionTimeoutMs, decision);
        }
    }

    /// <summary>
    /// Schedules the removal of members that do not send SyncGroup within the rebalance timeout. They would own partitions without reading
    /// them.
    /// </summary>
    public static void WaitForAll(ClassicGroup group, GroupDecisionBuilder decision)
    {
        var generation = group.Generation;
        group.SyncTimer?.Cancel();
        group.SyncTimer = decision.Schedule(
            group.RebalanceTimeoutMs,
            () => group.GroupEndOffset,
            later =>
            {
                if (group.Generation == generation && group.State is ClassicGroupState.CompletingRebalance or ClassicGroupState.Stable)
                    RemoveMissing(group, later);
            }
        );
    }

    private static void RemoveMissing(ClassicGroup group, GroupDecisionBuilder decision)
    {
        var missing = group.Members.Where(member => member.IsSyncPending).ToList();
        if (missing.Count == 0)
            return;
        foreach (var member in missing)
            PendingRequests.Remove(group, member, decision);
        Rebalances.Prepare(
            group,
            new(RebalanceCause.AssignmentNotFetched, $"member {missing[0].Id} did not request its assignment in time"),
            decision
        );
    }

    private static void MarkSynced(ClassicGroup group, ClassicMember member)
    {
        member.IsSyncPending = false;
        if (group.Members.All(other => !other.IsSyncPending))
            StopWaitingForSyncs(group);
    }

    public static void StopWaitingForSyncs(ClassicGroup group)
    {
        group.SyncTimer?.Cancel();
        foreach (var member in group.Members)
            member.IsSyncPending = false;
    }
}

/// <summary>The content of a SyncGroup request, copied out of the request's buffer.</summary>
internal sealed record SyncCommand(
    string GroupId,
    int Generation,
    string MemberId,
    string? InstanceId,
    string? ProtocolType,
    string? ProtocolName
)
{
    /// <summary>The assignments that the leader sent, by member id. If a member occurs twice, the last assignment counts.</summary>
    public required IReadOnlyDictionary<string, ReadOnlyMemory<byte>> Assignments { get; init; }

    public static SyncCommand From(SyncGroupRequest request)
    {
        var assignments = new Dictionary<string, ReadOnlyMemory<byte>>(StringComparer.Ordinal);
        foreach (var assignment in request.Assignments)
            assignments[assignment.MemberId] = assignment.Assignment.ToArray();
        return new SyncCommand(
            request.GroupId,
            request.GenerationId,
            request.MemberId,
            request.GroupInstanceId,
            request.ProtocolType,
            request.ProtocolName
        )
        {
            Assignments = assignments,
        };
    }
}
