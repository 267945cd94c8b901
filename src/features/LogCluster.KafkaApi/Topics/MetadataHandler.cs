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
        response.Topics = wanted is null
            ?
            [
                .. image
                    .Topics.Values.Where(topic =>
                        (request.WantsHidden || !image.IsHidden(topic.Name))
                        && access.Allows(AclOperation.Describe, Resource.Topic(topic.Name))
                    )
                    .Select(topic => Describe(image, topic)),
            ]
            :
            [
                .. wanted
                    .DistinctBy(topic => (topic.TopicId.IsZero ? topic.Name : null, topic.TopicId))
                    .Select(topic => Find(image, topic, failures, context, request.WantsHidden)),
            ];
        foreach (
            var topic in response.Topics.Where(topic =>
                request.IncludeTopicAuthorizedOperations && topic.ErrorCode != ErrorCode.TopicAuthorizationFailed
            )
        )
            topic.TopicAuthorizedOperations = access.OperationsOn(Resource.Topic(topic.Name ?? ""));
        // A gateway gives its client another address.
        if (context is { Relay.Router: null, Connection.Forwarded: null })
            context.Table.Stranded?.OnMetadata(request, response, context);
        return response;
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
            .Where(name => StandbyTopics.FaultOfCreation(name, image) is null)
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

    private static MetadataResponse.MetadataResponseTopic Find(
        MetadataImage image,
        MetadataRequest.MetadataRequestTopic wanted,
        SortedDictionary<string, ErrorCode>? failures,
        RequestContext context,
        bool wantsHidden
    )
    {
        var byId = wanted.Name is null || !wanted.TopicId.IsZero;
        var topic = byId ? image.FindTopic(wanted.TopicId) : image.FindTopic(wanted.Name!);
        var denial = context.Access.CheckTopic(AclOperation.Describe, byId, wanted.TopicId, wanted.Name);
        if (topic is not null && denial is null && (wantsHidden || !image.IsHidden(topic.Name)))
            return Describe(image, topic);
        if (topic is not null && denial is null && !byId)
            return DescribeHidden(image, topic);
        var error =
            byId ? ErrorCode.UnknownTopicId
            : TopicNames.FaultOf(wanted.Name!) is not null ? ErrorCode.InvalidTopicException
            : failures is not null && failures.TryGetValue(wanted.Name!, out var failure) ? failure
            : ErrorCode.UnknownTopicOrPartition;
        var unnamed = context.Version >= NullNameVersion ? null : "";
        return new()
        {
            ErrorCode = denial?.Code ?? error,
            Name = byId ? unnamed : wanted.Name,
            TopicId = wanted.TopicId,
        };
    }

    /// <summary>
    /// Describes a hidden topic as having no leaders. After an error for the whole topic, librdkafka postpones its next
    /// JoinGroup request, and so stops consuming its other topics.
    /// </summary>
    private static MetadataResponse.MetadataResponseTopic DescribeHidden(MetadataImage image, TopicImage topic)
    {
        var described = Describe(image, topic);
        foreach (var partition in described.Partitions)
            (partition.ErrorCode, partition.LeaderId) = (ErrorCode.LeaderNotAvailable, NodeId.None.Value);
        return described;
    }

    private static MetadataResponse.MetadataResponseTopic Describe(MetadataImage image, TopicImage topic) =>
        new()
        {
            Name = topic.Name,
            TopicId = topic.Id,
            IsInternal = SystemTopic.IsInternalName(topic.Name),
            Partitions = [.. topic.Partitions.Select(partition => Describe(image, partition.Key, partition.Value))],
        };

    private static MetadataResponse.MetadataResponsePartition Describe(MetadataImage image, int index, PartitionImage partition) =>
        new()
        {
            PartitionIndex = index,
            ErrorCode = image.LeaderForClients(partition) == NodeId.None ? ErrorCode.LeaderNotAvailable : ErrorCode.None,
            LeaderId = image.LeaderForClients(partition).Value,
            LeaderEpoch = partition.LeaderEpoch.Value,
            ReplicaNodes = [.. partition.Replicas.Select(id => id.Value)],
            IsrNodes = [.. partition.InSyncReplicas.Select(id => id.Value)],
            OfflineReplicas = [.. image.OfflineReplicas(partition).Select(id => id.Value)],
        };
}
