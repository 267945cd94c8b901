using LogCluster.Coordinators.Groups;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Authorization;
using LogCluster.Node.Groups;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Groups;

/// <summary>Checks and limits shared by the handlers for all group types.</summary>
internal static class GroupApis
{
    /// <summary>
    /// The largest request that may wait without budgeted memory. It fits a subscription to hundreds of topics, so large requests cannot
    /// block ordinary ones.
    /// </summary>
    private const int UnbudgetedBytesMax = 16 << 10;

    public static int BudgetedBytesOf(RequestContext context) => context.RequestBytes > UnbudgetedBytesMax ? context.RequestBytes : 0;

    /// <summary>
    /// Reserves memory for a request that waits for a rebalance. If this returns true, the caller must release
    /// <paramref name="heldBytes"/>.
    /// </summary>
    public static bool TryBudgetWait(RequestContext context, MemoryBudget waiting, int heldBytes)
    {
        if (!context.TryBudgetWait())
            return false;
        return heldBytes == 0 || waiting.TryAcquire(heldBytes);
    }

    public static ClientIdentity ClientOf(RequestContext context) => new(context.ClientId ?? "", "/" + context.Caller.Host);
}

/// <summary>
/// Handles JoinGroup 0-9: adds a member to its group, and responds with the next generation. From version 4, dynamic members must first
/// obtain an id (KIP-394). Version 5 adds static members (KIP-345). From version 9, the coordinator may tell the leader to skip assignment
/// (KIP-814).
/// </summary>
/// <param name="waiting">
/// The budget charged for large requests until the rebalance completes. If it is exhausted, the client retries.
/// </param>
public sealed class JoinGroupHandler(GroupCoordinator groups, MemoryBudget waiting) : ApiHandler<JoinGroupRequest, JoinGroupResponse>
{
    /// <summary>The first version in which the protocol may be null.</summary>
    private const short NullProtocolVersion = 7;

    protected override Admission Authorize(JoinGroupRequest request, RequestContext context) =>
        Require(context.Access.CheckGroupMember(request.GroupId), fault =>
            new() { ErrorCode = fault.Code, ProtocolName = context.Version < NullProtocolVersion ? "" : null }
        );

    protected override async ValueTask<JoinGroupResponse?> HandleAsync(JoinGroupRequest request, RequestContext context)
    {
        var heldBytes = GroupApis.BudgetedBytesOf(context);
        var share = waiting.ShareOf(context.Caller.Principal);
        if (!GroupApis.TryBudgetWait(context, share, heldBytes))
            return new JoinGroupResponse
            {
                ErrorCode = ErrorCode.CoordinatorLoadInProgress,
                MemberId = request.MemberId,
                ProtocolName = "",
            };
        try
        {
            return await JoinAsync(request, context);
        }
        finally
        {
            if (heldBytes > 0)
                share.Release(heldBytes);
        }
    }

    private async ValueTask<JoinGroupResponse> JoinAsync(JoinGroupRequest request, RequestContext context)
    {
        var joining = groups.JoinAsync(request, context.Version, GroupApis.ClientOf(context), context.Requester);
        context.ReleaseRequest();
        var response = await joining;
        if (context.Version < NullProtocolVersion)
            response.ProtocolName ??= "";
        return response;
    }
}

/// <summary>
/// Handles SyncGroup 0-5: stores the group leader's assignment, and returns each member's share once the assignment is committed.
/// </summary>
/// <param name="waiting">The budget charged for large requests while they wait. If it is exhausted, the member rejoins.</param>
public sealed class SyncGroupHandler(GroupCoordinator groups, MemoryBudget waiting) : ApiHandler<SyncGroupRequest, SyncGroupResponse>
{
    /// <summary>The first SyncGroup version that must include the protocol type and name (KIP-559).</summary>
    private const short ProtocolVersion = 5;

    protected override Admission Authorize(SyncGroupRequest request, RequestContext context) =>
        Require(context.Access.CheckGroupMember(request.GroupId), fault => new() { ErrorCode = fault.Code });

    protected override async ValueTask<SyncGroupResponse?> HandleAsync(SyncGroupRequest request, RequestContext context)
    {
        if (context.Version >= ProtocolVersion && (request.ProtocolType is null || request.ProtocolName is null))
            return new SyncGroupResponse { ErrorCode = ErrorCode.InconsistentGroupProtocol };
        var heldBytes = GroupApis.BudgetedBytesOf(context);
        var share = waiting.ShareOf(context.Caller.Principal);
        if (!GroupApis.TryBudgetWait(context, share, heldBytes))
            return new SyncGroupResponse { ErrorCode = ErrorCode.RebalanceInProgress };
        try
        {
            var syncing = groups.SyncAsync(request);
            context.ReleaseRequest();
            return await syncing;
        }
        finally
        {
            if (heldBytes > 0)
                share.Release(heldBytes);
        }
    }
}

/// <summary>Handles Heartbeat 0-4: renews a group member's session. REBALANCE_IN_PROGRESS tells the member to rejoin.</summary>
public sealed class HeartbeatHandler(GroupCoordinator groups) : ApiHandler<HeartbeatRequest, HeartbeatResponse>
{
    protected override Admission Authorize(HeartbeatRequest request, RequestContext context) =>
        Require(context.Access.CheckGroupMember(request.GroupId), fault => new() { ErrorCode = fault.Code });

    protected override async ValueTask<HeartbeatResponse?> HandleAsync(HeartbeatRequest request, RequestContext context) =>
        await groups.HeartbeatAsync(request);
}

/// <summary>
/// Handles LeaveGroup 0-5: removes a member from its group. From version 3, removes several members and returns an error code for each
/// (KIP-345).
/// </summary>
public sealed class LeaveGroupHandler(GroupCoordinator groups) : ApiHandler<LeaveGroupRequest, LeaveGroupResponse>
{
    /// <summary>The first version that names several members.</summary>
    private const short SeveralMembersVersion = 3;

    protected override Admission Authorize(LeaveGroupRequest request, RequestContext context) =>
        Require(context.Access.CheckGroupMember(request.GroupId), fault => new() { ErrorCode = fault.Code });

    protected override async ValueTask<LeaveGroupResponse?> HandleAsync(LeaveGroupRequest request, RequestContext context)
    {
        if (context.Version >= SeveralMembersVersion)
            return await groups.LeaveAsync(request);
        request.Members = [new() { MemberId = request.MemberId }];
        var response = await groups.LeaveAsync(request);
        if (response.ErrorCode == ErrorCode.None && response.Members.Count > 0)
            response.ErrorCode = response.Members[0].ErrorCode;
        response.Members = [];
        return response;
    }
}

/// <summary>
/// Handles ListGroups 0-5: lists the groups that this node coordinates. Supports filtering by state (version 4, KIP-518) and type (version
/// 5, KIP-848).
/// </summary>
public sealed class ListGroupsHandler(GroupCoordinator groups, GroupMonitor monitor) : ApiHandler<ListGroupsRequest, ListGroupsResponse>
{
    protected override Admission Authorize(ListGroupsRequest request, RequestContext context) =>
        context.Access.ListsAllGroups()
            ? Allowed
            : Filter(response => response.Groups.RemoveAll(group => !context.Access.ListsGroup(group.GroupId)));

    protected override async ValueTask<ListGroupsResponse?> HandleAsync(ListGroupsRequest request, RequestContext context) =>
        request.WantsOwnTypes ? monitor.WithLossRanks(await groups.ListGroupsAsync(request)) : await groups.ListGroupsAsync(request);
}

/// <summary>
/// Handles DescribeGroups 0-6: returns each group's state and members. A nonexistent group is reported as Dead, with an error from version
/// 6 (KIP-1043).
/// </summary>
public sealed class DescribeGroupsHandler(GroupCoordinator groups) : ApiHandler<DescribeGroupsRequest, DescribeGroupsResponse>
{
    protected override Admission Authorize(DescribeGroupsRequest request, RequestContext context) =>
        Split(
            request.Groups,
            id => context.Access.CheckGroupDescription(id),
            (response, id, fault) => response.Groups.Add(new() { GroupId = id, ErrorCode = fault.Code })
        );

    protected override async ValueTask<DescribeGroupsResponse?> HandleAsync(DescribeGroupsRequest request, RequestContext context)
    {
        var response = await groups.DescribeGroupsAsync(request, context.Version);
        foreach (var group in response.Groups.Where(group => request.IncludeAuthorizedOperations && group.ErrorCode == ErrorCode.None))
            group.AuthorizedOperations = context.Access.OperationsOn(Resource.Group(group.GroupId));
        return response;
    }
}

/// <summary>DeleteGroups 0-3: deletes groups without members, together with their committed offsets.</summary>
public sealed class DeleteGroupsHandler(GroupCoordinator groups, Queueing queues) : ApiHandler<DeleteGroupsRequest, DeleteGroupsResponse>
{
    protected override Admission Authorize(DeleteGroupsRequest request, RequestContext context) =>
        Split(
            request.GroupsNames,
            id => context.Access.CheckGroupDeletion(id),
            (response, id, fault) => response.Results.Add(new() { GroupId = id, ErrorCode = fault.Code })
        );

    protected override IEnumerable<string> ChangesOf(DeleteGroupsRequest request, DeleteGroupsResponse response) =>
        response.Results.Where(group => group.ErrorCode == ErrorCode.None).Select(group => $"deleted group/{group.GroupId}");

    protected override async ValueTask<DeleteGroupsResponse?> HandleAsync(DeleteGroupsRequest request, RequestContext context)
    {
        // A share group first loses its states. If that fails, the coordinator refuses to delete it.
        var ids = request.GroupsNames.Distinct(StringComparer.Ordinal).ToList();
        var faults = await ids.Select(id => queues.DeleteOffsetsAsync(id, topicIds: null, context.Requester)).InOrderAsync();
        var inUse = ids.Where((_, index) => faults[index]?.Code == ErrorCode.NonEmptyGroup).ToHashSet(StringComparer.Ordinal);
        var response = await groups.DeleteGroupsAsync(request, context.Requester);
        // The coordinator sees no members in the group of an AMQP queue, and would have the client try again.
        foreach (var result in response.Results.Where(result => result.ErrorCode != ErrorCode.None && inUse.Contains(result.GroupId)))
            result.ErrorCode = ErrorCode.NonEmptyGroup;
        return response;
    }
}
