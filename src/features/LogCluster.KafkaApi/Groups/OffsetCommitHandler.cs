using LogCluster.Coordinators.Groups;
using LogCluster.Core;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Groups;

/// <summary>
/// Handles OffsetCommit 2-10: commits a group's offsets by topic name, or by topic id from version 10. Rejects nonexistent partitions, and
/// passes the rest to the group coordinator. Versions 2-4 may specify a retention time.
/// </summary>
public sealed class OffsetCommitHandler(GroupCoordinator groups, MetadataCache metadata)
    : ApiHandler<OffsetCommitRequest, OffsetCommitResponse>
{
    /// <summary>The first version with topic ids (KIP-516).</summary>
    private const short TopicIdVersion = 10;

    protected override Admission Authorize(OffsetCommitRequest request, RequestContext context)
    {
        var ofGroup = context.Access.CheckGroupCommit(request.GroupId);
        return Split(
            request.Topics,
            topic => ofGroup ?? context.Access.CheckOffsetChange(topic.Name, context.Version >= TopicIdVersion, topic.TopicId),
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
        var results = new Results();
        var known = new List<OffsetCommitRequest.OffsetCommitRequestTopic>();
        foreach (var asked in request.Topics)
        {
            if (Resolve(asked, byId, results) is { } topic)
                known.Add(topic);
        }

        if (results.Response.Topics.Count > 0 && request.MemberId.Length > 0)
            await IgnoreStaleAsync(request.GroupId, results.Response);
        if (known.Count == 0)
            return results.Response;
        request.Topics = known;
        var committed = await groups.CommitOffsetsAsync(request, context.Version, context.Requester);
        foreach (var topic in committed.Topics)
            results.Of(topic.Name, topic.TopicId).Partitions.AddRange(topic.Partitions);
        return results.Response;
    }

    /// <summary>
    /// Clears a member's errors for topics that are being restored, and for deleted topics while its group is paused. The Java consumer
    /// would retry such a stale commit for <c>max.poll.interval.ms</c> before it revokes its partitions.
    /// </summary>
    private async Task IgnoreStaleAsync(string groupId, OffsetCommitResponse rejected)
    {
        var isPaused = await groups.SummarizeAsync(groupId) is { IsHeld: true };
        foreach (var topic in rejected.Topics.Where(topic => isPaused || metadata.Current.IsHidden(topic.Name)))
            topic.Partitions.ForEach(partition => partition.ErrorCode = ErrorCode.None);
    }

    /// <summary>
    /// Resolves a topic's name, id and existing partitions, and records errors for missing partitions. Returns null if no partition exists.
    /// </summary>
    private OffsetCommitRequest.OffsetCommitRequestTopic? Resolve(
        OffsetCommitRequest.OffsetCommitRequestTopic asked,
        bool byId,
        Results results
    )
    {
        var image = metadata.Current;
        var topic = byId ? image.FindTopic(asked.TopicId) : image.FindTopic(asked.Name);
        var isHidden = topic is not null && image.IsHidden(topic.Name);
        var unknownTopic = byId ? ErrorCode.UnknownTopicId : ErrorCode.UnknownTopicOrPartition;
        var existing = new List<OffsetCommitRequest.OffsetCommitRequestPartition>();
        foreach (var partition in asked.Partitions)
        {
            if (topic?.Partitions.ContainsKey(partition.PartitionIndex) == true && !isHidden)
            {
                existing.Add(partition);
                continue;
            }

            var error = topic is null ? unknownTopic : ErrorCode.UnknownTopicOrPartition;
            results
                .Of(topic?.Name ?? asked.Name, topic?.Id ?? asked.TopicId)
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

    /// <summary>Builds a response with one entry per topic. Entries are indexed, because a request may name thousands of topics.</summary>
    private sealed class Results
    {
        private readonly Dictionary<(string Name, Uuid Id), OffsetCommitResponse.OffsetCommitResponseTopic> _byTopic = [];

        public OffsetCommitResponse Response { get; } = new();

        public OffsetCommitResponse.OffsetCommitResponseTopic Of(string name, Uuid id)
        {
            if (!_byTopic.TryGetValue((name, id), out var result))
                Response.Topics.Add(_byTopic[(name, id)] = result = new() { Name = name, TopicId = id });
            return result;
        }
    }
}
