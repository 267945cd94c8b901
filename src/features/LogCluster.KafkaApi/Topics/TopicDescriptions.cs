using System.Runtime.CompilerServices;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using static LogCluster.Protocol.MetadataResponse;

namespace LogCluster.KafkaApi.Topics;

/// <summary>
/// Describes topics for Metadata responses, and caches the encoded descriptions. A description depends only on the topic's image and on the
/// brokers. Both are immutable, so their identity is the cache key, and an entry is collected together with its topic image. Thread-safe.
/// </summary>
internal sealed class TopicDescriptions
{
    private volatile Cache _cache = new(MetadataImage.Empty.Brokers);

    /// <summary>
    /// Returns a description that concurrent responses share, so callers must not modify it. It lists its partitions only on the wire.
    /// </summary>
    public MetadataResponseTopic GetEncoded(MetadataImage image, TopicImage topic, short version)
    {
        var cache = _cache;
        if (!ReferenceEquals(cache.Brokers, image.Brokers))
            _cache = cache = new(image.Brokers);
        ref var slot = ref cache.ByVersion.GetValue(topic, _ => new MetadataResponseTopic?[HighestVersion + 1])[version];
        if (Volatile.Read(ref slot) is { } cached)
            return cached;
        var described = Describe(image, topic);
        described.CacheEncoding(version);
        // The objects need several times the memory of their bytes.
        described.Partitions = [];
        Volatile.Write(ref slot, described);
        return described;
    }

    /// <summary>Returns a new description, which the caller may modify.</summary>
    public static MetadataResponseTopic Describe(MetadataImage image, TopicImage topic) =>
        new()
        {
            Name = topic.Name,
            TopicId = topic.Id,
            IsInternal = SystemTopic.IsInternalName(topic.Name),
            Partitions = [.. topic.Partitions.Select(partition => Describe(image, partition.Key, partition.Value))],
        };

    /// <summary>
    /// Describes a hidden topic as having no leaders. After an error for the whole topic, librdkafka postpones its next
    /// JoinGroup request, and so stops consuming its other topics.
    /// </summary>
    public static MetadataResponseTopic DescribeHidden(MetadataImage image, TopicImage topic)
    {
        var described = Describe(image, topic);
        foreach (var partition in described.Partitions)
            (partition.ErrorCode, partition.LeaderId) = (ErrorCode.LeaderNotAvailable, NodeId.None.Value);
        return described;
    }

    private static MetadataResponsePartition Describe(MetadataImage image, int index, PartitionImage partition) =>
        new()
        {
            PartitionIndex = index,
            ErrorCode = image.LeaderForClients(partition) == NodeId.None ? ErrorCode.LeaderNotAvailable : ErrorCode.None,
            LeaderId = image.LeaderForClients(partition).Value,
            LeaderEpoch = partition.LeaderEpoch.Value,
            ReplicaNodes = [.. partition.Replicas.Select(id => id.Value)],
            IsrNodes = [.. partition.InSyncReplicas.Select(id => id.Value)],
            OfflineReplicas = [.. image.OfflineReplicas(partition).Select(id => id.Value)],
        };

    /// <summary>The descriptions for one state of the brokers.</summary>
    private sealed record Cache(IReadOnlyDictionary<NodeId, BrokerImage> Brokers)
    {
        public ConditionalWeakTable<TopicImage, MetadataResponseTopic?[]> ByVersion { get; } = [];
    }
}
