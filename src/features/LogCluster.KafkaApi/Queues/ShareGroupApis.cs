using LogCluster.Coordinators.Groups.Share;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.KafkaApi.Groups;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Authorization;
using LogCluster.Node.Coordination;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Queues;

/// <summary>ShareGroupHeartbeat 1: lets a member join, stay in and leave a share group.</summary>
public sealed class ShareGroupHeartbeatHandler(Queueing queues, GroupProtocol protocol, CoordinatorTopic shareStateTopic)
    : ApiHandler<ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse>
{
    protected override Admission Authorize(ShareGroupHeartbeatRequest request, RequestContext context) =>
        Require(context.Access.CheckGroupMember(request.GroupId, request.SubscribedTopicNames), fault => new() { ErrorCode = fault.Code });

    protected override async ValueTask<ShareGroupHeartbeatResponse?> HandleAsync(ShareGroupHeartbeatRequest request, RequestContext context)
    {
        if (protocol.CheckEnabled() is { } fault)
            return new() { ErrorCode = fault.Code, ErrorMessage = protocol.Refuse(context, fault) };
        if (queues.FaultOfKafkaMember(request.GroupId) is { } conflict)
            return new() { ErrorCode = conflict.Code, ErrorMessage = conflict.Message };
        await shareStateTopic.FindOrCreateAsync();
        return await queues.Groups.HeartbeatAsync(request, GroupApis.ClientOf(context), context.Requester);
    }
}

/// <summary>Handles ShareGroupDescribe 1: returns each share group's epochs, members and assigned partitions.</summary>
public sealed class ShareGroupDescribeHandler(ShareGroupService groups, GroupProtocol protocol)
    : ApiHandler<ShareGroupDescribeRequest, ShareGroupDescribeResponse>
{
    protected override Admission Authorize(ShareGroupDescribeRequest request, RequestContext context) =>
        Split(
            request.GroupIds,
            id => context.Access.CheckGroupDescription(id),
            (response, id, fault) => response.Groups.Add(new() { GroupId = id, ErrorCode = fault.Code })
        );

    protected override async ValueTask<ShareGroupDescribeResponse?> HandleAsync(ShareGroupDescribeRequest request, RequestContext context)
    {
        if (protocol.CheckEnabled() is { } disabled)
            return new() { Groups = request.GroupIds.ConvertAll(id => ShareGroupService.Undescribed(id, disabled)) };
        var response = await groups.DescribeAsync(request);
        response.Groups = response.Groups.ConvertAll(group =>
            context.Access.CheckGroupTopics(
                group.Members.SelectMany(member => member.Assignment.TopicPartitions, (_, topic) => topic.TopicName)
            )
                is { } fault
                ? ShareGroupService.Undescribed(group.GroupId, fault)
                : group
        );
        foreach (var group in response.Groups.Where(group => request.IncludeAuthorizedOperations && group.ErrorCode == ErrorCode.None))
            group.AuthorizedOperations = context.Access.OperationsOn(Resource.Group(group.GroupId));
        return response;
    }
}
