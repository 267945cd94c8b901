using System.Collections.Immutable;
using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Tests.Groups;

/// <summary>A member of the new protocol that revokes at once, and reports that with its next heartbeat.</summary>
internal sealed class TestConsumer(GroupFixture groups, string id, params string[] topics)
{
    public string? InstanceId { get; init; }

    public string? Regex { get; set; }

    public string? Assignor { get; init; }

    public Func<string, bool> MayDescribe { get; set; } = _ => true;

    public int Epoch { get; set; }

    public int IntervalMs { get; private set; }

    public List<TopicIdPartition> Owned { get; set; } = [];

    public IEnumerable<string> Partitions =>
        Owned.WithNames(groups.Image).Select(partition => $"{partition}").Order(StringComparer.Ordinal);

    public ErrorCode Heartbeat(int? epoch = null, Action<ConsumerGroupHeartbeatRequest>? change = null)
    {
        var request = new ConsumerGroupHeartbeatRequest
        {
            GroupId = GroupFixture.GroupName,
            MemberId = id,
            InstanceId = InstanceId,
            MemberEpoch = epoch ?? Epoch,
            RebalanceTimeoutMs = GroupFixture.RebalanceMs,
            SubscribedTopicNames = [.. topics],
            SubscribedTopicRegex = Regex,
            ServerAssignor = Assignor,
            TopicPartitions = Owned.ByTopic(
                (topic, indexes) => new ConsumerGroupHeartbeatRequest.OwnedPartitions { TopicId = topic, Partitions = indexes }
            ),
        };
        change?.Invoke(request);
        var response = groups.Call(coordinator =>
            coordinator.Consumers.HeartbeatAsync(request, version: 1, new("c", "/host"), MayDescribe)
        );
        if (response.Assignment is { } assigned)
            (Epoch, Owned) = (
                response.MemberEpoch,
                [.. assigned.TopicPartitions.SelectMany(topic => PartitionLists.Of(topic.TopicId, topic.Partitions))]
            );
        IntervalMs = response.HeartbeatIntervalMs;
        return response.ErrorCode;
    }

    /// <summary>Commits for partition 0 of topic t.</summary>
    public ErrorCode Commit(long offset, int epoch) =>
        groups.Commit(offset, new() { MemberId = id, GenerationId = epoch }, topicId: groups.Image.Topics["t"].Id);
}

internal static class TestTopics
{
    public static MetadataImage WithTopic(this MetadataImage image, string name, int partitionCount)
    {
        var id = image.FindTopic(name)?.Id ?? new Uuid(7, (ulong)image.NextOffset);
        var partition = new PartitionImage
        {
            Replicas = [],
            InSyncReplicas = [],
            Leader = NodeId.None,
            LeaderEpoch = default,
            PartitionEpoch = 0,
        };
        var topic = new TopicImage(
            name,
            id,
            Enumerable.Range(0, partitionCount).ToImmutableSortedDictionary(index => index, _ => partition)
        );
        return image with
        {
            NextOffset = image.NextOffset + 1,
            Topics = image.Topics.SetItem(name, topic),
            TopicNamesById = image.TopicNamesById.SetItem(id, name),
        };
    }
}
