using LogCluster.Cli.Output;
using LogCluster.Protocol;

namespace LogCluster.Cli.Client;

/// <summary>Reads, commits and deletes the offsets of groups.</summary>
internal static class GroupOffsets
{
    /// <summary>The last version that identifies topics by name.</summary>
    private const short VersionMax = 9;

    /// <summary>The first version that requests several groups at once. Every broker of Kafka 4 supports it.</summary>
    private const short BatchedVersion = 8;

    /// <summary>Returns the committed offsets of a group, without those of open transactions. Empty for a group that has none.</summary>
    /// <param name="isStable">Waits for the end of transactions that commit offsets of the group.</param>
    public static async Task<SortedDictionary<TopicPartition, GroupOffset>> FetchOffsetsAsync(
        this Cluster cluster,
        string group,
        bool isStable = false
    )
    {
        var (error, offsets) = await cluster.OnCoordinatorAsync<SortedDictionary<TopicPartition, GroupOffset>>(group, async coordinator =>
        {
            if (coordinator.Negotiate(ApiKey.OffsetFetch, VersionMax) < BatchedVersion)
                throw new LogctlException($"{coordinator.Address} does not support OffsetFetch in a version that logctl supports.");
            using var response = await coordinator.SendAsync(
                new OffsetFetchRequest
                {
                    Topics = [],
                    Groups = [new() { GroupId = group, Topics = null }],
                    RequireStable = isStable,
                },
                VersionMax
            );
            return OffsetsOf(response.Body.Groups[0]);
        });
        error.ThrowIfError($"Offsets of group {group}");
        return offsets ?? [];
    }

    private static (ErrorCode, SortedDictionary<TopicPartition, GroupOffset>?) OffsetsOf(OffsetFetchResponse.OffsetFetchResponseGroup group)
    {
        var offsets = new SortedDictionary<TopicPartition, GroupOffset>();
        foreach (var topic in group.Topics)
        {
            foreach (var partition in topic.Partitions)
            {
                if (partition.ErrorCode != ErrorCode.None)
                    return (partition.ErrorCode, null);
                if (partition.CommittedOffset >= 0)
                    offsets[new TopicPartition(topic.Name, partition.PartitionIndex)] = new(
                        partition.CommittedOffset,
                        partition.CommittedLeaderEpoch,
                        partition.Metadata
                    );
            }
        }

        return (group.ErrorCode, offsets);
    }

    /// <summary>
    /// Commits as a member of a generation. Without a member id, the coordinator rejects the commit while the group has members.
    /// </summary>
    public static async Task<ErrorCode> TryCommitAsync(
        this Cluster cluster,
        string group,
        IReadOnlyDictionary<TopicPartition, GroupOffset> offsets,
        string memberId = "",
        int generation = -1
    )
    {
        if (offsets.Count == 0)
            return ErrorCode.None;
        var (error, _) = await cluster.OnCoordinatorAsync<object>(group, async coordinator =>
        {
            using var response = await coordinator.SendAsync(
                new OffsetCommitRequest
                {
                    GroupId = group,
                    MemberId = memberId,
                    GenerationIdOrMemberEpoch = generation,
                    Topics =
                    [
                        .. offsets
                            .GroupBy(entry => entry.Key.Topic, StringComparer.Ordinal)
                            .Select(topic => new OffsetCommitRequest.OffsetCommitRequestTopic
                            {
                                Name = topic.Key,
                                Partitions =
                                [
                                    .. topic.Select(entry => new OffsetCommitRequest.OffsetCommitRequestPartition
                                    {
                                        PartitionIndex = entry.Key.Partition,
                                        CommittedOffset = entry.Value.Offset,
                                        CommittedLeaderEpoch = entry.Value.LeaderEpoch,
                                        CommittedMetadata = entry.Value.Metadata ?? "",
                                    }),
                                ],
                            }),
                    ],
                },
                VersionMax
            );
            var errors = response.Body.Topics.SelectMany(topic => topic.Partitions).Select(partition => partition.ErrorCode);
            return (errors.FirstOrDefault(code => code != ErrorCode.None), null);
        });
        return error;
    }

    public static async Task CommitAsync(this Cluster cluster, string group, IReadOnlyDictionary<TopicPartition, long> offsets)
    {
        var commits = new SortedDictionary<TopicPartition, GroupOffset>(
            offsets.ToDictionary(entry => entry.Key, entry => new GroupOffset(entry.Value, -1, null))
        );
        var error = await cluster.TryCommitAsync(group, commits);
        if (error == ErrorCode.UnknownMemberId)
            throw new LogctlException($"Group {group} has a member again, so nothing was committed ({error.Name()}).");
        error.ThrowIfError($"Offsets of group {group}");
    }

    public static async Task DeleteOffsetsAsync(this Cluster cluster, string group, IReadOnlyCollection<TopicPartition> partitions)
    {
        var (error, _) = await cluster.OnCoordinatorAsync<object>(group, async coordinator =>
        {
            using var response = await coordinator.SendAsync(
                new OffsetDeleteRequest
                {
                    GroupId = group,
                    Topics =
                    [
                        .. partitions
                            .GroupBy(partition => partition.Topic, StringComparer.Ordinal)
                            .Select(topic => new OffsetDeleteRequest.OffsetDeleteRequestTopic
                            {
                                Name = topic.Key,
                                Partitions =
                                [
                                    .. topic.Select(partition => new OffsetDeleteRequest.OffsetDeleteRequestPartition
                                    {
                                        PartitionIndex = partition.Partition,
                                    }),
                                ],
                            }),
                    ],
                }
            );
            var errors = response.Body.Topics.SelectMany(topic => topic.Partitions).Select(partition => partition.ErrorCode);
            return (
                response.Body.ErrorCode != ErrorCode.None ? response.Body.ErrorCode : errors.FirstOrDefault(code => code != ErrorCode.None),
                null
            );
        });
        error.ThrowIfError($"Offsets of group {group}");
    }
}

/// <summary>A committed offset of a group; the epoch is -1 if there is none.</summary>
internal readonly record struct GroupOffset(long Offset, int LeaderEpoch, string? Metadata);
