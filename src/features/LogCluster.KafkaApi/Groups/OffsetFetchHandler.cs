using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Groups;
using LogCluster.Protocol;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.KafkaApi.Groups;

/// <summary>
/// Handles OffsetFetch 1-10: returns committed offsets, or -1 if none exists. A null topic list selects all topics (v2+). Later versions
/// add stable offsets (v7, KIP-447), multiple groups (v8, KIP-709) and topic ids (v10, KIP-516). For named partitions, the result is the
/// offset at which a consumer continues; see <see cref="OffsetService"/>.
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
            return await (request.Topics is null ? ListOneAsync(request, context) : FetchOneAsync(request, context));
        var running = request.Groups.Select(group =>
            group.Topics is null ? ListAsync(group, request, context) : FetchAllowedAsync(group, request.RequireStable, context)
        );
        var response = new OffsetFetchResponse { Groups = await running.InOrderAsync() };
        if (request.WantsNotes)
        {
            // A status makes the leaders of the group's partitions read their logs.
            var startedAt = time.GetTimestamp();
            await AddNotesAsync(response, request.WantsStatuses, context.Access);
            context.Usage?.Charge(time.GetElapsedTime(startedAt));
        }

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

    /// <summary>Lists all stored offsets of a group, before version 8.</summary>
    private async ValueTask<OffsetFetchResponse> ListOneAsync(OffsetFetchRequest request, RequestContext context)
    {
        if (context.Access.CheckGroupDescription(request.GroupId) is { } fault)
            return new() { ErrorCode = fault.Code };
        var listing = await groups.Offsets.ListAsync(request.GroupId, request.RequireStable);
        var response = new OffsetFetchResponse { ErrorCode = listing.Error, Topics = new(listing.Topics.Length) };
        foreach (var topic in listing.Topics)
        {
            if (IsListed(topic, context))
                response.Topics.Add(new() { Name = topic.Name, Partitions = topic.SingleGroupResults() });
        }

        return response;
    }

    private async Task<OffsetFetchResponse.OffsetFetchResponseGroup> ListAsync(
        OffsetFetchRequest.OffsetFetchRequestGroup group,
        OffsetFetchRequest request,
        RequestContext context
    )
    {
        if (context.Access.CheckGroupDescription(group.GroupId) is { } fault)
            return new() { GroupId = group.GroupId, ErrorCode = fault.Code };
        var listing = await groups.Offsets.ListAsync(group.GroupId, request.RequireStable, group.MemberId, group.MemberEpoch);
        var result = new OffsetFetchResponse.OffsetFetchResponseGroup { GroupId = group.GroupId, ErrorCode = listing.Error };
        foreach (var topic in listing.Topics)
        {
            // A deleted topic has no id any more.
            var id = context.Version >= TopicIdVersion ? metadata.Current.FindTopic(topic.Name)?.Id : Uuid.Zero;
            if (id is not null && IsListed(topic, context))
                result.Topics.Add(
                    new()
                    {
                        Name = topic.Name,
                        TopicId = id.Value,
                        Partitions = topic.Results(request.WantsCommitTimes),
                    }
                );
        }

        return result;
    }

    /// <summary>Omits the topics that the caller may not see, and a deleted topic if a new topic has the same name.</summary>
    private bool IsListed(TopicListing topic, RequestContext context) =>
        context.Access.Allows(AclOperation.Describe, Resource.Topic(topic.Name))
        && (topic.TopicId.IsZero || metadata.Current.FindTopic(topic.Name) is not { } now || now.Id == topic.TopicId);

    private async ValueTask<OffsetFetchResponse> FetchOneAsync(OffsetFetchRequest request, RequestContext context)
    {
        var topics = request.Topics!.ConvertAll(topic => new OffsetFetchRequest.OffsetFetchRequestTopics
        {
            Name = topic.Name,
            PartitionIndexes = topic.PartitionIndexes,
        });
        var group = await FetchAllowedAsync(new() { GroupId = request.GroupId, Topics = topics }, request.RequireStable, context);
        if (group.ErrorCode == ErrorCode.None)
            return new OffsetFetchResponse { Topics = group.Topics.ConvertAll(topic => Downgrade(topic.Name, topic.Partitions)) };
        var rejected = new OffsetFetchResponse { ErrorCode = group.ErrorCode };
        if (context.Version < GroupErrorVersion)
            rejected.Topics = request.Topics.ConvertAll(topic =>
                Downgrade(topic.Name, topic.PartitionIndexes.ConvertAll(index => Rejected(index, group.ErrorCode)))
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
        var image = metadata.Current;
        var known = new List<OffsetFetchRequest.OffsetFetchRequestTopics>(request.Topics!.Count);
        var rejected = new List<OffsetFetchResponse.OffsetFetchResponseTopics>();
        foreach (var topic in request.Topics)
        {
            var denial = context.Access.CheckOffsetFetch(topic.Name, byId, topic.TopicId) ?? CheckPromoted(topic, byId);
            if (denial == NotPromoted && context.Version < UnstableVersion)
                return new() { GroupId = request.GroupId, ErrorCode = ErrorCode.CoordinatorLoadInProgress };
            // Offsets of a deleted topic can still be read by its name, as long as they are kept.
            var found = byId ? image.FindTopic(topic.TopicId) : image.FindTopic(topic.Name);
            if (denial is not null || (byId && found is null))
                rejected.Add(Rejected(topic, denial?.Code ?? ErrorCode.UnknownTopicId));
            else
                known.Add(
                    new()
                    {
                        Name = found?.Name ?? topic.Name,
                        TopicId = found?.Id ?? Uuid.Zero,
                        PartitionIndexes = topic.PartitionIndexes,
                    }
                );
        }

        var group = await groups.Offsets.FetchAsync(
            request.GroupId,
            known,
            requireStable,
            request.MemberId,
            request.MemberEpoch,
            MemberSample.ClientOf(context.ClientId ?? "", context.Caller.Host)
        );
        if (group.ErrorCode == ErrorCode.None)
            group.Topics.AddRange(rejected);
        return group;
    }

    /// <summary>Makes the consumers of a standby wait for the promotion. Without their offsets, they would reset to the end.</summary>
    private Fault? CheckPromoted(OffsetFetchRequest.OffsetFetchRequestTopics topic, bool byId) =>
        metadata.Current is var image && (byId ? image.FindTopic(topic.TopicId)?.Name : topic.Name) is { } name && image.IsStandbyCopy(name)
            ? NotPromoted
            : null;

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
        List<OffsetFetchResponse.OffsetFetchResponsePartitions> partitions
    ) => new() { Name = name, Partitions = partitions.ConvertAll(TopicListing.Downgrade) };
}
