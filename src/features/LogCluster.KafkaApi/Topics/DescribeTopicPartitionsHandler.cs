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
/// Handles DescribeTopicPartitions 0 (KIP-966): describes the requested topics, or all topics, sorted by name. Responses are paginated by
/// partition count, with a cursor to the next page.
/// </summary>
public sealed class DescribeTopicPartitionsHandler(MetadataCache metadata, NodeConfig config)
    : ApiHandler<DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse>
{
    private readonly int _partitionsMax = config.MaxRequestPartitionSizeLimit;

    protected override Admission Authorize(DescribeTopicPartitionsRequest request, RequestContext context) => CheckedByHandler;

    protected override ValueTask<DescribeTopicPartitionsResponse?> HandleAsync(
        DescribeTopicPartitionsRequest request,
        RequestContext context
    )
    {
        var image = metadata.Current;
        var names =
            request.Topics.Count == 0
                ? image.Topics.Keys.Where(name =>
                    (request.WantsHidden || !image.IsHidden(name)) && context.Access.Allows(AclOperation.Describe, Resource.Topic(name))
                )
                : request.Topics.Select(topic => topic.Name).Distinct(StringComparer.Ordinal).Order(StringComparer.Ordinal);
        var cursor = request.Cursor;
        if (cursor is not null && FaultOf(cursor, request) is { } fault)
            return new(new DescribeTopicPartitionsResponse { Topics = [.. names.Select(name => Reject(name, fault))] });
        var left = Math.Max(Math.Min(request.ResponsePartitionLimit, _partitionsMax), 1);
        var response = new DescribeTopicPartitionsResponse();
        var unknown = new List<DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponseTopic>();
        foreach (var name in names.Where(name => cursor is null || string.CompareOrdinal(name, cursor.TopicName) >= 0))
        {
            if (context.Access.Check(AclOperation.Describe, Resource.Topic(name)) is { } denial)
            {
                unknown.Add(Reject(name, denial.Code));
                continue;
            }

            var operations = context.Access.OperationsOn(Resource.Topic(name));
            if (image.FindTopic(name) is not { } topic || (image.IsHidden(name) && !request.WantsHidden))
            {
                unknown.Add(Unknown(name, operations));
                continue;
            }

            var from = cursor?.TopicName == name ? cursor.PartitionIndex : 0;
            if (left == 0)
            {
                response.NextCursor = new() { TopicName = name, PartitionIndex = from };
                return new(response);
            }

            var page = topic.Partitions.Where(partition => partition.Key >= from).Take(left).ToList();
            left -= page.Count;
            response.Topics.Add(Describe(image, topic, operations, page));
            if (page.Count > 0 && page[^1].Key + 1 < topic.Partitions.Count)
            {
                response.NextCursor = new() { TopicName = name, PartitionIndex = page[^1].Key + 1 };
                return new(response);
            }
        }

        response.Topics.AddRange(unknown);
        return new(response);
    }

    private static ErrorCode? FaultOf(DescribeTopicPartitionsRequest.CursorData cursor, DescribeTopicPartitionsRequest request)
    {
        var isAsked = request.Topics.Count == 0 || request.Topics.Exists(topic => topic.Name == cursor.TopicName);
        return cursor.PartitionIndex < 0 || !isAsked ? ErrorCode.InvalidRequest : null;
    }

    private static DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponseTopic Reject(string name, ErrorCode error) =>
        new() { Name = name, ErrorCode = error };

    private static DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponseTopic Unknown(string name, int operations)
    {
        var topic = Reject(name, TopicNames.FaultOf(name) is null ? ErrorCode.UnknownTopicOrPartition : ErrorCode.InvalidTopicException);
        topic.TopicAuthorizedOperations = operations;
        return topic;
    }

    private static DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponseTopic Describe(
        MetadataImage image,
        TopicImage topic,
        int operations,
        IEnumerable<KeyValuePair<int, PartitionImage>> partitions
    ) =>
        new()
        {
            Name = topic.Name,
            TopicId = topic.Id,
            IsInternal = SystemTopic.IsInternalName(topic.Name),
            TopicAuthorizedOperations = operations,
            Partitions = [.. partitions.Select(partition => Describe(image, partition.Key, partition.Value))],
        };

    private static DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponsePartition Describe(
        MetadataImage image,
        int index,
        PartitionImage partition
    ) =>
        new()
        {
            PartitionIndex = index,
            ErrorCode = image.LeaderForClients(partition) == NodeId.None ? ErrorCode.LeaderNotAvailable : ErrorCode.None,
            LeaderId = image.LeaderForClients(partition).Value,
            LeaderEpoch = partition.LeaderEpoch.Value,
            ReplicaNodes = [.. partition.Replicas.Select(id => id.Value)],
            IsrNodes = [.. partition.InSyncReplicas.Select(id => id.Value)],
            OfflineReplicas = [.. image.OfflineReplicas(partition).Select(id => id.Value)],
            EligibleLeaderReplicas = [.. partition.EligibleLeaderReplicas.Select(id => id.Value)],
            LastKnownElr = [.. partition.LastKnownEligibleLeaderReplicas.Select(id => id.Value)],
        };
}
