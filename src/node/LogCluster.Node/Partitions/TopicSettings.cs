using LogCluster.Coordinators.Durability;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Settings;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Storage;

namespace LogCluster.Node.Partitions;

/// <summary>Turns the configuration of a topic into the settings of its partitions.</summary>
public static class TopicSettings
{
    /// <summary>Derives the partition settings of a topic from its configuration and the node's defaults.</summary>
    /// <param name="self">This node: a topic may throttle the replicas of single brokers.</param>
    /// <param name="durable">Provides the flush filter. Null if the settings are not for a replica.</param>
    public static PartitionSettings From(
        TopicImage named,
        MetadataImage image,
        NodeConfig node,
        NodeId self,
        RecordRuleOf ruleOf,
        DurableTopics? durable = null
    )
    {
        var topic = new TopicConfigs(node, image.ConfigsOf(ConfigResource.Topic(named.Name)));
        // The leader of an exchange deletes old records itself, and counts delays from the append.
        var exchange = ExchangeSettings.Of(topic);

        // A new broker default may enable compaction. That must not detach a topic from its remote segments.
        var isTiered = topic.RemoteStorageEnable && exchange is null && BucketSettings.IsServed(node);
        var compacts = exchange is null && !isTiered && topic.HasPolicy("compact");

        var role = image.RoleOf(named.Name, node);
        var system = role.System;
        // Kafka may have created the topic with compaction, but our records in it have no keys.
        var listsSegments = system == SystemTopic.RemoteLogMetadata;
        var isRestored = topic.RestoreSource is { Length: > 0 };
        // The log start offset of a copy follows the sync point.
        var isCopy = role.Availability == TopicAvailability.StandbyCopy;
        var log = new LogConfig
        {
            SegmentBytes = topic.SegmentBytes,
            // The active segment is not compacted, so it must roll before max.compaction.lag.ms elapses.
            SegmentMs = compacts ? Math.Min(topic.SegmentMs, topic.MaxCompactionLagMs) : topic.SegmentMs,
            SegmentJitterMs = topic.SegmentJitterMs,
            IndexBytesMax = topic.SegmentIndexBytes,
            IndexIntervalBytes = topic.IndexIntervalBytes,
            RetentionMs = isRestored || isCopy ? -1 : topic.RetentionMs,
            RetentionBytes = isRestored || isCopy ? -1 : topic.RetentionBytes,
            DeletesByRetention = exchange is null && system is not { IgnoresRetention: true } && topic.HasPolicy("delete"),
            RetainsByAppendTime = node.RetentionByAppendTime,
            Compacts = compacts && !listsSegments && !isRestored,
            MinCleanableRatio = topic.MinCleanableDirtyRatio,
            MinCompactionLagMs = topic.MinCompactionLagMs,
            MaxCompactionLagMs = topic.MaxCompactionLagMs,
            DeleteRetentionMs = topic.DeleteRetentionMs,
            FlushMessages = system is { IsAlwaysDurable: true } && !topic.IsDurable ? 1 : topic.FlushMessages,
            FlushMs = topic.FlushMs,
            FlushesInGroups = topic.FlushPolicy == "group",
            FlushFilter = durable?.FilterOf(named.Name, topic),
            FileDeleteDelayMs = topic.FileDeleteDelayMs,
            ProducerIdExpirationMs = node.ProducerIdExpirationMs,
            Tier = isTiered ? TierOf(topic) : null,
        };
        var codec = CodecOf(topic.CompressionType);
        var validation = new BatchValidationOptions
        {
            Codec = codec,
            CompressionLevel = LevelOf(codec, topic),
            TimestampType =
                exchange is not null || topic.MessageTimestampType == "LogAppendTime"
                    ? TimestampType.LogAppendTime
                    : TimestampType.CreateTime,
            TimestampBeforeMaxMs = topic.MessageTimestampBeforeMaxMs,
            TimestampAfterMaxMs = topic.MessageTimestampAfterMaxMs,
            MessageBytesMax = topic.MaxMessageBytes,
            DecompressedRecordBytesMax = topic.MaxDecompressedMessageBytes,
            RequiresKeys = compacts,
            ComparesStarts = DemandOf(topic) is not null,
        };
        return new PartitionSettings(log, validation, topic.MinInsyncReplicas)
        {
            Rule = ruleOf(named, topic, image.Owners),
            IsBackedUp = node.BackupUrl is { Length: > 0 } && BackupKeys.Covers(named, image) && BackupKeys.Selects(named.Name, node),
            HasDefaultRetention = system is null && topic.HasDefaultRetention,
            IsHidden = image.IsHidden(named.Name),
            IsFenced = image.IsFenced(named.Name),
            Standby = isCopy ? ModeOfCopy(named.Name, image) : StandbyMode.None,
            SuspendsExpiry = isRestored,
            IsOfQueue = role.IsOfQueue,
            // The produce service checks the permission, and the record rule of an exchange recognizes decisions.
            ProduceFault = role.KindRefuses(TopicOperation.Produce, Exemption.ClusterAction | Exemption.CommitOrCancel),
            RequiresClusterAction = role.Rules.RestrictionOf(TopicOperation.Produce) is { Exemption: Exemption.ClusterAction },
            Schemas = DemandOf(topic),
            ThrottledAsLeader = ReplicaThrottle.Of(topic.LeaderReplicationThrottledReplicas, self) is { } led
                ? ThrottledPartitions.Of(led)
                : ThrottledPartitions.All,
            ThrottledAsFollower = ReplicaThrottle.Of(topic.FollowerReplicationThrottledReplicas, self) is { } followed
                ? ThrottledPartitions.Of(followed)
                : ThrottledPartitions.All,
        };
    }

    /// <summary>Adapts a topic's settings to the current replicas of one partition.</summary>
    public static PartitionSettings ForPartition(PartitionSettings topic, MinInSync minInSync, PartitionImage partition) =>
        minInSync.Of(partition) is var minimum && (minimum != topic.MinInSyncReplicas || partition.IsGrowing)
            ? topic with
            {
                MinInSyncReplicas = minimum,
                IsGrowing = partition.IsGrowing,
            }
            : topic;

    private static StandbyMode ModeOfCopy(string topic, MetadataImage image) =>
        image.Standby.IsFollowing() && TopicCopy.CurrentOf(topic, image) is { Phase: CopyPhase.Following }
            ? StandbyMode.Copying
            : StandbyMode.Stopped;

    private static SchemaDemand? DemandOf(TopicConfigs topic) =>
        topic is { SchemaValidationKey: "none", SchemaValidationValue: "none" }
            ? null
            : new(
                Enum.Parse<SchemaValidation>(topic.SchemaValidationKey!, ignoreCase: true),
                Enum.Parse<SchemaValidation>(topic.SchemaValidationValue!, ignoreCase: true),
                string.Join(',', topic.SchemaValidationSubjects)
            );

    /// <summary>
    /// Resolves the tiered storage settings. A local retention of -2 means the total retention, and a copy lag of -1 means the local
    /// retention.
    /// </summary>
    private static TierConfig TierOf(TopicConfigs topic)
    {
        var localMs = topic.LocalRetentionMs == -2 ? topic.RetentionMs : topic.LocalRetentionMs;
        var localBytes = topic.LocalRetentionBytes == -2 ? topic.RetentionBytes : topic.LocalRetentionBytes;
        var lagMs = topic.RemoteCopyLagMs < 0 ? localMs : topic.RemoteCopyLagMs;
        var lagBytes = topic.RemoteCopyLagBytes < 0 ? localBytes : topic.RemoteCopyLagBytes;
        return new(localMs, localBytes, lagMs, lagBytes, topic.RemoteLogCopyDisable);
    }

    /// <summary>Reads <c>compression.type</c>. Null for <c>producer</c>, which keeps each batch as its producer compressed it.</summary>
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
            CompressionCodec.Gzip => topic.CompressionGzipLevel,
            CompressionCodec.Lz4 => topic.CompressionLz4Level,
            CompressionCodec.Zstd => topic.CompressionZstdLevel,
            _ => null,
        };
}

/// <summary>Returns the validation rule for a topic's records, such as valid headers for an exchange; null if there is none.</summary>
public delegate IRecordRule? RecordRuleOf(TopicImage topic, TopicConfigs configs, OwnerImage owners);

/// <summary>Lets a feature validate the records of its topics before a leader appends them. Thread-safe.</summary>
public interface IRecordRules
{
    /// <inheritdoc cref="RecordRuleOf"/>
    IRecordRule? RuleOf(TopicImage topic, TopicConfigs configs, OwnerImage owners);
}
