using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.KafkaApi.Groups;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Queues;

/// <summary>Handles AlterShareGroupOffsets 0: sets the start offsets of an empty share group, or skips individual records.</summary>
public sealed class AlterShareGroupOffsetsHandler(
    Queueing queues,
    GroupProtocol protocol,
    CoordinatorTopic shareStateTopic,
    MetadataCache metadata
) : ApiHandler<AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse>
{
    private static readonly Fault Negative = new(ErrorCode.InvalidRequest, "A start offset must not be negative.");

    protected override Admission Authorize(AlterShareGroupOffsetsRequest request, RequestContext context) =>
        Require(context.Access.CheckGroupCommit(request.GroupId), Rejected);

    protected override IEnumerable<string> ChangesOf(AlterShareGroupOffsetsRequest request, AlterShareGroupOffsetsResponse response) =>
        from topic in request.Topics.Zip(response.Responses)
        from partition in topic.First.Partitions.Zip(topic.Second.Partitions)
        where partition.Second.ErrorCode == ErrorCode.None
        let asked = partition.First
        select $"{(asked.SkippedOffset >= 0 ? $"skipped offset {asked.SkippedOffset}" : $"reset to offset {asked.StartOffset}")} "
            + $"for group/{request.GroupId} in topic/{topic.First.TopicName}, partition {asked.PartitionIndex}";

    protected override async ValueTask<AlterShareGroupOffsetsResponse?> HandleAsync(
        AlterShareGroupOffsetsRequest request,
        RequestContext context
    )
    {
        if (protocol.CheckEnabled() is { } disabled)
            return Rejected(disabled);
        var (response, startOffsets) = (new AlterShareGroupOffsetsResponse(), new Dictionary<TopicIdPartition, long>());
        var isSkip = IsSkip(request);
        foreach (var asked in request.Topics)
        {
            var denial = context.Access.Check(AclOperation.Read, Resource.Topic(asked.TopicName));
            var topic = denial is null ? metadata.Current.FindTopic(asked.TopicName) : null;
            response.Responses.Add(new() { TopicName = asked.TopicName, TopicId = topic?.Id ?? default });
            foreach (var partition in asked.Partitions)
            {
                var fault = topic?.Partitions.ContainsKey(partition.PartitionIndex) == true ? null : denial ?? Fault.UnknownTopic;
                var offset = isSkip ? partition.SkippedOffset : partition.StartOffset;
                fault ??= offset < 0 ? Negative : null;
                response
                    .Responses[^1]
                    .Partitions.Add(
                        new()
                        {
                            PartitionIndex = partition.PartitionIndex,
                            ErrorCode = fault?.Code ?? ErrorCode.None,
                            ErrorMessage = fault?.Message,
                        }
                    );
                if (fault is null)
                    startOffsets[new(topic!.Id, partition.PartitionIndex)] = offset;
            }
        }
        await shareStateTopic.FindOrCreateAsync();
        var failure = await queues.AlterOffsetsAsync(request.GroupId, startOffsets, isSkip, context.Requester);
        return failure is null ? response : Rejected(failure);
    }

    private static bool IsSkip(AlterShareGroupOffsetsRequest request) =>
        request.Topics.Exists(topic => topic.Partitions.Exists(partition => partition.SkippedOffset >= 0));

    private static AlterShareGroupOffsetsResponse Rejected(Fault fault) => new() { ErrorCode = fault.Code, ErrorMessage = fault.Message };
}

/// <summary>Handles DeleteShareGroupOffsets 0: deletes an empty share group's state for the requested topics.</summary>
public sealed class DeleteShareGroupOffsetsHandler(Queueing queues, GroupProtocol protocol, MetadataCache metadata)
    : ApiHandler<DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse>
{
    protected override Admission Authorize(DeleteShareGroupOffsetsRequest request, RequestContext context) =>
        Require(context.Access.CheckGroupDeletion(request.GroupId), Rejected);

    protected override IEnumerable<string> ChangesOf(DeleteShareGroupOffsetsRequest request, DeleteShareGroupOffsetsResponse response) =>
        from topic in response.Responses
        where topic.ErrorCode == ErrorCode.None
        select $"deleted the offsets of group/{request.GroupId} in topic/{topic.TopicName}";

    protected override async ValueTask<DeleteShareGroupOffsetsResponse?> HandleAsync(
        DeleteShareGroupOffsetsRequest request,
        RequestContext context
    )
    {
        if (protocol.CheckEnabled() is { } disabled)
            return Rejected(disabled);
        var response = new DeleteShareGroupOffsetsResponse();
        foreach (var name in request.Topics.Select(topic => topic.TopicName))
        {
            var topic = metadata.Current.FindTopic(name);
            var fault = context.Access.Check(AclOperation.Read, Resource.Topic(name)) ?? (topic is null ? Fault.UnknownTopic : null);
            response.Responses.Add(
                fault is null
                    ? new() { TopicName = name, TopicId = topic!.Id }
                    : new()
                    {
                        TopicName = name,
                        ErrorCode = fault.Code,
                        ErrorMessage = fault.Message,
                    }
            );
        }
        var failure = await queues.DeleteOffsetsAsync(
            request.GroupId,
            [.. response.Responses.Where(topic => topic.ErrorCode == ErrorCode.None).Select(topic => topic.TopicId)],
            context.Requester
        );
        return failure is null ? response : Rejected(failure);
    }

    private static DeleteShareGroupOffsetsResponse Rejected(Fault fault) => new() { ErrorCode = fault.Code, ErrorMessage = fault.Message };
}
