using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;

namespace LogCluster.Messaging.Queues;

/// <summary>The configuration of a share group, as its partition leaders need it. Immutable.</summary>
public sealed record QueueSettings
{
    public int LockMs { get; init; } = 30_000;

    /// <summary>A broker that holds up a member for longer has spoiled its attempt.</summary>
    public int StallMs => Math.Clamp(LockMs / 8, 1, 1_000);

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

    /// <summary>The caller that has named that topic; null if it is not known.</summary>
    public Caller? Owner { get; init; }

    public bool CopiesRecords { get; init; }

    /// <summary>An operator has stopped its consumers. For members the coordinator does that.</summary>
    public bool IsHeld { get; init; }

    public ScanSettings Scan { get; init; } = new();

    /// <summary>The pause after so many deliveries. It doubles each time.</summary>
    public long BackoffAfter(int deliveryCount) =>
        deliveryCount == 0 || BackoffMs == 0
            ? 0
            : (long)Math.Min(BackoffMs * Math.Pow(2, deliveryCount - 1), Math.Max(BackoffMs, BackoffMaxMs));

    public static QueueSettings Of(string groupId, NodeConfig defaults, MetadataImage image)
    {
        var config = image.ConfigOfGroup(groupId, defaults);
        var hasDeadLetters = image.Features.GetValueOrDefault(FeatureLevels.ShareVersionName) >= FeatureLevels.DeadLettersShareVersion;
        var ttlMs = config.ShareRecordTtlMs;
        var isOfAmqp = config.AmqpQueueId.Length > 0;
        return new()
        {
            LockMs = config.ShareRecordLockDurationMs,
            LocksMax = config.SharePartitionMaxRecordLocks,
            DeliveryLimit = isOfAmqp ? int.MaxValue : config.ShareDeliveryCountLimit,
            AllowsRenewal = config.ShareRenewAcknowledgeEnable,
            OffsetReset = isOfAmqp ? "earliest" : config.ShareAutoOffsetReset,
            BackoffMs = config.ShareRetryBackoffMs,
            BackoffMaxMs = config.ShareRetryBackoffMaxMs,
            RecordsPerSecond = config.ShareMaxRecordsPerSecond,
            DeadLetterTopic = hasDeadLetters ? config.ErrorsDeadletterqueueTopicName : "",
            Owner = image.Owners.Of(new(ConfigResource.GroupType, groupId)).GetValueOrDefault(config.ErrorsDeadletterqueueTopicName),
            IsHeld = config.ConsumptionHeld,
            CopiesRecords = config.ErrorsDeadletterqueueCopyRecordEnable,
            Scan = new(
                isOfAmqp || config.ShareIsolationLevel == "read_committed",
                config.ShareOrdering == "key",
                ttlMs > 0 ? ttlMs
                    : config.ShareRecordTtlHeaderEnable ? long.MaxValue
                    : null
            ),
        };
    }
}

/// <summary>The settings that count when a record enters the window. After a change the share partition is loaded again.</summary>
/// <param name="TtlMs">Null if no record expires, not even one with a header.</param>
public sealed record ScanSettings(bool ReadsCommitted = false, bool OrdersByKey = false, long? TtlMs = null);
