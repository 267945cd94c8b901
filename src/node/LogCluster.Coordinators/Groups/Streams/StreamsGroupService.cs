using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;
using static LogCluster.Protocol.StreamsGroupDescribeResponse;

namespace LogCluster.Coordinators.Groups.Streams;

/// <summary>
/// Handles streams group requests (KIP-1071) on a <see cref="GroupCoordinator"/>. Errors are returned in the responses. Thread-safe.
/// </summary>
public sealed class StreamsGroupService(GroupCoordinator coordinator)
{
    public Task<StreamsHeartbeatResult> HeartbeatAsync(
        StreamsGroupHeartbeatRequest request,
        short version,
        ClientIdentity client,
        Requester? requester = null
    )
    {
        // A member that joins owns nothing, whether it says so or not.
        if (request is { MemberEpoch: ModernMember.JoinEpoch, ActiveTasks: null, StandbyTasks: null, WarmupTasks: null })
            (request.ActiveTasks, request.StandbyTasks, request.WarmupTasks) = ([], [], []);
        var topology = request.Topology is { } declared ? StreamsTopology.From(declared) : null;
        if ((FlawOf(request) is { } flaw ? new(ErrorCode.InvalidRequest, flaw) : topology?.Validate()) is { } fault)
            return Task.FromResult(StreamsHeartbeats.Rejected(fault));
        var heartbeat = new StreamsHeartbeat(request, version, client, topology);
        return coordinator.RunAsync(
            request.GroupId,
            (group, decision) => StreamsHeartbeats.Decide(group, heartbeat, decision),
            error => StreamsHeartbeats.Rejected(new(error, null)),
            requester,
            creates: request.MemberEpoch == ModernMember.JoinEpoch,
            grows: request.MemberEpoch > 0 && request is not { ProcessId: null, UserEndpoint: null, ClientTags: null, RackId: null }
        );
    }

    public async Task<StreamsGroupDescribeResponse> DescribeAsync(StreamsGroupDescribeRequest request) =>
        new()
        {
            Groups = await coordinator.DescribeAsync(
                request.GroupIds,
                StreamsGroup.TypeName,
                (StreamsGroup group, GroupDecisionBuilder decision) => Describe(group, group.LayoutIn(decision.Image)),
                Undescribed
            ),
        };

    /// <summary>Builds the error entry for a group that cannot be described.</summary>
    public static DescribedGroup Undescribed(string groupId, Fault fault) =>
        new()
        {
            GroupId = groupId,
            ErrorCode = fault.Code,
            ErrorMessage = fault.Message,
        };

    private static string? FlawOf(StreamsGroupHeartbeatRequest request) =>
        Membership.FlawOf(request.GroupId, request.MemberId, request.MemberEpoch, request.InstanceId, request.RackId)
        ?? request switch
        {
            { MemberEpoch: ModernMember.JoinEpoch, RebalanceTimeoutMs: -1 } => "RebalanceTimeoutMs must be provided in first request.",
            { MemberEpoch: ModernMember.JoinEpoch } and not { ActiveTasks: [], StandbyTasks: [], WarmupTasks: [] } =>
                "A member that joins must send three empty lists of tasks.",
            _ when request.Topology is null == (request.MemberEpoch == ModernMember.JoinEpoch) =>
                "A member sends its topology when it joins, and only then.",
            { ActiveTasks: null, StandbyTasks: null, WarmupTasks: null } or { ActiveTasks: { }, StandbyTasks: { }, WarmupTasks: { } } =>
                null,
            _ => "A member sends all three lists of tasks, or none.",
        };

    private static DescribedGroup Describe(StreamsGroup group, TopologyLayout layout) =>
        new()
        {
            GroupId = group.Id,
            GroupState = group.StateName,
            GroupEpoch = group.Epoch,
            AssignmentEpoch = group.AssignmentEpoch,
            AssignorName = StickyTaskAssignor.Name,
            Topology = new()
            {
                Epoch = group.Topology.Value.Epoch,
                Subtopologies = group.Topology.Value.Subtopologies.ConvertAll(part => Describe(part, layout)),
            },
            Members = [.. group.Members.Select(member => Describe(member, group.TargetOf(member.Id), group.ProgressOf(member.Id)))],
        };

    private static Subtopology Describe(StreamsGroupTopologyValue.Subtopology part, TopologyLayout layout)
    {
        return new()
        {
            SubtopologyId = part.SubtopologyId,
            SourceTopics = part.SourceTopics,
            RepartitionSinkTopics = part.RepartitionSinkTopics,
            StateChangelogTopics = part.StateChangelogTopics.ConvertAll(InfoOf),
            RepartitionSourceTopics = part.RepartitionSourceTopics.ConvertAll(InfoOf),
        };

        TopicInfo InfoOf(StreamsGroupTopologyValue.TopicInfo topic) =>
            new()
            {
                Name = topic.Name,
                Partitions = layout.Problem is null ? layout.PartitionCountOf(topic.Name) : topic.Partitions,
                ReplicationFactor = topic.ReplicationFactor,
                TopicConfigs = topic.TopicConfigs.ConvertAll(config => new KeyValue { Key = config.Key, Value = config.Value }),
            };
    }

    private static Member Describe(StreamsMember member, IEnumerable<StreamsTask>? target, TaskProgress progress) =>
        new()
        {
            MemberId = member.Id,
            MemberEpoch = member.Epoch,
            InstanceId = member.InstanceId,
            RackId = member.RackId,
            ClientId = member.Client.ClientId,
            ClientHost = member.Client.Host,
            TopologyEpoch = member.TopologyEpoch,
            ProcessId = member.ProcessId,
            UserEndpoint = member.Endpoint is var (host, port) ? new() { Host = host, Port = port } : null,
            ClientTags = [.. member.Tags.Select(tag => new KeyValue { Key = tag.Key, Value = tag.Value })],
            TaskOffsets = [.. progress.Offsets.Select(Describe)],
            TaskEndOffsets = [.. progress.EndOffsets.Select(Describe)],
            Assignment = Describe(member.Assigned.Keys),
            TargetAssignment = Describe(target ?? []),
        };

    private static TaskOffset Describe(KeyValuePair<StreamsTask, long> task) =>
        new()
        {
            SubtopologyId = task.Key.Subtopology,
            Partition = task.Key.Partition,
            Offset = task.Value,
        };

    private static Assignment Describe(IEnumerable<StreamsTask> tasks)
    {
        var (active, standby, warmup) = tasks.ByRole((id, partitions) => new TaskIds { SubtopologyId = id, Partitions = partitions });
        return new()
        {
            ActiveTasks = active,
            StandbyTasks = standby,
            WarmupTasks = warmup,
        };
    }
}
