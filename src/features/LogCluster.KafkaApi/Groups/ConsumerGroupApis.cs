using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Groups.Consumer;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Authorization;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Groups;

/// <summary>
/// ConsumerGroupHeartbeat 0-1: lets a member join, stay in and leave a group. Version 1 adds regex subscriptions and client-generated
/// member ids.
/// </summary>
public sealed class ConsumerGroupHeartbeatHandler(GroupCoordinator groups, GroupProtocol protocol)
    : ApiHandler<ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse>
{
    protected override Admission Authorize(ConsumerGroupHeartbeatRequest request, RequestContext context) =>
        Require(context.Access.CheckGroupMember(request.GroupId, request.SubscribedTopicNames), fault => new() { ErrorCode = fault.Code });

    protected override async ValueTask<ConsumerGroupHeartbeatResponse?> HandleAsync(
        ConsumerGroupHeartbeatRequest request,
        RequestContext context
    )
    {
        if (protocol.CheckEnabled() is { } fault)
            return new() { ErrorCode = fault.Code, ErrorMessage = protocol.Refuse(context, fault) };
        var access = context.Access;
        return await groups.Consumers.HeartbeatAsync(
            request,
            context.Version,
            GroupApis.ClientOf(context),
            topic => access.Allows(AclOperation.Describe, Resource.Topic(topic)),
            context.Requester
        );
    }
}

/// <summary>
/// Handles ConsumerGroupDescribe 0-1: returns each group's epochs, members and assignments. Version 1 identifies members that use the
/// classic protocol.
/// </summary>
public sealed class ConsumerGroupDescribeHandler(GroupCoordinator groups, GroupProtocol protocol)
    : ApiHandler<ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse>
{
    protected override Admission Authorize(ConsumerGroupDescribeRequest request, RequestContext context) =>
        Split(
            request.GroupIds,
            id => context.Access.CheckGroupDescription(id),
            (response, id, fault) => response.Groups.Add(new() { GroupId = id, ErrorCode = fault.Code })
        );

    protected override async ValueTask<ConsumerGroupDescribeResponse?> HandleAsync(
        ConsumerGroupDescribeRequest request,
        RequestContext context
    )
    {
        if (protocol.CheckEnabled() is { } disabled)
            return new() { Groups = request.GroupIds.ConvertAll(id => ConsumerGroupService.Undescribed(id, disabled)) };
        var response = await groups.Consumers.DescribeAsync(request);
        response.Groups = response.Groups.ConvertAll(group =>
            context.Access.CheckGroupTopics(TopicsOf(group)) is { } fault ? ConsumerGroupService.Undescribed(group.GroupId, fault) : group
        );
        foreach (var group in response.Groups.Where(group => request.IncludeAuthorizedOperations && group.ErrorCode == ErrorCode.None))
            group.AuthorizedOperations = context.Access.OperationsOn(Resource.Group(group.GroupId));
        return response;
    }

    private static IEnumerable<string> TopicsOf(ConsumerGroupDescribeResponse.DescribedGroup group) =>
        group.Members.SelectMany(
            member => member.Assignment.TopicPartitions.Concat(member.TargetAssignment.TopicPartitions),
            (_, topic) => topic.TopicName
        );
}
