using LogCluster.Coordinators.Groups.Streams;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Tests.Groups;

/// <summary>A member of a streams group that revokes at once, and reports that with its next heartbeat.</summary>
internal sealed class TestStreamThread(GroupFixture groups, string id)
{
    public string Id { get; } = id;

    public string ProcessId { get; init; } = id;

    public string? InstanceId { get; init; }

    public StreamsHeartbeatResult Last { get; private set; } = new(new(), []);

    public List<StreamsTask> Owned { get; set; } = [];

    public IEnumerable<StreamsStatusCode> Statuses => Last.Response.Status!.Select(status => (StreamsStatusCode)status.StatusCode);

    public ErrorCode Heartbeat(Action<StreamsGroupHeartbeatRequest>? change = null)
    {
        var request = new StreamsGroupHeartbeatRequest
        {
            GroupId = GroupFixture.GroupName,
            MemberId = Id,
            InstanceId = InstanceId,
            ProcessId = ProcessId,
            MemberEpoch = Last.Response.MemberEpoch,
            EndpointInformationEpoch = Last.Response.EndpointInformationEpoch,
            RebalanceTimeoutMs = GroupFixture.RebalanceMs,
            Topology = Last.Response.MemberEpoch == 0 ? TestTopology.Counting() : null,
        };
        (request.ActiveTasks, request.StandbyTasks, request.WarmupTasks) = Owned.ByRole(
            (part, partitions) => new StreamsGroupHeartbeatRequest.TaskIds { SubtopologyId = part, Partitions = partitions }
        );
        change?.Invoke(request);
        var result = groups.Call(coordinator => coordinator.Streams.HeartbeatAsync(request, version: 1, new("c", "/host")));
        if (result.Response.ErrorCode == ErrorCode.None)
            Last = result;
        if (result.Response is { ActiveTasks: { } active, StandbyTasks: { } standby })
            Owned = [.. TaskLists.Read([active, standby], (ids, role) => TaskLists.Of(ids.SubtopologyId, ids.Partitions, role))];
        return result.Response.ErrorCode;
    }
}

internal static class TestTopology
{
    /// <summary>Subtopology 0 repartitions topic t, and subtopology 1 has a store.</summary>
    public static StreamsGroupHeartbeatRequest.StreamsTopology Counting() =>
        new()
        {
            Subtopologies =
            [
                new()
                {
                    SubtopologyId = "0",
                    SourceTopics = ["t"],
                    RepartitionSinkTopics = ["shuffle"],
                },
                new()
                {
                    SubtopologyId = "1",
                    RepartitionSourceTopics = [new() { Name = "shuffle" }],
                    StateChangelogTopics = [new() { Name = "store", TopicConfigs = [new() { Key = "cleanup.policy", Value = "compact" }] }],
                },
            ],
        };

    public static MetadataImage WithCountingTopics(this MetadataImage image, int partitionCount) =>
        image.WithTopic("t", partitionCount).WithTopic("shuffle", partitionCount).WithTopic("store", partitionCount);
}
