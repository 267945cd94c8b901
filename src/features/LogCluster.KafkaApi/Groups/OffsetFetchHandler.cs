using LogCluster.Coordinators.Groups;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Groups;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Groups;

/// <summary>
/// Handles OffsetFetch 1-10: returns committed offsets, or -1 if none exists. A null topic list selects all topics (v2+). Later versions
/// add stable offsets (v7, KIP-447), multiple groups (v8, KIP-709) and topic ids (v10, KIP-516).
/// </summary>
public sealed class OffsetFetchHandler(GroupCoordinator groups, GroupMonitor monitor, MetadataCache metadata, TimeProvider time)
    : ApiHandler<OffsetFetchRequest, OffsetFetchResponse>
{
    private const short UnstableVersion = 7;
    private const short SeveralGroupsVersion = 8;
    private const short TopicIdVersion = 10;

    /// <summary>The first OffsetFetch version with a group-level error. Earlier versions repeat the error for each partition.</summary>
    private const short GroupErrorVersion = 2;

    /// <summary>
    /// The maximum number of groups per request that receive LogCluster's extra details (notes). Each such group costs several coordinator
    /// commands.
    /// </summary>
    private const int NotedGroupsMax = 1_000;

    private const long NoOffset = -1;

    private static readonly Fault NotPromoted = new(ErrorCode.UnstableOffsetCommit, null);

    protected override Admission Authorize(OffsetFetchRequest request, RequestContext context) => CheckedByHandler;

    protected override async ValueTask<OffsetFetchResponse?> HandleAsync(OffsetFetchRequest request, RequestContext context)
    {
        if (context.Version < SeveralGroupsVersion)
            return await FetchOneAsync(request, context);
        var running = request.Groups.Select(group => FetchAllowedAsync(group, request.RequireStable, context));
        var response = new OffsetFetchResponse { Groups = await running.InOrderAsync() };
        if (request.WantsNotes)
        {
            // A status makes the leaders of the group's partitions read their logs.
            var startedAt = time.GetTimestamp();
            await AddNotesAsync(response, request.WantsStatuses, context.Access);
            context.Usage?.Charge(time.GetElapsedTime(startedAt));
        }

        foreach (
            var partition in request.WantsCommitTimes
                ? []
                : response.Groups.SelectMany(group => group.Topics).SelectMany(topic => topic.Partitions)
        )
            partition.CommitTimestamp = -1;
        return response;
    }

    private async Task AddNotesAsync(OffsetFetchResponse response, bool withStatuses, Access access)
    {
        var served = response
            .Groups.Where(group => group.ErrorCode == ErrorCode.None)
            .DistinctBy(group => group.GroupId, StringComparer.Ordinal)
            .Take(NotedGroupsMax)
            .ToList();
        var all = await monitor.NotesOfAsync(served.ConvertAll(group => group.GroupId), withStatuses, topic =>
            access.Allows(AclOperation.Describe, Resource.Topic(topic))
        );
        foreach (var (group, notes) in served.Zip(all))
        {
            group.Notes = VersionPrefix.Encode(notes);
            group.ErrorCode = notes is null ? ErrorCode.CoordinatorLoadInProgress : ErrorCode.None;
        }
    }

    private async Task<OffsetFetchResponse> FetchOneAsync(OffsetFetchRequest request, RequestContext context)
    {
        var topics = request.Topics?.Select(topic => new OffsetFetchRequest.OffsetFetchRequestTopics
        {
            Name = topic.Name,
            PartitionIndexes = topic.PartitionIndexes,
        });
        var group = await FetchAllowedAsync(new() { GroupId = request.GroupId, Topics = topics?.ToList() }, request.RequireStable, context);
        if (group.ErrorCode == ErrorCode.None)
            return new OffsetFetchResponse { Topics = [.. group.Topics.Select(topic => Downgrade(topic.Name, topic.Partitions))] };
        var rejected = new OffsetFetchResponse { ErrorCode = group.ErrorCode };
        if (context.Version < GroupErrorVersion)
            rejected.Topics = request.Topics!.ConvertAll(topic =>
                Downgrade(topic.Name, topic.PartitionIndexes.Select(index => Rejected(index, group.ErrorCode)))
            );
        return rejected;
    }

    private async Task<OffsetFetchResponse.OffsetFetchResponseGroup> FetchAllowedAsync(
        OffsetFetchRequest.OffsetFetchRequestGroup request,
        bool requireStable,
        RequestContext context
    )
    {
        if (context.Access.CheckGroupDescription(request.GroupId) is { } fault)
            return new() { GroupId = request.GroupId, ErrorCode = fault.Code };
        var byId = context.Version >= TopicIdVersion;
        var byDenial = request.Topics?.ToLookup(topic =>
            context.Access.CheckOffsetFetch(topic.Name, byId, topic.TopicId) ?? CheckPromoted(topic, byId)
        );
        if (context.Version < UnstableVersion && byDenial?.Contains(NotPromoted) == true)
            return new() { GroupId = request.GroupId, ErrorCode = ErrorCode.CoordinatorLoadInProgress };
        var group = await FetchAsync(request, byDenial?[null].ToList(), requireStable, byId);
        if (byDenial is null)
            group.Topics.RemoveAll(topic => !context.Access.Allows(AclOperation.Describe, Resource.Topic(topic.Name)));
        else if (group.ErrorCode == ErrorCode.None)
            group.Topics.AddRange(
                from denied in byDenial
                where denied.Key is not null
                from topic in denied
                select Rejected(topic, denied.Key!.Code)
            );
        return group;
    }

    private async Task<OffsetFetchResponse.OffsetFetchResponseGroup> FetchAsync(
        OffsetFetchRequest.OffsetFetchRequestGroup request,
        List<OffsetFetchRequest.OffsetFetchRequestTopics>? asked,
        bool requireStable,
        bool byId
    )
    {
        var image = metadata.Current;
        var known = asked;
        if (asked is not null)
        {
            known = [];
            foreach (var topic in asked)
            {
                // Offsets of a deleted topic can still be read by its name, as long as they are kept.
                var found = byId ? image.FindTopic(topic.TopicId) : image.FindTopic(topic.Name);
                if (!byId || found is not null)
                    known.Add(
                        new()
                        {
                            Name = found?.Name ?? topic.Name,
                            TopicId = found?.Id ?? Uuid.Zero,
                            PartitionIndexes = topic.PartitionIndexes,
                        }
                    );
            }
        }

        var group = await groups.FetchOffsetsAsync(request.GroupId, known, requireStable, request.MemberId, request.MemberEpoch);
        if (asked is null)
            DropFormerTopics(group);
        if (group.ErrorCode != ErrorCode.None || !byId)
            return group;
        if (asked is null)
            NameById(group);
        else
            group.Topics.AddRange(
                asked.Where(topic => image.FindTopic(topic.TopicId) is null).Select(topic => Rejected(topic, ErrorCode.UnknownTopicId))
            );
        return group;
    }

    /// <summary>Makes the consumers of a standby wait for the promotion. Without their offsets, they would reset to the end.</summary>
    private Fault? CheckPromoted(OffsetFetchRequest.OffsetFetchRequestTopics topic, bool byId) =>
        metadata.Current is var image && (byId ? image.FindTopic(topic.TopicId)?.Name : topic.Name) is { } name && image.IsStandbyCopy(name)
            ? NotPromoted
            : null;

    /// <summary>Drops the offsets of a deleted topic if a new topic has the same name.</summary>
    private void DropFormerTopics(OffsetFetchResponse.OffsetFetchResponseGroup group)
    {
        var image = metadata.Current;
        group.Topics.RemoveAll(topic => !topic.TopicId.IsZero && image.FindTopic(topic.Name) is { } now && now.Id != topic.TopicId);
        foreach (var topic in group.Topics)
            topic.TopicId = Uuid.Zero;
    }

    /// <summary>Identifies the topics of a response by id. Drops offsets of deleted topics, which have no id any more.</summary>
    private void NameById(OffsetFetchResponse.OffsetFetchResponseGroup group)
    {
        var image = metadata.Current;
        group.Topics.RemoveAll(topic => image.FindTopic(topic.Name) is null);
        foreach (var topic in group.Topics)
            topic.TopicId = image.FindTopic(topic.Name)!.Id;
    }

    private static OffsetFetchResponse.OffsetFetchResponseTopics Rejected(
        OffsetFetchRequest.OffsetFetchRequestTopics asked,
        ErrorCode error
    ) =>
        new()
        {
            Name = asked.Name,
            TopicId = asked.TopicId,
            Partitions = [.. asked.PartitionIndexes.Select(index => Rejected(index, error))],
        };

    private static OffsetFetchResponse.OffsetFetchResponsePartitions Rejected(int index, ErrorCode error) =>
        new()
        {
            PartitionIndex = index,
            CommittedOffset = NoOffset,
            Metadata = "",
            ErrorCode = error,
        };

    private static OffsetFetchResponse.OffsetFetchResponseTopic Downgrade(
        string name,
        IEnumerable<OffsetFetchResponse.OffsetFetchResponsePartitions> partitions
    ) =>
        new()
        {
            Name = name,
            Partitions =
            [
                .. partitions.Select(partition => new OffsetFetchResponse.OffsetFetchResponsePartition
                {
                    PartitionIndex = partition.PartitionIndex,
                    CommittedOffset = partition.CommittedOffset,
                    CommittedLeaderEpoch = partition.CommittedLeaderEpoch,
                    Metadata = partition.Metadata,
                    ErrorCode = partition.ErrorCode,
                }),
            ],
        };
}
