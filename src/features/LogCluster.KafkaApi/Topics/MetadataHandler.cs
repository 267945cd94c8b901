using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Topics;

/// <summary>
/// Handles Metadata 0-13: describes brokers and topics. Topics are selected by name, or by id from version 10. If the client and
/// <c>auto.create.topics.enable</c> allow it, missing topics are created and included in the same response.
/// </summary>
public sealed class MetadataHandler(
    TopicService topicService,
    MetadataCache metadata,
    AdvertisedListeners advertised,
    NodeConfig config,
    string clusterId
) : ApiHandler<MetadataRequest, MetadataResponse>
{
    /// <summary>The first version in which a topic with an unknown id has a null name instead of an empty one.</summary>
    private const short NullNameVersion = 12;

    private readonly bool _autoCreate = config.AutoCreateTopicsEnable;
    private readonly TopicDescriptions _descriptions = new();

    protected override Admission Authorize(MetadataRequest request, RequestContext context) => CheckedByHandler;

    protected override async ValueTask<MetadataResponse?> HandleAsync(MetadataRequest request, RequestContext context)
    {
        // Version 0 has no null list: there an empty one means all topics.
        var wanted = context.Version == 0 && request.Topics is { Count: 0 } ? null : request.Topics;
        var failures =
            wanted is not null && _autoCreate && request.AllowAutoTopicCreation ? await CreateMissingAsync(wanted, context) : null;
        var image = metadata.Current;
        var access = context.Access;
        var response = new MetadataResponse { ClusterId = clusterId };
        if (request.IncludeClusterAuthorizedOperations)
            response.ClusterAuthorizedOperations = access.OperationsOn(Resource.Cluster);
        // After an empty list, as in a restart of all nodes, librdkafka forgets every broker and never connects again.
        var areAllFenced = image.Brokers.Values.All(registered => registered.IsFenced);
        foreach (var registered in image.Brokers.Values.Where(registered => areAllFenced || !registered.IsFenced))
        {
            if (advertised.AddressOf(registered, context.Connection) is { } address)
                response.Brokers.Add(
                    new()
                    {
                        NodeId = registered.Id.Value,
                        Host = address.Host,
                        Port = address.Port,
                        Rack = registered.Rack,
                    }
                );
        }

        response.ControllerId = advertised.ControllerAmong([.. response.Brokers.Select(listed => listed.NodeId)]);
        // A gateway rewrites the leaders, and the authorized operations differ between users.
        var usesCache = context.Relay.Router is null && !request.IncludeTopicAuthorizedOperations;
        response.Topics = wanted is null
            ?
            [
                .. image
                    .Topics.Values.Where(topic => IsShown(topic) && access.Allows(AclOperation.Describe, Resource.Topic(topic.Name)))
                    .Select(Describe),
            ]
            : [.. wanted.DistinctBy(topic => (topic.TopicId.IsZero ? topic.Name : null, topic.TopicId)).Select(Find)];
        foreach (
            var topic in response.Topics.Where(topic =>
                request.IncludeTopicAuthorizedOperations && topic.ErrorCode != ErrorCode.TopicAuthorizationFailed
            )
        )
            topic.TopicAuthorizedOperations = access.OperationsOn(Resource.Topic(topic.Name ?? ""));
        // A gateway gives its client another address.
        if (context is { Relay.Router: null, Connection.Forwarded: null })
            context.Table.Stranded?.OnMetadata(response, context, LeadsRequestedPartition);
        return response;

        bool IsShown(TopicImage topic) => request.WantsHidden || !image.IsHidden(topic.Name);

        MetadataResponse.MetadataResponseTopic Describe(TopicImage topic) =>
            usesCache ? _descriptions.GetEncoded(image, topic, context.Version) : TopicDescriptions.Describe(image, topic);

        MetadataResponse.MetadataResponseTopic Find(MetadataRequest.MetadataRequestTopic entry)
        {
            var topic = IsById(entry) ? image.FindTopic(entry.TopicId) : image.FindTopic(entry.Name!);
            var denial = access.CheckTopic(AclOperation.Describe, IsById(entry), entry.TopicId, entry.Name);
            if (topic is not null && denial is null && IsShown(topic))
                return Describe(topic);
            if (topic is not null && denial is null && !IsById(entry))
                return TopicDescriptions.DescribeHidden(image, topic);
            return DescribeError(entry, denial, failures, context.Version);
        }

        bool LeadsRequestedPartition(NodeId broker) =>
            wanted is not null
            && response.Topics.Exists(described =>
                described.ErrorCode == ErrorCode.None
                && image.Topics[described.Name!] is var topic
                && IsShown(topic)
                && topic.Partitions.Values.Any(partition => image.LeaderForClients(partition) == broker)
            );
    }

    private async Task<SortedDictionary<string, ErrorCode>?> CreateMissingAsync(
        List<MetadataRequest.MetadataRequestTopic> wanted,
        RequestContext context
    )
    {
        var image = metadata.Current;
        var missing = wanted
            .Where(topic => topic.TopicId.IsZero && topic.Name is not null && image.FindTopic(topic.Name) is null)
            .Select(topic => topic.Name!)
            .Distinct(StringComparer.Ordinal)
            .Where(name => image.RoleOf(name).Refuses(TopicOperation.Create) is null)
            .Where(name => context.Access.Allows(AclOperation.Describe, Resource.Topic(name)))
            .ToList();
        if (missing.Count == 0)
            return null;
        var failures = new SortedDictionary<string, ErrorCode>(StringComparer.Ordinal);
        var created = await topicService.CreateMissingAsync(context.Sender, missing);
        foreach (var result in created.Topics.Where(result => result.ErrorCode != ErrorCode.None))
            failures[result.Name] = result.ErrorCode switch
            {
                ErrorCode.InvalidTopicException or ErrorCode.TopicAuthorizationFailed => result.ErrorCode,
                _ when ControllerFaults.Includes(result.ErrorCode) => ErrorCode.LeaderNotAvailable,
                _ => ErrorCode.UnknownTopicOrPartition,
            };

        return failures;
    }

    private static bool IsById(MetadataRequest.MetadataRequestTopic wanted) => wanted.Name is null || !wanted.TopicId.IsZero;

    private static MetadataResponse.MetadataResponseTopic DescribeError(
        MetadataRequest.MetadataRequestTopic wanted,
        Fault? denial,
        SortedDictionary<string, ErrorCode>? failures,
        short version
    )
    {
        var byId = IsById(wanted);
        var error =
            byId ? ErrorCode.UnknownTopicId
            : TopicNames.FaultOf(wanted.Name!) is not null ? ErrorCode.InvalidTopicException
            : failures is not null && failures.TryGetValue(wanted.Name!, out var failure) ? failure
            : ErrorCode.UnknownTopicOrPartition;
        var unnamed = version >= NullNameVersion ? null : "";
        return new()
        {
            ErrorCode = denial?.Code ?? error,
            Name = byId ? unnamed : wanted.Name,
            TopicId = wanted.TopicId,
        };
    }
}
