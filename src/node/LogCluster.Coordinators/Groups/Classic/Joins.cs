using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups.Classic;

/// <summary>Decides JoinGroup: whether the member may join, and whether that starts a rebalance.</summary>
internal static class Joins
{
    /// <summary>
    /// The time within which a rejoin counts as part of the same rebalance. A cooperative member rejoins right after revoking partitions.
    /// </summary>
    private const int FollowUpMsMax = 1_000;

    public static Decision<JoinGroupResponse> Decide(ClassicGroup group, JoinCommand join, GroupDecisionBuilder decision)
    {
        if (!HasRoomFor(group, join.MemberId, decision.Settings.SizeMax))
        {
            if (group.Find(join.MemberId) is { } member)
                group.Remove(member);
            group.RemovePendingMember(join.MemberId);
            return decision.Reply(JoinReplies.Rejected("", ErrorCode.GroupMaxSizeReached));
        }

        if (group.State == ClassicGroupState.Dead)
            return decision.Reply(JoinReplies.Rejected(join.MemberId, ErrorCode.CoordinatorNotAvailable));
        if (!group.SupportsAnyOf(join.ProtocolType, join.Protocols))
            return decision.Reply(JoinReplies.Rejected(join.MemberId, ErrorCode.InconsistentGroupProtocol));
        return join.IsNewMember ? JoinNew(group, join, decision) : JoinKnown(group, join, decision);
    }

    /// <summary>Estimates the bytes of memory that a successful join adds to its group.</summary>
    public static long AddedBytesOf(JoinCommand join, Group? group)
    {
        var classic = group as ClassicGroup;
        var former = classic?.Find((join.InstanceId is { } instanceId ? classic.FindStatic(instanceId) : null) ?? join.MemberId);
        var member = NewMember(join, former?.Id ?? join.NewMemberId);
        member.Assignment = former?.Assignment ?? default;
        return member.SizeBytes - (former?.SizeBytes ?? 0);
    }

    /// <summary>
    /// Returns whether a join fits the group size limit. During a rebalance only rejoined members count, so a lowered limit rejects the
    /// last to rejoin.
    /// </summary>
    private static bool HasRoomFor(ClassicGroup group, string memberId, int sizeMax) =>
        group.State switch
        {
            ClassicGroupState.PreparingRebalance => group.Find(memberId)?.PendingJoin is not null || group.JoiningCount < sizeMax,
            ClassicGroupState.CompletingRebalance or ClassicGroupState.Stable => group.Find(memberId) is not null
                || group.Members.Count < sizeMax,
            _ => true,
        };

    private static Decision<JoinGroupResponse> JoinNew(ClassicGroup group, JoinCommand join, GroupDecisionBuilder decision)
    {
        decision.Context.OnJoined(group.Id, join.Client);
        if (join.InstanceId is { } instanceId)
        {
            return group.FindStatic(instanceId) is { } oldId
                ? StaticRejoins.Decide(group, group.Find(oldId)!, join, decision)
                : Add(group, join, join.NewMemberId, decision);
        }

        if (!join.RequiresKnownMemberId)
            return Add(group, join, join.NewMemberId, decision);
        // The new member receives its id before it counts as a member. A client that misses this reply leaves no member behind (KIP-394).
        var memberId = join.NewMemberId;
        group.AddPendingMember(
            memberId,
            decision.Schedule(join.SessionTimeoutMs, () => group.GroupEndOffset, later => ExpirePending(group, memberId, later))
        );
        return decision.Reply(JoinReplies.Rejected(memberId, ErrorCode.MemberIdRequired));
    }

    private static void ExpirePending(ClassicGroup group, string memberId, GroupDecisionBuilder decision)
    {
        if (group.State == ClassicGroupState.Dead || !group.IsPendingMember(memberId))
            return;
        group.RemovePendingMember(memberId);
        if (group.State == ClassicGroupState.PreparingRebalance && group.HaveAllJoined)
            Rebalances.CompleteJoin(group, decision);
    }

    private static Decision<JoinGroupResponse> JoinKnown(ClassicGroup group, JoinCommand join, GroupDecisionBuilder decision)
    {
        if (group.IsPendingMember(join.MemberId))
        {
            if (join.InstanceId is not null)
                return decision.Reply(JoinReplies.Rejected(join.MemberId, ErrorCode.UnknownMemberId));
            return Add(group, join, join.MemberId, decision);
        }

        if (group.Validate(join.MemberId, join.InstanceId) is var error and not ErrorCode.None)
            return decision.Reply(JoinReplies.Rejected(join.MemberId, error));

        var member = group.Find(join.MemberId)!;
        return group.State switch
        {
            ClassicGroupState.PreparingRebalance => Rejoin(group, member, join, decision),
            // The member may have missed the last reply, so it gets the same one without a rebalance.
            ClassicGroupState.CompletingRebalance when member.HasSameProtocols(join.Protocols) => decision.Reply(
                JoinReplies.Accepted(group, member.Id)
            ),
            // A leader that joins again wants a new assignment, even if its own protocols are the same.
            ClassicGroupState.Stable when !group.IsLeader(member.Id) && member.HasSameProtocols(join.Protocols) => decision.Reply(
                JoinReplies.Accepted(group, member.Id)
            ),
            ClassicGroupState.CompletingRebalance or ClassicGroupState.Stable => Rejoin(group, member, join, decision),
            _ => decision.Reply(JoinReplies.Rejected(join.MemberId, ErrorCode.UnknownMemberId)),
        };
    }

    private static Decision<JoinGroupResponse> Rejoin(
        ClassicGroup group,
        ClassicMember member,
        JoinCommand join,
        GroupDecisionBuilder decision
    )
    {
        var waiting = Update(member, join, decision);
        if (group.State == ClassicGroupState.Stable && decision.Timers.ElapsedMs - group.SyncedAtMs > FollowUpMsMax)
            decision.Context.OnJoined(group.Id, join.Client);
        Rebalances.PrepareOrComplete(group, new(RebalanceCause.MemberJoinedAgain, $"member {member.Id} rejoined"), decision);
        return decision.Defer(waiting);
    }

    /// <summary>Updates the member from the request and returns the reply that it now waits for.</summary>
    public static DeferredReply<JoinGroupResponse> Update(ClassicMember member, JoinCommand join, GroupDecisionBuilder decision)
    {
        // The client has sent a new request, so it no longer waits for the earlier one.
        PendingRequests.ReplyToJoin(member, JoinReplies.Rejected(member.Id, ErrorCode.RebalanceInProgress), decision);
        member.Protocols = join.Protocols;
        member.RebalanceTimeoutMs = join.RebalanceTimeoutMs;
        member.SessionTimeoutMs = join.SessionTimeoutMs;
        return member.PendingJoin = new DeferredReply<JoinGroupResponse>();
    }

    private static Decision<JoinGroupResponse> Add(ClassicGroup group, JoinCommand join, string memberId, GroupDecisionBuilder decision)
    {
        group.RemovePendingMember(memberId);
        var member = NewMember(join, memberId);
        member.IsNew = true;
        member.PendingJoin = new DeferredReply<JoinGroupResponse>();
        if (group.State == ClassicGroupState.PreparingRebalance && group.PreviousState == ClassicGroupState.Empty)
            group.MemberJoinedInitially = true;
        group.Add(member);
        var waiting = member.PendingJoin;
        Sessions.Restart(group, member, decision.Settings.NewMemberTimeoutMs, decision);
        Rebalances.PrepareOrComplete(group, new(RebalanceCause.MemberJoined, $"member {memberId} joined"), decision);
        return decision.Defer(waiting);
    }

    private static ClassicMember NewMember(JoinCommand join, string memberId) =>
        new()
        {
            Id = memberId,
            InstanceId = join.InstanceId,
            ClientId = join.Client.ClientId,
            ClientHost = join.Client.Host,
            SessionTimeoutMs = join.SessionTimeoutMs,
            RebalanceTimeoutMs = join.RebalanceTimeoutMs,
            ProtocolType = join.ProtocolType,
            Protocols = join.Protocols,
        };
}

/// <summary>The content of a JoinGroup request, copied out of the request's buffer.</summary>
internal sealed record JoinCommand
{
    /// <summary>The first version in which a dynamic member must know its id before it joins (KIP-394).</summary>
    private const short KnownMemberIdVersion = 4;

    /// <summary>The first version that can tell a leader to skip the assignment (KIP-814).</summary>
    private const short SkipAssignmentVersion = 9;

    /// <summary>The maximum size of the client id prefix in a member id, which leaves room for the suffix.</summary>
    private const int MemberIdPrefixBytesMax = 1_024;

    private JoinCommand(JoinGroupRequest request, short version, ClientIdentity client, string newMemberId)
    {
        GroupId = request.GroupId;
        MemberId = request.MemberId;
        InstanceId = request.GroupInstanceId;
        SessionTimeoutMs = request.SessionTimeoutMs;
        // Version 0 had no rebalance timeout and used the session timeout for both.
        RebalanceTimeoutMs = version == 0 ? request.SessionTimeoutMs : request.RebalanceTimeoutMs;
        ProtocolType = request.ProtocolType;
        Protocols = [.. request.Protocols.Select(protocol => new MemberProtocol(protocol.Name, protocol.Metadata.ToArray()))];
        Client = client;
        NewMemberId = newMemberId;
        RequiresKnownMemberId = version >= KnownMemberIdVersion;
        SupportsSkippingAssignment = version >= SkipAssignmentVersion;
    }

    public string GroupId { get; }

    /// <summary>The id that the member got from an earlier join; empty if it has none yet.</summary>
    public string MemberId { get; }

    public string? InstanceId { get; }

    public int SessionTimeoutMs { get; }

    public int RebalanceTimeoutMs { get; }

    public string ProtocolType { get; }

    public IReadOnlyList<MemberProtocol> Protocols { get; }

    public ClientIdentity Client { get; }

    /// <summary>The id for a new member.</summary>
    public string NewMemberId { get; }

    public bool RequiresKnownMemberId { get; }

    public bool SupportsSkippingAssignment { get; }

    public bool IsNewMember => MemberId.Length == 0;

    /// <summary>Copies a JoinGroup request, and generates the id to use if the member is new.</summary>
    /// <param name="uniqueId">A random text that makes the id of a new member unique. The caller provides it, because commands are
    /// deterministic.</param>
    public static JoinCommand From(JoinGroupRequest request, short version, ClientIdentity client, string uniqueId) =>
        new(request, version, client, $"{Excerpt.OfBytes(request.GroupInstanceId ?? client.ClientId, MemberIdPrefixBytesMax)}-{uniqueId}");
}

/// <summary>Builds JoinGroup responses.</summary>
internal static class JoinReplies
{
    /// <summary>Builds a successful response for the current generation. The leader's response also lists all members.</summary>
    public static JoinGroupResponse Accepted(ClassicGroup group, string memberId, bool skipAssignment = false) =>
        new()
        {
            MemberId = memberId,
            GenerationId = group.Generation,
            ProtocolType = group.ProtocolType,
            ProtocolName = group.Protocol,
            Leader = group.LeaderId ?? "",
            SkipAssignment = skipAssignment,
            Members = group.IsLeader(memberId) ? MembersOf(group) : [],
        };

    public static JoinGroupResponse Rejected(string memberId, ErrorCode error) =>
        new()
        {
            MemberId = memberId,
            ErrorCode = error,
            ProtocolName = null,
        };

    private static List<JoinGroupResponse.JoinGroupResponseMember> MembersOf(ClassicGroup group) =>
        [
            .. group.Members.Select(member => new JoinGroupResponse.JoinGroupResponseMember
            {
                MemberId = member.Id,
                GroupInstanceId = member.InstanceId,
                Metadata = member.MetadataOf(group.Protocol),
            }),
        ];
}
