using LogCluster.Core;
using LogCluster.Core.Wire;

namespace LogCluster.Protocol;

/// <summary>Reads and writes the bytes that consumers put into the opaque fields of the classic protocol.</summary>
public static class ConsumerProtocol
{
    public const string Type = "consumer";

    /// <summary>The protocol name of a group of RocketMQ consumers. Kafka clients cannot use it.</summary>
    public const string RocketMq = "rocketmq";

    /// <summary>Decodes the subscription of a classic consumer; null if the bytes are malformed.</summary>
    public static ConsumerProtocolSubscription? ReadSubscription(ReadOnlyMemory<byte> metadata)
    {
        var reader = new WireReader(metadata);
        var subscription = VersionPrefix.Read<ConsumerProtocolSubscription>(ref reader, out var version);
        if (!reader.Failed)
            return subscription;
        // Some clients name a version whose other fields they do not send. The topics come first in every version.
        reader = new WireReader(metadata);
        reader.ReadInt16();
        subscription = ConsumerProtocolSubscription.Read(ref reader, version: 0);
        return reader.Failed || version < 0 ? null : subscription;
    }

    /// <summary>
    /// Decodes the assignment of a classic consumer. Null if the bytes are malformed. No bytes at all are an empty assignment.
    /// </summary>
    public static ConsumerProtocolAssignment? ReadAssignment(ReadOnlyMemory<byte> bytes)
    {
        if (bytes.IsEmpty)
            return new();
        var reader = new WireReader(bytes);
        var assignment = VersionPrefix.Read<ConsumerProtocolAssignment>(ref reader, out _);
        return reader.Failed ? null : assignment;
    }

    /// <summary>Encodes a consumer assignment as version 0, which every client reads. Later versions have the same fields.</summary>
    public static byte[] WriteAssignment(IEnumerable<TopicPartition> partitions, ReadOnlyMemory<byte> userData = default)
    {
        var assignment = new ConsumerProtocolAssignment { UserData = userData };
        foreach (var topic in partitions.GroupBy(partition => partition.Topic, partition => partition.Partition, StringComparer.Ordinal))
            assignment.AssignedPartitions.Add(new() { Topic = topic.Key, Partitions = [.. topic] });
        using var writer = new WireWriter();
        VersionPrefix.Write(writer, assignment, version: 0);
        return writer.WrittenSpan.ToArray();
    }

    public static IEnumerable<TopicPartition> Partitions(this ConsumerProtocolAssignment assignment) =>
        assignment.AssignedPartitions.SelectMany(topic => topic.Partitions, (topic, index) => new TopicPartition(topic.Topic, index));

    /// <summary>The partitions that a cooperative member keeps during a rebalance (KIP-429).</summary>
    public static IEnumerable<TopicPartition> Owned(this ConsumerProtocolSubscription subscription) =>
        subscription.OwnedPartitions.SelectMany(topic => topic.Partitions, (topic, index) => new TopicPartition(topic.Topic, index));
}
