using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Storage;

namespace LogCluster.Node.Partitions;

/// <summary>Turns the configuration of a topic into the settings of its partitions.</summary>
public static class TopicSettings
{
    /// <param name="self">This node: a topic may throttle the replicas of single brokers.</param>
    public static PartitionSettings From(TopicImage named, MetadataImage image, NodeConfig node, NodeId self, RecordRuleOf ruleOf)
    {
        var topic = new TopicConfigs(node, image.ConfigsOf(ConfigResource.Topic(named.Name)));
        // The leader of an exchange deletes old records itself, and counts delays from the append.
        var exchange = ExchangeSettings.Of(topic);
        var compacts = exchange is null && topic.HasPolicy("compact");
        var log = new LogConfig
        {
            SegmentBytes = topic.SegmentBytes,
            // The active segment is not compacted, so it must end before its records have waited too long.
            SegmentMs = compacts ? Math.Min(topic.Long("segment.ms"), topic.Long("max.compaction.lag.ms")) : topic.Long("segment.ms"),
            SegmentJitterMs = topic.Long("segment.jitter.ms"),
            IndexBytesMax = topic.Int("segment.index.bytes"),
            IndexIntervalBytes = topic.Int("index.interval.bytes"),
            RetentionMs = topic.Long("retention.ms"),
            RetentionBytes = topic.Long("retention.bytes"),
            DeletesByRetention = exchange is null && topic.HasPolicy("delete"),
            Compacts = compacts,
            MinCleanableRatio = topic.Double("min.cleanable.dirty.ratio"),
            MinCompactionLagMs = topic.Long("min.compaction.lag.ms"),
            MaxCompactionLagMs = topic.Long("max.compaction.lag.ms"),
            DeleteRetentionMs = topic.Long("delete.retention.ms"),
            FlushMessages = topic.Long("flush.messages"),
            FlushMs = topic.Long("flush.ms"),
            FlushesInGroups = topic.Text("flush.policy") == "group",
            FileDeleteDelayMs = topic.Long("file.delete.delay.ms"),
            ProducerIdExpirationMs = node.Int("producer.id.expiration.ms"),
        };
        var codec = CodecOf(topic.Text("compression.type"));
        var validation = new BatchValidationOptions
        {
            Codec = codec,
            CompressionLevel = LevelOf(codec, topic),
            TimestampType =
                exchange is not null || topic.Text("message.timestamp.type") == "LogAppendTime"
                    ? TimestampType.LogAppendTime
                    : TimestampType.CreateTime,
            TimestampBeforeMaxMs = topic.Long("message.timestamp.before.max.ms"),
            TimestampAfterMaxMs = topic.Long("message.timestamp.after.max.ms"),
            MessageBytesMax = topic.Int("max.message.bytes"),
            DecompressedRecordBytesMax = topic.Int("max.decompressed.message.bytes"),
            RequiresKeys = compacts,
        };
        return new PartitionSettings(log, validation, topic.Int("min.insync.replicas"))
        {
            Rule = ruleOf(named, topic),
            ThrottledAsLeader = ReplicaThrottle.Of(topic.Text("leader.replication.throttled.replicas"), self) is { } led
                ? ThrottledPartitions.Of(led)
                : ThrottledPartitions.All,
            ThrottledAsFollower = ReplicaThrottle.Of(topic.Text("follower.replication.throttled.replicas"), self) is { } followed
                ? ThrottledPartitions.Of(followed)
                : ThrottledPartitions.All,
        };
    }

    /// <summary>Null for <c>producer</c>, which keeps each batch as its producer compressed it.</summary>
    private static CompressionCodec? CodecOf(string? name) =>
        name switch
        {
            "uncompressed" => CompressionCodec.None,
            "gzip" => CompressionCodec.Gzip,
            "snappy" => CompressionCodec.Snappy,
            "lz4" => CompressionCodec.Lz4,
            "zstd" => CompressionCodec.Zstd,
            _ => null,
        };

    private static int? LevelOf(CompressionCodec? codec, TopicConfigs topic) =>
        codec switch
        {
            CompressionCodec.Gzip => topic.Int("compression.gzip.level"),
            CompressionCodec.Lz4 => topic.Int("compression.lz4.level"),
            CompressionCodec.Zstd => topic.Int("compression.zstd.level"),
            _ => null,
        };
}

/// <summary>Returns the rule that each record of a topic must keep, such as valid headers for an exchange; null if there is none.</summary>
public delegate IRecordRule? RecordRuleOf(TopicImage topic, TopicConfigs configs);
