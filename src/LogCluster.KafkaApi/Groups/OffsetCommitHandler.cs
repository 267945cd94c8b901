using LogCluster.Coordinators.Groups;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Groups;

/// <summary>
/// OffsetCommit 2-10: stores offsets of a group, by topic name or (10+) id. Each partition that does not exist gets an error here; the
/// group decides on the rest. Versions 2-4 may set their own retention.
/// </summary>
public sealed class OffsetCommitHandler(GroupCoordinator groups, MetadataCache metadata)
    : ApiHandler<OffsetCommitRequest, OffsetCommitResponse>
{
    /// <summary>The first version with topic ids (KIP-516).</summary>
    private const short TopicIdVersion = 10;

    protected override Admission Authorize(OffsetCommitRequest request, RequestContext context)
    {
        var ofGroup = context.Access.Check(AclOperation.Read, Resource.Group(request.GroupId));
        return Split(
            request.Topics,
            topic => ofGroup ?? context.Access.CheckTopic(AclOperation.Read, context.Version >= TopicIdVersion, topic.TopicId, topic.Name),
            (response, topic, fault) =>
                response.Topics.Add(
                    new()
                    {
                        Name = topic.Name,
                        TopicId = topic.TopicId,
                        Partitions = topic.Partitions.ConvertAll(partition => new OffsetCommitResponse.OffsetCommitResponsePartition
                        {
                            PartitionIndex = partition.PartitionIndex,
                            ErrorCode = fault.Code,
                        }),
                    }
                )
        );
    }

    protected override async ValueTask<OffsetCommitResponse?> HandleAsync(OffsetCommitRequest request, RequestContext context)
    {
        var byId = context.Version >= TopicIdVersion;
        var response = new OffsetCommitResponse();
        var known = new List<OffsetCommitRequest.OffsetCommitRequestTopic>();
        foreach (var asked in request.Topics)
        {
            if (Resolve(asked, byId, response) is { } topic)
                known.Add(topic);
        }

        if (known.Count == 0)
            return response;
        request.Topics = known;
        var committed = await groups.CommitOffsetsAsync(request, context.Version, context.Requester);
        foreach (var topic in committed.Topics)
            ResultOf(response, topic.Name, topic.TopicId).Partitions.AddRange(topic.Partitions);
        return response;
    }

    /// <summary>The topic with name, id and existing partitions; null if none exists. The others get their errors here.</summary>
    private OffsetCommitRequest.OffsetCommitRequestTopic? Resolve(
        OffsetCommitRequest.OffsetCommitRequestTopic asked,
        bool byId,
        OffsetCommitResponse response
    )
    {
        var image = metadata.Current;
        var topic = byId ? image.FindTopic(asked.TopicId) : image.FindTopic(asked.Name);
        var unknownTopic = byId ? ErrorCode.UnknownTopicId : ErrorCode.UnknownTopicOrPartition;
        var existing = new List<OffsetCommitRequest.OffsetCommitRequestPartition>();
        foreach (var partition in asked.Partitions)
        {
            if (topic?.Partitions.ContainsKey(partition.PartitionIndex) == true)
            {
                existing.Add(partition);
                continue;
            }

            var error = topic is null ? unknownTopic : ErrorCode.UnknownTopicOrPartition;
            ResultOf(response, topic?.Name ?? asked.Name, topic?.Id ?? asked.TopicId)
                .Partitions.Add(new() { PartitionIndex = partition.PartitionIndex, ErrorCode = error });
        }

        return existing.Count == 0
            ? null
            : new()
            {
                Name = topic!.Name,
                TopicId = topic.Id,
                Partitions = existing,
            };
    }

    private static OffsetCommitResponse.OffsetCommitResponseTopic ResultOf(OffsetCommitResponse response, string name, Uuid id)
    {
        if (response.Topics.Find(topic => topic.Name == name && topic.TopicId == id) is not { } answer)
            response.Topics.Add(answer = new() { Name = name, TopicId = id });
        return answer;
    }
}
