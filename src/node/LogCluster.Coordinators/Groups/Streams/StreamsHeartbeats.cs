using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.Streams;

/// <summary>Decides StreamsGroupHeartbeat (KIP-1071).</summary>
internal static class StreamsHeartbeats
{
    /// <summary>The first version with the status for missing client tags.</summary>
    private const short TagsVersion = 1;

    public static StreamsHeartbeatResult Decide(Group? found, StreamsHeartbeat heartbeat, GroupDecisionBuilder decision)
    {
        var request = heartbeat.Request;
        var fault = found switch
        {
            _ when heartbeat.Topology is { } topology => Admit(found, request, topology, decision),
            StreamsGroup known => known.CheckHeartbeat(request.MemberId, request.InstanceId, request.MemberEpoch, heartbeat.Owned, decision)
                ?? CheckTasks(known, heartbeat, decision.Image),
            _ => Membership.NoGroup(request.GroupId, found, StreamsGroup.TypeName, request.MemberEpoch),
        };
        if (fault is not null)
            return Rejected(fault);
        var group = (StreamsGroup)decision.Table.Find(request.GroupId)!.Group!;
        if (request.ShutdownApplication)
            group.ShutdownRequester ??= request.MemberId;
        if (request.MemberEpoch < 0)
        {
            group.Leave(request.MemberId, request.MemberEpoch, decision);
            return new(new() { MemberId = request.MemberId, MemberEpoch = request.MemberEpoch }, []);
        }

        var before = group.Find(request.MemberId);
        var member = heartbeat.Update(before ?? new() { Id = request.MemberId });
        group.NoteProgress(request);
        Update(group, before, member, decision);
        var isRetry = member.IsRetriedHeartbeat(request.MemberEpoch, heartbeat.Owned);
        if (!isRetry && !member.IsReconciledTo(group.AssignmentEpoch))
            member = group.Reconcile(member, heartbeat.Owned, decision);

        var response = ResponseTo(heartbeat, group, member, decision);
        // After an error the client reports its tasks, which shows whether it has missed its assignment.
        var knowsAssignment = before?.HasAssignmentOf(member) == true && heartbeat.Owned?.SequenceEqual(member.Assigned.Keys) != false;
        if (request.MemberEpoch == ModernMember.JoinEpoch || isRetry || !knowsAssignment)
            (response.ActiveTasks, response.StandbyTasks, response.WarmupTasks) = member.Assigned.Keys.ByRole(
                (id, partitions) => new StreamsGroupHeartbeatResponse.TaskIds { SubtopologyId = id, Partitions = partitions }
            );
        return new(response, group.LayoutIn(decision.Image).TopicsToCreate());
    }

    public static StreamsHeartbeatResult Rejected(Fault fault) => new(new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }, []);

    /// <summary>
    /// Rejects reported tasks that are not in the topology. A task whose topic was deleted is not an error; the member only has to revoke
    /// it.
    /// </summary>
    private static Fault? CheckTasks(StreamsGroup group, StreamsHeartbeat heartbeat, MetadataImage image)
    {
        if (heartbeat is not { Request.MemberEpoch: > 0, Owned: { } reported } || group.LayoutIn(image) is not { Problem: null } layout)
            return null;
        var member = group.Find(heartbeat.Request.MemberId)!;
        return reported
            .Where(task =>
                member.OwnedSince(task) is null && (task.Partition < 0 || task.Partition >= layout.TaskCountOf(task.Subtopology))
            )
            .Select(task => new Fault(
                ErrorCode.InvalidRequest,
                $"The topology has no task {Excerpt.Of(task.Subtopology)}_{task.Partition}."
            ))
            .FirstOrDefault();
    }

    /// <summary>
    /// Validates a join, and creates the group if necessary. The first member sets the topology, so changing it requires stopping all
    /// instances.
    /// </summary>
    private static Fault? Admit(Group? found, StreamsGroupHeartbeatRequest request, StreamsTopology topology, GroupDecisionBuilder decision)
    {
        var records = new StreamsRecords(request.GroupId);
        var declared = records.Topology(topology);
        if (found is null or ClassicGroup { IsEmpty: true })
            decision.Apply([.. found?.Tombstones() ?? [], declared]);
        if (decision.Table.Find(request.GroupId)?.Group is not StreamsGroup group)
            return GroupDescriptions.NotOfType(request.GroupId, found, StreamsGroup.TypeName);
        if (group.CheckJoin(request.MemberId, request.InstanceId, decision) is { } fault)
            return fault;
        var isSame = declared.Value!.Value.Span.SequenceEqual(records.Topology(group.Topology).Value!.Value.Span);
        if (!isSame && group.IsEmpty)
            decision.Apply(declared);
        else if (!isSame && topology.Value.Epoch >= group.Topology.Value.Epoch)
            return new(ErrorCode.InvalidRequest, "The group runs another topology. Stop all its members before you start the new one.");
        group.TakeOverInstance(request.MemberId, request.InstanceId, decision);
        return null;
    }

    private static void Update(StreamsGroup group, StreamsMember? before, StreamsMember member, GroupDecisionBuilder decision)
    {
        var (config, isFirst) = (decision.ConfigOf(group.Id), group.IsEmpty);
        if (member != before)
            decision.Apply(group.Records.Member(member.Id, member));
        group.RestartSession(member, decision);
        if (member.ProcessId != before?.ProcessId || !member.Tags.Equals(before.Tags))
            group.OnSubscribed(member, isNew: before is null, decision);
        if (StandbyPolicy.From(config) != group.Standbys)
            group.BumpEpoch(new(RebalanceCause.SubscriptionChanged, "its settings for standby tasks changed"), decision);
        group.FollowMetadata(decision);
        if (isFirst)
            group.DelayTarget(config.StreamsInitialRebalanceDelayMs, decision);
        group.UpdateTarget(decision);
    }

    private static StreamsGroupHeartbeatResponse ResponseTo(
        StreamsHeartbeat heartbeat,
        StreamsGroup group,
        StreamsMember member,
        GroupDecisionBuilder decision
    )
    {
        var config = decision.ConfigOf(group.Id);
        return new()
        {
            MemberId = member.Id,
            MemberEpoch = member.Epoch,
            HeartbeatIntervalMs = group.HeartbeatIntervalMs(member, config.StreamsHeartbeatIntervalMs),
            TaskOffsetIntervalMs = config.StreamsTaskOffsetIntervalMs,
            AcceptableRecoveryLag = config.StreamsAcceptableRecoveryLag,
            Status =
            [
                .. StatusOf(group, member, heartbeat.Version, decision.Image)
                    .Select(status => new StreamsGroupHeartbeatResponse.GroupStatus
                    {
                        StatusCode = (sbyte)status.Code,
                        StatusDetail = status.Detail,
                    }),
            ],
            EndpointInformationEpoch = group.EndpointEpoch,
            PartitionsByUserEndpoint =
                heartbeat.Request.EndpointInformationEpoch == group.EndpointEpoch ? null : [.. EndpointsOf(group, decision.Image)],
        };
    }

    private static IEnumerable<StreamsStatus> StatusOf(StreamsGroup group, StreamsMember member, short version, MetadataImage image)
    {
        if (member.TopologyEpoch < group.Topology.Value.Epoch)
            yield return new(
                StreamsStatusCode.StaleTopology,
                $"The group runs topology {group.Topology.Value.Epoch}, not {member.TopologyEpoch}."
            );
        if (group.IsAssigning)
            yield return new(StreamsStatusCode.AssignmentDelayed, "The next assignment waits for more members, or is being computed.");
        if (group.LayoutIn(image).Problem is { } problem)
            yield return problem;
        if (group.ShutdownRequester is { } requester)
            yield return new(
                StreamsStatusCode.ShutdownApplication,
                $"Member {Excerpt.Of(requester)} failed, and asked the whole application to stop."
            );
        var missing = group.Standbys!.Tags.Except(member.Tags.Select(tag => tag.Key), StringComparer.Ordinal).ToList();
        if (version >= TagsVersion && missing.Count > 0)
            yield return new(StreamsStatusCode.MissingClientTags, $"Set client.tag.NAME for these tags: {Excerpt.OfNames(missing)}.");
    }

    private static IEnumerable<StreamsGroupHeartbeatResponse.EndpointToPartitions> EndpointsOf(StreamsGroup group, MetadataImage image)
    {
        foreach (var process in group.Members.Where(member => member.Endpoint is not null).GroupBy(member => member.Endpoint!.Value))
        {
            yield return new()
            {
                UserEndpoint = new() { Host = process.Key.Host, Port = process.Key.Port },
                ActivePartitions = PartitionsOf(TaskRole.Active),
                StandbyPartitions = PartitionsOf(TaskRole.Standby),
            };

            List<StreamsGroupHeartbeatResponse.TopicPartition> PartitionsOf(TaskRole role) =>
                [
                    .. process
                        .SelectMany(member => group.PartitionsOf(member, role, image))
                        .GroupBy(partition => partition.Topic, partition => partition.Partition, StringComparer.Ordinal)
                        .Select(topic => new StreamsGroupHeartbeatResponse.TopicPartition { Topic = topic.Key, Partitions = [.. topic] }),
                ];
        }
    }
}

/// <summary>A validated StreamsGroupHeartbeat request. An omitted field is unchanged.</summary>
/// <param name="Topology">Set exactly when the member joins.</param>
internal sealed record StreamsHeartbeat(
    StreamsGroupHeartbeatRequest Request,
    short Version,
    ClientIdentity Client,
    StreamsTopology? Topology
)
{
    public ValueSet<StreamsTask>? Owned { get; } =
        Request is { ActiveTasks: { } active, StandbyTasks: { } standby, WarmupTasks: { } warmup }
            ? new(TaskLists.Read([active, standby, warmup], (ids, role) => TaskLists.Of(ids.SubtopologyId, ids.Partitions, role)))
            : null;

    public StreamsMember Update(StreamsMember member) =>
        member with
        {
            InstanceId = Request.InstanceId ?? member.InstanceId,
            RackId = Request.RackId ?? member.RackId,
            Client = Client,
            RebalanceTimeoutMs = Request.RebalanceTimeoutMs == -1 ? member.RebalanceTimeoutMs : Request.RebalanceTimeoutMs,
            TopologyEpoch = Topology?.Value.Epoch ?? member.TopologyEpoch,
            ProcessId = Request.ProcessId ?? member.ProcessId,
            Endpoint =
                Request.UserEndpoint is { } endpoint ? (endpoint.Host, endpoint.Port)
                : Topology is null ? member.Endpoint
                : null,
            Tags = Request.ClientTags is { } tags
                ? new(tags.DistinctBy(tag => tag.Key, StringComparer.Ordinal).Select(tag => (tag.Key, tag.Value)))
                : member.Tags,
        };
}

/// <summary>A heartbeat response, with the internal topics that the broker should create on the sender's behalf.</summary>
public sealed record StreamsHeartbeatResult(
    StreamsGroupHeartbeatResponse Response,
    IReadOnlyList<CreateTopicsRequest.CreatableTopic> MissingTopics
)
{
    /// <summary>Tells the member why the missing topics could not be created.</summary>
    public void Explain(string reason) =>
        Response.Status!.Single(status => status.StatusCode == (sbyte)StreamsStatusCode.MissingInternalTopics).StatusDetail +=
            $"; {Excerpt.OfBytes(reason, 1_000)}";
}
