using LogCluster.Core;
using LogCluster.Core.Wire;

namespace LogCluster.Protocol;

/// <summary>Reads the assignments of members in a response to DescribeGroups.</summary>
public static class ConsumerAssignments
{
    /// <summary>The partitions in order. Empty if the bytes cannot be read, and null if the group is not one of consumers.</summary>
    public static IReadOnlyList<TopicPartition>? Read(string protocolType, ReadOnlyMemory<byte> bytes)
    {
        if (protocolType != "consumer")
            return null;
        if (bytes.IsEmpty)
            return [];
        var reader = new WireReader(bytes);
        var assignment = VersionPrefix.Read<ConsumerProtocolAssignment>(ref reader, out _);
        if (reader.Failed)
            return [];
        return
        [
            .. assignment
                .AssignedPartitions.SelectMany(topic => topic.Partitions.Select(index => new TopicPartition(topic.Topic, index)))
                .Order(),
        ];
    }
}
