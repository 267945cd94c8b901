using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// The one set of settings of a queue, as its partition leaders need it. It joins the keys of the share group with the
/// <see cref="QueueDeclaration"/>, if there is one. Where both name a setting, the declaration counts. Immutable.
/// </summary>
public sealed record QueueSettings
{
    internal const string DeliveryLimitKey = "share.delivery.count.limit";

    public int LockMs { get; init; } = 30_000;

    /// <summary>A broker that holds up a member for longer has spoiled its attempt.</summary>
    public int StallMs => Math.Clamp(LockMs / 8, 1, 1_000);

    /// <summary>The records of one partition that may be acquired at a time.</summary>
    public int LocksMax { get; init; } = 2_000;

    /// <summary>A record may be delivered so many times.</summary>
    public int DeliveryLimit { get; init; } = 5;

    /// <summary>Each requeue by a consumer counts as a delivery, and not only the first.</summary>
    public bool CountsRequeues { get; init; }

    public long TtlMs { get; init; } = long.MaxValue;

    /// <summary>Null without a limit.</summary>
    public LengthLimit? Length { get; init; }

    /// <inheritdoc cref="QueueDeclaration.RoutesDeadLetters"/>
    public bool RoutesDeadLetters { get; init; }

    /// <inheritdoc cref="QueueDeclaration.ForwardsAll"/>
    public bool ForwardsAll { get; init; }

    public bool AllowsRenewal { get; init; } = true;

    public string OffsetReset { get; init; } = "latest";

    public long BackoffMs { get; init; }

    public long BackoffMaxMs { get; init; }

    /// <inheritdoc cref="QueueDeclaration.RetryDelay"/>
    public RetryDelay? RetryDelay { get; init; }

    /// <summary>Limits the deliveries of the whole group; 0 for no limit.</summary>
    public int RecordsPerSecond { get; init; }

    /// <summary>Takes the records that the group gives up; empty if it routes or drops them.</summary>
    public string DeadLetterTopic { get; init; } = "";

    /// <summary>The caller that has named that topic; null if it is not known.</summary>
    public Caller? Owner { get; init; }

    /// <summary>The queue counts in this user's share of the memory: its declarer, or else the tenant of its group.</summary>
    public Principal Payer { get; init; } = Principal.Anonymous;

    public bool CopiesRecords { get; init; }

    /// <summary>An operator has stopped its consumers. For members the coordinator does that.</summary>
    public bool IsHeld { get; init; }

    public ScanSettings Scan { get; init; } = new();

    public bool IsDeclared => Scan.Format is not null;

    /// <summary>Its dead records are left to a router, which also drops those that have waited for a route that is gone.</summary>
    public bool HasRouter => IsDeclared && DeadLetterTopic.Length == 0;

    /// <summary>The pause after so many failed deliveries. That of a group doubles each time.</summary>
    public long BackoffAfter(int deliveryCount) =>
        deliveryCount == 0 ? 0
        : RetryDelay is { } declared ? declared.MsAfter(deliveryCount, hasFailed: true)
        : BackoffMs == 0 ? 0
        : Backoff.FromMs(BackoffMs, Math.Max(BackoffMs, BackoffMaxMs)).DelayMsAfter(deliveryCount);

    /// <summary>The settings of a share group.</summary>
    /// <param name="declaration">Null unless the group is the state of a declared queue.</param>
    public static QueueSettings Of(string groupId, NodeConfig defaults, MetadataImage image, QueueDeclaration? declaration = null)
    {
        var group = new ConfigResource(ConfigResource.GroupType, groupId);
        var config = image.ConfigOfGroup(groupId, defaults);
        var hasDeadLetters = image.Features.GetValueOrDefault(FeatureLevels.ShareVersionName) >= FeatureLevels.DeadLettersShareVersion;
        var ofGroup = new QueueSettings
        {
            LockMs = config.ShareRecordLockDurationMs,
            LocksMax = config.SharePartitionMaxRecordLocks,
            DeliveryLimit = config.ShareDeliveryCountLimit,
            TtlMs = config.ShareRecordTtlMs > 0 ? config.ShareRecordTtlMs : long.MaxValue,
            AllowsRenewal = config.ShareRenewAcknowledgeEnable,
            OffsetReset = config.ShareAutoOffsetReset,
            BackoffMs = config.ShareRetryBackoffMs,
            BackoffMaxMs = config.ShareRetryBackoffMaxMs,
            RecordsPerSecond = config.ShareMaxRecordsPerSecond,
            DeadLetterTopic = hasDeadLetters ? config.ErrorsDeadletterqueueTopicName : "",
            Owner = image.Owners.Of(group).GetValueOrDefault(config.ErrorsDeadletterqueueTopicName),
            Payer = declaration?.Declarer ?? Tenants.UserOf(groupId),
            IsHeld = config.ConsumptionHeld,
            CopiesRecords = config.ErrorsDeadletterqueueCopyRecordEnable,
            Scan = new(
                config.ShareIsolationLevel == "read_committed",
                config.ShareOrdering == "key",
                config.ShareRecordTtlMs > 0 || config.ShareRecordTtlHeaderEnable
            ),
        };
        return declaration is null ? ofGroup : ofGroup.With(declaration, image.ConfigsOf(group).ContainsKey(DeliveryLimitKey));
    }

    /// <summary>The settings of a declared queue that has no share group.</summary>
    public static QueueSettings Of(QueueDeclaration declaration) => new QueueSettings().With(declaration, hasOwnLimit: false);

    /// <param name="hasOwnLimit">The group itself names a delivery limit. The node's default is not meant for a declared queue.</param>
    private QueueSettings With(QueueDeclaration declaration, bool hasOwnLimit)
    {
        var limit = declaration.DeliveryLimit ?? (hasOwnLimit ? DeliveryLimit : declaration.DefaultDeliveryLimit);
        return this with
        {
            DeliveryLimit = limit ?? int.MaxValue,
            CountsRequeues = limit is not null,
            TtlMs = declaration.TtlMs ?? TtlMs,
            Length = declaration.Length,
            RetryDelay = declaration.RetryDelay,
            RoutesDeadLetters = declaration.RoutesDeadLetters,
            ForwardsAll = declaration.ForwardsAll,
            DeadLetterTopic = declaration.RoutesDeadLetters ? "" : DeadLetterTopic,
            OffsetReset = "earliest",
            Scan = Scan with { ReadsCommitted = true, Format = declaration.Format, PriorityMax = declaration.PriorityMax },
        };
    }
}

/// <summary>The settings that count when a record enters the window. After a change the share partition is loaded again.</summary>
/// <param name="ReadsTtl">The group lets records expire, so their times and the header with a TTL count.</param>
public sealed record ScanSettings(bool ReadsCommitted = false, bool OrdersByKey = false, bool ReadsTtl = false)
{
    /// <summary>Null unless the queue is declared.</summary>
    public IMessageFormat? Format { get; init; }

    /// <inheritdoc cref="QueueDeclaration.PriorityMax"/>
    public int PriorityMax { get; init; }

    /// <summary>The window needs facts that only the single records have.</summary>
    public bool LooksIntoBatches => OrdersByKey || ReadsTtl || Format is not null;
}
