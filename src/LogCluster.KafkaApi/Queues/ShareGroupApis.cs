using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Groups;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Queues;

/// <summary>The APIs of share groups (KIP-932) for clients. They need <c>share.version</c> 1.</summary>
internal static class ShareGroupApis
{
    public static IReadOnlyList<IApiHandler> Of(BrokerEnvironment node) =>
        [
            new ShareGroupHeartbeatHandler(node),
            new ShareGroupDescribeHandler(node),
            new ShareFetchHandler(node),
            new ShareAcknowledgeHandler(node),
            new DescribeShareGroupOffsetsHandler(node),
            new AlterShareGroupOffsetsHandler(node),
            new DeleteShareGroupOffsetsHandler(node),
        ];

    public static Fault? CheckEnabled(BrokerEnvironment node) => GroupApis.CheckEnabled(node, "share", FeatureLevels.ShareVersionName);
}

/// <summary>ShareGroupHeartbeat 1: the whole life of a member.</summary>
internal sealed class ShareGroupHeartbeatHandler(BrokerEnvironment node)
    : ApiHandler<ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse>
{
    private readonly CoordinatorTopic _stateTopic = FindCoordinatorHandler.ShareTopicOf(node);

    protected override Verdict Authorize(ShareGroupHeartbeatRequest request, RequestContext context) =>
        Require(GroupApis.CheckMember(context.Access, request.GroupId, request.SubscribedTopicNames), fault =>
            new() { ErrorCode = fault.Code }
        );

    protected override async ValueTask<ShareGroupHeartbeatResponse?> HandleAsync(ShareGroupHeartbeatRequest request, RequestContext context)
    {
        if (ShareGroupApis.CheckEnabled(node) is { } fault)
            return new() { ErrorCode = fault.Code, ErrorMessage = node.Refuse(context, fault) };
        await _stateTopic.FindOrCreateAsync();
        return await node.Queues.Groups.HeartbeatAsync(request, GroupApis.ClientOf(context), context.Requester);
    }
}

/// <summary>ShareGroupDescribe 1: epochs, members and their partitions.</summary>
internal sealed class ShareGroupDescribeHandler(BrokerEnvironment node) : ApiHandler<ShareGroupDescribeRequest, ShareGroupDescribeResponse>
{
    protected override Verdict Authorize(ShareGroupDescribeRequest request, RequestContext context) =>
        Split(
            request.GroupIds,
            id => context.Access.Check(AclOperation.Describe, Resource.Group(id)),
            (response, id, fault) => response.Groups.Add(new() { GroupId = id, ErrorCode = fault.Code })
        );

    protected override async ValueTask<ShareGroupDescribeResponse?> HandleAsync(ShareGroupDescribeRequest request, RequestContext context)
    {
        if (ShareGroupApis.CheckEnabled(node) is { } disabled)
            return new() { Groups = request.GroupIds.ConvertAll(id => Rejected(id, disabled)) };
        var response = await node.Queues.Groups.DescribeAsync(request);
        response.Groups = response.Groups.ConvertAll(group =>
            GroupApis.CheckVisible(
                context.Access,
                group.Members.SelectMany(member => member.Assignment.TopicPartitions, (_, topic) => topic.TopicName)
            )
                is { } fault
                ? Rejected(group.GroupId, fault)
                : group
        );
        foreach (var group in response.Groups.Where(group => request.IncludeAuthorizedOperations && group.ErrorCode == ErrorCode.None))
            group.AuthorizedOperations = context.Access.OperationsOn(Resource.Group(group.GroupId));
        return response;
    }

    private static ShareGroupDescribeResponse.DescribedGroup Rejected(string groupId, Fault fault) =>
        new()
        {
            GroupId = groupId,
            ErrorCode = fault.Code,
            ErrorMessage = fault.Message,
        };
}
