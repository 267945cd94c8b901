using LogCluster.Coordinators.Groups;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Authorization;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Groups;

/// <summary>The checks and limits that the handlers of all types of groups share.</summary>
internal static class GroupApis
{
    /// <summary>
    /// The largest request that may wait without budgeted memory. It fits a subscription to hundreds of topics, so large requests cannot
    /// block ordinary ones.
    /// </summary>
    private const int UnbudgetedBytesMax = 16 << 10;

    public static int BudgetedBytesOf(RequestContext context) => context.RequestBytes > UnbudgetedBytesMax ? context.RequestBytes : 0;

    /// <summary>Acquires the memory for a wait for a rebalance. After true, the caller releases <paramref name="heldBytes"/>.</summary>
    public static bool TryBudgetWait(RequestContext context, MemoryBudget waiting, int heldBytes)
    {
        if (!context.TryBudgetWait())
            return false;
        return heldBytes == 0 || waiting.TryAcquire(heldBytes);
    }

    public static ClientIdentity ClientOf(RequestContext context) => new(context.ClientId ?? "", "/" + context.Caller.Host);
}

/// <summary>
/// JoinGroup 0-9: adds a member to its group and responds with the next generation. From version 4 on a dynamic member first gets an id
/// (KIP-394), from 5 on there are static members (KIP-345), from 9 on the coordinator may tell a leader to skip the assignment (KIP-814).
/// </summary>
/// <param name="waiting">A large join needs its size from this budget until the rebalance ends. Without room its client retries.</param>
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
/// SyncGroup 0-5: takes the assignment from the leader of the generation, and answers each member with its part once that is committed.
/// </summary>
/// <param name="waiting">A large sync needs its size from this budget while it waits. Without room its member joins again.</param>
public sealed class SyncGroupHandler(GroupCoordinator groups, MemoryBudget waiting) : ApiHandler<SyncGroupRequest, SyncGroupResponse>
{
    /// <summary>The first version that must name type and protocol (KIP-559).</summary>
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

/// <summary>Heartbeat 0-4: keeps the session of a member. REBALANCE_IN_PROGRESS asks the member to join again.</summary>
public sealed class HeartbeatHandler(GroupCoordinator groups) : ApiHandler<HeartbeatRequest, HeartbeatResponse>
{
    protected override Admission Authorize(HeartbeatRequest request, RequestContext context) =>
        Require(context.Access.CheckGroupMember(request.GroupId), fault => new() { ErrorCode = fault.Code });

    protected override async ValueTask<HeartbeatResponse?> HandleAsync(HeartbeatRequest request, RequestContext context) =>
        await groups.HeartbeatAsync(request);
}

/// <summary>LeaveGroup 0-5: removes a member, from version 3 on several with an error each (KIP-345).</summary>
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
/// ListGroups 0-5: the groups that this node coordinates. The request may filter by state (version 4, KIP-518) and by type (5, KIP-848).
/// </summary>
public sealed class ListGroupsHandler(GroupCoordinator groups) : ApiHandler<ListGroupsRequest, ListGroupsResponse>
{
    protected override Admission Authorize(ListGroupsRequest request, RequestContext context) =>
        context.Access.ListsAllGroups()
            ? Allowed
            : Filter(response => response.Groups.RemoveAll(group => !context.Access.ListsGroup(group.GroupId)));

    protected override async ValueTask<ListGroupsResponse?> HandleAsync(ListGroupsRequest request, RequestContext context) =>
        await groups.ListGroupsAsync(request);
}

/// <summary>
/// DescribeGroups 0-6: state and members. A group that does not exist is Dead, and from version 6 on also an error (KIP-1043).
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
