namespace LogCluster.Protocol;

/// <summary>Converts between the two layouts of OffsetFetch: one group per request, and several since Kafka 3.0 (KIP-709).</summary>
public static class OffsetFetchLayouts
{
    /// <summary>The first version that requests several groups at once.</summary>
    public const short BatchedVersion = 8;

    /// <summary>The first version that can request all topics of a group.</summary>
    public const short AllTopicsVersion = 2;

    /// <summary>Creates a request for all committed offsets of one group, in the layout of a version.</summary>
    public static OffsetFetchRequest RequestFor(string group, short version) =>
        version >= BatchedVersion
            ? new() { Topics = [], Groups = [new() { GroupId = group, Topics = null }] }
            : new() { GroupId = group, Topics = null };

    /// <summary>Returns the result for the only requested group, in the batched layout.</summary>
    public static OffsetFetchResponse.OffsetFetchResponseGroup ToGroup(this OffsetFetchResponse response, string group) =>
        response.Groups.FirstOrDefault()
        ?? new()
        {
            GroupId = group,
            ErrorCode = response.ErrorCode,
            Topics = response.Topics.ConvertAll(topic => new OffsetFetchResponse.OffsetFetchResponseTopics
            {
                Name = topic.Name,
                Partitions = topic.Partitions.ConvertAll(partition => new OffsetFetchResponse.OffsetFetchResponsePartitions
                {
                    PartitionIndex = partition.PartitionIndex,
                    CommittedOffset = partition.CommittedOffset,
                    CommittedLeaderEpoch = partition.CommittedLeaderEpoch,
                    Metadata = partition.Metadata,
                    ErrorCode = partition.ErrorCode,
                }),
            }),
        };
}
