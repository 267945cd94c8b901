using LogCluster.Coordinators.Groups;
using LogCluster.Core;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Groups;

/// <summary>
/// OffsetDelete 0 (KIP-496): deletes committed offsets of topics to which no member subscribes. Each partition that does not exist gets an
/// error.
/// </summary>
public sealed class OffsetDeleteHandler(GroupCoordinator groups, MetadataCache metadata)
    : ApiHandler<OffsetDeleteRequest, OffsetDeleteResponse>
{
    protected override Admission Authorize(OffsetDeleteRequest request, RequestContext context) =>
        Require(context.Access.CheckGroupDeletion(request.GroupId), fault => new() { ErrorCode = fault.Code })
            .Then(() =>
                Split(
                    request.Topics,
                    topic => context.Access.CheckOffsetChange(topic.Name),
                    (response, topic, fault) =>
                    {
                        if (response.ErrorCode == ErrorCode.None)
                            response.Topics.Add(Reject(topic.Name, topic.Partitions, fault.Code));
                    }
                )
            );

    protected override IEnumerable<string> ChangesOf(OffsetDeleteRequest request, OffsetDeleteResponse response) =>
        from topic in response.Topics
        where topic.Partitions.Exists(partition => partition.ErrorCode == ErrorCode.None)
        select $"deleted offsets of group/{request.GroupId} for topic/{topic.Name}";

    protected override async ValueTask<OffsetDeleteResponse?> HandleAsync(OffsetDeleteRequest request, RequestContext context)
    {
        var image = metadata.Current;
        var known = new List<OffsetDeleteRequest.OffsetDeleteRequestTopic>();
        var unknown = new List<OffsetDeleteResponse.OffsetDeleteResponseTopic>();
        foreach (var topic in request.Topics)
        {
            var partitions = image.FindTopic(topic.Name)?.Partitions;
            var (there, missing) = (
                topic.Partitions.Where(Exists).ToList(),
                topic.Partitions.Where(partition => !Exists(partition)).ToList()
            );
            if (there.Count > 0 || missing.Count == 0)
                known.Add(new() { Name = topic.Name, Partitions = there });
            if (missing.Count > 0)
                unknown.Add(Reject(topic.Name, missing, ErrorCode.UnknownTopicOrPartition));

            bool Exists(OffsetDeleteRequest.OffsetDeleteRequestPartition partition) =>
                partitions?.ContainsKey(partition.PartitionIndex) == true;
        }

        // Ask the group even if nothing is left to delete: a missing group is the first error to report.
        request.Topics = known;
        var response = await groups.DeleteOffsetsAsync(request, context.Requester);
        if (response.ErrorCode == ErrorCode.None)
            Merge(response, unknown);
        return response;
    }

    private static void Merge(OffsetDeleteResponse response, List<OffsetDeleteResponse.OffsetDeleteResponseTopic> unknown)
    {
        var byName = response
            .Topics.DistinctBy(topic => topic.Name, StringComparer.Ordinal)
            .ToDictionary(topic => topic.Name, StringComparer.Ordinal);
        foreach (var topic in unknown)
        {
            if (byName.TryAdd(topic.Name, topic))
                response.Topics.Add(topic);
            else
                byName[topic.Name].Partitions.AddRange(topic.Partitions);
        }
    }

    private static OffsetDeleteResponse.OffsetDeleteResponseTopic Reject(
        string name,
        List<OffsetDeleteRequest.OffsetDeleteRequestPartition> partitions,
        ErrorCode error
    ) =>
        new()
        {
            Name = name,
            Partitions = partitions.ConvertAll(partition => new OffsetDeleteResponse.OffsetDeleteResponsePartition
            {
                PartitionIndex = partition.PartitionIndex,
                ErrorCode = error,
            }),
        };
}
