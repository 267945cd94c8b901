using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Consumer;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups;

/// <summary>Passes the requests of the classic protocol to a classic group, or to a consumer group during a migration.</summary>
internal static class ClassicRequests
{
    public static Decision<JoinGroupResponse> Join(Group? group, JoinCommand join, GroupDecisionBuilder decision)
    {
        if (group is ClassicGroup { IsRocketMq: true, IsEmpty: false } || join.Protocols.Any(one => one.Name == ConsumerProtocol.RocketMq))
            return decision.Reply(JoinReplies.Rejected("", ErrorCode.InconsistentGroupProtocol));
        if (group is ConsumerGroup { IsEmpty: false } consumers)
            return decision.Reply(ClassicMembers.Join(consumers, join, decision));
        if (group is ModernGroup { MayChangeType: false })
            return decision.Reply(JoinReplies.Rejected("", ErrorCode.InconsistentGroupProtocol));
        if (group is not ClassicGroup && !join.IsNewMember)
            return decision.Reply(JoinReplies.Rejected(join.MemberId, ErrorCode.UnknownMemberId));
        // The offsets need a group in the log, even if this member never completes its join.
        if (group is ModernGroup)
            decision.Apply([.. group.Tombstones(), GroupRecords.Group(new ClassicGroup(group.Id), decision.WallClockMs, _ => default)]);
        var joined = Joins.Decide(decision.Table.AddClassic(join.GroupId), join, decision);
        decision.Table.RemoveIfUnused(join.GroupId);
        decision.Table.Measure(join.GroupId);
        return joined;
    }

    public static Decision<SyncGroupResponse> Sync(Group? group, SyncCommand sync, GroupDecisionBuilder decision) =>
        group switch
        {
            ClassicGroup { IsEmpty: false } classic => Syncs.Decide(classic, sync, decision),
            ConsumerGroup consumers => decision.Reply(ClassicMembers.Sync(consumers, sync, decision)),
            _ => decision.Reply(new SyncGroupResponse { ErrorCode = ErrorCode.UnknownMemberId }),
        };

    public static ErrorCode Heartbeat(Group? group, HeartbeatRequest request, GroupDecisionBuilder decision) =>
        group switch
        {
            ClassicGroup classic => Sessions.Heartbeat(classic, request.MemberId, request.GroupInstanceId, request.GenerationId, decision),
            ConsumerGroup consumers => ClassicMembers.Heartbeat(consumers, request, decision),
            _ => ErrorCode.UnknownMemberId,
        };

    public static LeaveGroupResponse Leave(Group? group, LeaveGroupRequest request, GroupDecisionBuilder decision) =>
        group switch
        {
            ClassicGroup classic => Leaves.Decide(classic, request, decision),
            ConsumerGroup consumers => ClassicMembers.Leave(consumers, request, decision),
            _ => Leaves.NoGroup(request),
        };
}
