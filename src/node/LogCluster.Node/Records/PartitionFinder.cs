using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Partitions;
using LogCluster.Replication.InSync;
using LogCluster.Rules;

namespace LogCluster.Node.Records;

/// <summary>Finds the local replica of a requested partition, or the error to return if there is none. Thread-safe.</summary>
public sealed class PartitionFinder(NodeId self, PartitionTable partitions, MetadataCache metadata)
{
    /// <summary>The number of registered brokers.</summary>
    public int BrokerCount => metadata.Current.Brokers.Count;

    /// <summary>The offset up to which this node has applied the metadata log.</summary>
    public long MetadataOffset => metadata.Current.NextOffset;

    public bool IsFinalizedAt(ReleaseLevel level) => metadata.Current.IsFinalizedAt(level);

    /// <summary>
    /// Returns the replica of a partition on this node. Null if this node has no open replica; <see cref="WhyMissing"/> then has the error.
    /// </summary>
    public Partition? Find(in TopicKey topic, int index) =>
        topic.IsById ? partitions.Find(topic.Id, index) : partitions.Find(topic.Name, index);

    /// <summary>Returns a topic's role in the current metadata.</summary>
    public TopicRole RoleOf(string topic) => metadata.Current.RoleOf(topic);

    /// <summary>Returns the id of the declared queue that owns a topic, or null.</summary>
    internal Uuid? QueueOf(string topic) =>
        QueueResources.QueueIdOf(ConfigResource.Topic(topic), metadata.Current) is { } text && Uuid.TryParse(text, out var id) ? id : null;

    /// <summary>
    /// Returns the error for a partition without a local replica: it is unknown, it is on other brokers, or its log could not be opened.
    /// </summary>
    public ErrorCode WhyMissing(in TopicKey key, int index)
    {
        var image = metadata.Current;
        var topic = key.IsById ? image.FindTopic(key.Id) : image.FindTopic(key.Name);
        if (topic is null)
            return key.IsById ? ErrorCode.UnknownTopicId : ErrorCode.UnknownTopicOrPartition;
        if (partitions.IsUnavailable(topic.Id, index))
            return ErrorCode.KafkaStorageError;
        return topic.Partitions.TryGetValue(index, out var placed) && !placed.Replicas.Contains(self)
            ? ErrorCode.NotLeaderOrFollower
            : ErrorCode.UnknownTopicOrPartition;
    }
}

/// <summary>A topic reference in a client request, by name or by id (KIP-516).</summary>
public readonly record struct TopicKey(Uuid Id, string Name, bool IsById)
{
    public static TopicKey Named(string name) => new(Uuid.Zero, name, IsById: false);

    public static TopicKey WithId(Uuid id) => new(id, "", IsById: true);
}
