using LogCluster.Coordinators.Groups;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;

namespace LogCluster.Messaging.Queues;

/// <summary>The configuration of a share group, as its partition leaders need it. Immutable.</summary>
public sealed record QueueSettings
{
    public int LockMs { get; init; } = 30_000;

    /// <summary>The records of one partition that may be acquired at a time.</summary>
    public int LocksMax { get; init; } = 2_000;

    public int DeliveryLimit { get; init; } = 5;

    public bool AllowsRenewal { get; init; } = true;

    public string OffsetReset { get; init; } = "latest";

    public long BackoffMs { get; init; }

    public long BackoffMaxMs { get; init; }

    /// <summary>Limits the deliveries of the whole group; 0 for no limit.</summary>
    public int RecordsPerSecond { get; init; }

    /// <summary>Takes the records that the group gives up; empty if the group drops them.</summary>
    public string DeadLetterTopic { get; init; } = "";

    public bool CopiesRecords { get; init; }

    public ScanSettings Scan { get; init; } = new();

    /// <summary>The pause after so many deliveries. It doubles each time.</summary>
    public long BackoffAfter(int deliveryCount) =>
        (long)Math.Min(BackoffMs * Math.Pow(2, deliveryCount - 1), Math.Max(BackoffMs, BackoffMaxMs));

    public static QueueSettings Of(string groupId, NodeConfig defaults, MetadataImage image)
    {
        var config = new GroupConfig(groupId, defaults, image);
        var hasDeadLetters = image.Features.GetValueOrDefault(FeatureLevels.ShareVersionName) >= FeatureLevels.DeadLettersShareVersion;
        var ttlMs = config.Long("share.record.ttl.ms");
        return new()
        {
            LockMs = config.Int("share.record.lock.duration.ms"),
            LocksMax = config.Int("share.partition.max.record.locks"),
            DeliveryLimit = config.Int("share.delivery.count.limit"),
            AllowsRenewal = config.Flag("share.renew.acknowledge.enable"),
            OffsetReset = config.Text("share.auto.offset.reset"),
            BackoffMs = config.Int("share.retry.backoff.ms"),
            BackoffMaxMs = config.Int("share.retry.backoff.max.ms"),
            RecordsPerSecond = config.Int("share.max.records.per.second"),
            DeadLetterTopic = hasDeadLetters ? config.Text("errors.deadletterqueue.topic.name") : "",
            CopiesRecords = config.Flag("errors.deadletterqueue.copy.record.enable"),
            Scan = new(
                config.Text("share.isolation.level") == "read_committed",
                config.Text("share.ordering") == "key",
                ttlMs > 0 ? ttlMs
                    : config.Flag("share.record.ttl.header.enable") ? long.MaxValue
                    : null
            ),
        };
    }
}

/// <summary>The settings that count when a record enters the window. After a change the share partition is loaded again.</summary>
/// <param name="TtlMs">Null if no record expires, not even one with a header.</param>
public sealed record ScanSettings(bool ReadsCommitted = false, bool OrdersByKey = false, long? TtlMs = null);
