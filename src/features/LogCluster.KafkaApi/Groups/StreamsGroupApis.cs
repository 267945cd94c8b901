using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Groups.Streams;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Groups;

/// <summary>
/// StreamsGroupHeartbeat 0-1: lets a member join, stay in and leave a streams group. It creates missing internal topics with the member's
/// permissions.
/// </summary>
public sealed class StreamsGroupHeartbeatHandler(TopicService topicService, GroupCoordinator groups, GroupProtocol protocol)
    : ApiHandler<StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse>
{
    protected override Admission Authorize(StreamsGroupHeartbeatRequest request, RequestContext context) =>
        Require(context.Access.CheckGroupMember(request.GroupId, request.Topology?.Subtopologies.SelectMany(TopicsOf)), fault =>
            new() { ErrorCode = fault.Code }
        );

    private static IEnumerable<string> TopicsOf(StreamsGroupHeartbeatRequest.Subtopology part) =>
        [
            .. part.SourceTopics,
            .. part.RepartitionSinkTopics,
            .. part.RepartitionSourceTopics.Concat(part.StateChangelogTopics).Select(topic => topic.Name),
        ];

    protected override async ValueTask<StreamsGroupHeartbeatResponse?> HandleAsync(
        StreamsGroupHeartbeatRequest request,
        RequestContext context
    )
    {
        if (protocol.CheckEnabled() is { } fault)
            return new() { ErrorCode = fault.Code, ErrorMessage = protocol.Refuse(context, fault) };
        var result = await groups.Streams.HeartbeatAsync(request, context.Version, GroupApis.ClientOf(context), context.Requester);
        if (result.MissingTopics.Count > 0)
        {
            var failure = await CreateAsync(result.MissingTopics, context);
            if (failure is not null)
                result.Explain(failure);
        }
        return result.Response;
    }

    /// <summary>Creates missing internal topics. Returns the failure reason, or null; the next heartbeat retries.</summary>
    private async Task<string?> CreateAsync(IReadOnlyList<CreateTopicsRequest.CreatableTopic> topics, RequestContext context)
    {
        if (topics.Any(topic => topic.Configs.Exists(config => config.Name == ExchangeSettings.TypeKey)))
            return "an internal topic cannot be an exchange.";
        var created = await topicService.CreateAsync(context.Sender, new() { Topics = [.. topics] });
        return created.Topics.Find(topic => topic.ErrorCode is not (ErrorCode.None or ErrorCode.TopicAlreadyExists)) switch
        {
            null => null,
            { ErrorCode: ErrorCode.TopicAuthorizationFailed } denied =>
                $"{context.Caller.Principal} requires the permission CREATE on topic {denied.Name}.",
            var failed when ControllerFaults.Includes(failed.ErrorCode) => "no controller is available to create them.",
            var failed => $"{failed.Name} cannot be created: {failed.ErrorMessage}",
        };
    }
}

/// <summary>Handles StreamsGroupDescribe 0-1: returns each streams group's topology, members and tasks.</summary>
public sealed class StreamsGroupDescribeHandler(GroupCoordinator groups, GroupProtocol protocol)
    : ApiHandler<StreamsGroupDescribeRequest, StreamsGroupDescribeResponse>
{
    private const sbyte DescriptionNotStored = 1;

    protected override Admission Authorize(StreamsGroupDescribeRequest request, RequestContext context) =>
        Split(
            request.GroupIds,
            id => context.Access.CheckGroupDescription(id),
            (response, id, fault) => response.Groups.Add(new() { GroupId = id, ErrorCode = fault.Code })
        );

    protected override async ValueTask<StreamsGroupDescribeResponse?> HandleAsync(
        StreamsGroupDescribeRequest request,
        RequestContext context
    )
    {
        if (protocol.CheckEnabled() is { } disabled)
            return new() { Groups = request.GroupIds.ConvertAll(id => StreamsGroupService.Undescribed(id, disabled)) };
        var response = await groups.Streams.DescribeAsync(request);
        response.Groups = response.Groups.ConvertAll(group =>
            context.Access.CheckGroupTopics(group.Topology?.Subtopologies?.SelectMany(TopicsOf) ?? []) is { } fault
                ? StreamsGroupService.Undescribed(group.GroupId, fault)
                : group
        );
        foreach (var group in response.Groups.Where(group => group.ErrorCode == ErrorCode.None))
        {
            if (request.IncludeAuthorizedOperations)
                group.AuthorizedOperations = context.Access.OperationsOn(Resource.Group(group.GroupId));
            if (request.IncludeTopologyDescription)
                group.TopologyDescriptionStatus = DescriptionNotStored;
        }
        return response;
    }

    private static IEnumerable<string> TopicsOf(StreamsGroupDescribeResponse.Subtopology part) =>
        [
            .. part.SourceTopics,
            .. part.RepartitionSinkTopics,
            .. part.RepartitionSourceTopics.Concat(part.StateChangelogTopics).Select(topic => topic.Name),
        ];
}

/// <summary>Rejects StreamsGroupTopologyDescriptionUpdate 0, as Kafka does when no topology description plugin is configured.</summary>
public sealed class TopologyDescriptionHandler(GroupProtocol protocol)
    : ApiHandler<StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse>
{
    private static readonly Fault NotStored = new(
        ErrorCode.UnsupportedVersion,
        "This broker stores no topology descriptions. Print Topology.describe() in the application instead."
    );

    protected override Admission Authorize(StreamsGroupTopologyDescriptionUpdateRequest request, RequestContext context) =>
        Require(context.Access.CheckGroupMember(request.GroupId), fault => new() { ErrorCode = fault.Code });

    protected override ValueTask<StreamsGroupTopologyDescriptionUpdateResponse?> HandleAsync(
        StreamsGroupTopologyDescriptionUpdateRequest request,
        RequestContext context
    ) =>
        new(
            new StreamsGroupTopologyDescriptionUpdateResponse
            {
                ErrorCode = NotStored.Code,
                ErrorMessage = protocol.Refuse(context, NotStored),
            }
        );
}
