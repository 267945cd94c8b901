using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// A queue's effective settings: the share group's configuration merged with the <see cref="QueueDeclaration"/>, if any. The declaration
/// takes precedence. Immutable.
/// </summary>
public sealed record QueueSettings
{
    /// <summary>The group setting behind <see cref="IsLeased"/>.</summary>
    public const string LeasedKey = "rocketmq.grpc.group";

    internal const string DeliveryLimitKey = "share.delivery.count.limit";

    private const string DeadLetterTopicKey = "errors.deadletterqueue.topic.name";
    private const string BackoffKey = "share.retry.backoff.ms";
    private const string LocksMaxKey = "share.partition.max.record.locks";
    private const string OffsetResetKey = "share.auto.offset.reset";

    /// <summary>The minimum backoff of a record that has reached a default delivery limit, and has no dead-letter target.</summary>
    private const int OverLimitBackoffMs = 10_000;

    public int LockMs { get; init; } = 30_000;

    /// <summary>The broker delay above which a member's delivery attempt is not counted.</summary>
    public int StallMs => Math.Clamp(LockMs / 8, 1, 1_000);

    /// <summary>The maximum number of records that may be acquired concurrently per partition.</summary>
    public int LocksMax { get; init; } = 2_000;

    /// <summary>The maximum number of deliveries per record.</summary>
    public int DeliveryLimit { get; init; } = 5;

    /// <summary>
    /// Whether no user chose the delivery limit. A record that reaches such a limit is dead-lettered, or else retried with a backoff.
    /// </summary>
    public bool HasDefaultLimit { get; init; }

    /// <inheritdoc cref="QueueDeclaration.HasAutomaticDeadLetterQueue"/>
    public bool HasAutomaticDeadLetterQueue { get; init; }

    /// <summary>Whether every consumer requeue counts as a delivery, rather than only the first.</summary>
    public bool CountsRequeues { get; init; }

    public long TtlMs { get; init; } = long.MaxValue;

    /// <inheritdoc cref="QueueDeclaration.SweepsExpired"/>
    public bool SweepsExpired { get; init; }

    /// <summary>The queue length limit; null if there is none.</summary>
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

    /// <summary>The group-wide delivery rate limit in records/s; 0 for no limit.</summary>
    public int RecordsPerSecond { get; init; }

    /// <summary>The group's configured dead-letter topic; empty if there is none.</summary>
    public string DeadLetterTopic { get; init; } = "";

    /// <summary>
    /// Whether failed records go to an automatic dead-letter topic for each source topic. An explicitly empty topic name disables that.
    /// </summary>
    public bool HasAutomaticDeadLetterTopics { get; init; }

    /// <summary>
    /// Whether the share state may mark records as archiving, which Kafka reads only from <c>share.version</c> 2 on. Without that mark, a
    /// new leader redelivers a rejected record whose dead letter is not yet in flight.
    /// </summary>
    public bool StoresArchiving { get; init; } = true;

    /// <summary>The caller that configured the dead-letter topic; null if unknown.</summary>
    public Caller? Owner { get; init; }

    /// <summary>The user whose memory share is charged: the queue's declarer, or else the tenant of its group.</summary>
    public Principal Payer { get; init; } = Principal.Anonymous;

    public bool CopiesRecords { get; init; }

    /// <summary>Whether an operator has paused the queue's consumers. The group coordinator pauses share group members.</summary>
    public bool IsHeld { get; init; }

    /// <summary>Whether the group's consumers use <see cref="ShareLeases"/>, and enforce their own delivery limit.</summary>
    public bool IsLeased { get; init; }

    public ScanSettings Scan { get; init; } = new();

    public bool IsDeclared => Scan.Format is not null;

    /// <summary>
    /// Whether a router handles the dead records. The router also drops records whose route was removed while they waited.
    /// </summary>
    public bool HasRouter => IsDeclared && DeadLetterTopic.Length == 0;

    /// <summary>Whether records stay in the queue at the delivery limit, because it is a default and nothing would store them.</summary>
    public bool RetriesBeyondLimit => HasDefaultLimit && !Ships(DeathReason.DeliveryLimit) && !Routes(DeathReason.DeliveryLimit);

    /// <summary>Returns whether a dead-letter topic receives the records that are dead for this reason. Only a user sets a TTL.</summary>
    public bool Ships(DeathReason reason) => DeadLetterTopic.Length > 0 || (HasAutomaticDeadLetterTopics && reason != DeathReason.Expired);

    /// <summary>Returns whether the router forwards the records that are dead for this reason.</summary>
    public bool Routes(DeathReason reason) =>
        RoutesDeadLetters || (reason == DeathReason.DeliveryLimit && HasDefaultLimit && HasAutomaticDeadLetterQueue);

    /// <summary>Returns the backoff in milliseconds after this many failed deliveries. A share group's backoff doubles each time.</summary>
    public long BackoffAfter(int deliveryCount) =>
        Math.Max(ConfiguredBackoffAfter(deliveryCount), deliveryCount >= DeliveryLimit && RetriesBeyondLimit ? OverLimitBackoffMs : 0);

    private long ConfiguredBackoffAfter(int deliveryCount) =>
        deliveryCount == 0 ? 0
        : RetryDelay is { } declared ? declared.MsAfter(deliveryCount, hasFailed: true)
        : BackoffMs == 0 ? 0
        : Backoff.FromMs(BackoffMs, Math.Max(BackoffMs, BackoffMaxMs)).DelayMsAfter(deliveryCount);

    /// <summary>Resolves the effective settings of a share group.</summary>
    /// <param name="declaration">The declaration of the queue that the group backs, or null.</param>
    public static QueueSettings Of(string groupId, NodeConfig defaults, MetadataImage image, QueueDeclaration? declaration = null)
    {
        var group = new ConfigResource(ConfigResource.GroupType, groupId);
        var overrides = image.ConfigsOf(group).SetItems(declaration?.GroupSettings ?? []);
        var config = new GroupConfig(defaults, overrides);
        var hasDeadLetters = image.Features.GetValueOrDefault(FeatureLevels.ShareVersionName) >= FeatureLevels.DeadLettersShareVersion;
        var hasOwnLimit = overrides.ContainsKey(DeliveryLimitKey);
        var deadLetterTopic = hasDeadLetters ? config.ErrorsDeadletterqueueTopicName : "";
        var isOptedOut = overrides.ContainsKey(DeadLetterTopicKey) && config.ErrorsDeadletterqueueTopicName.Length == 0;
        var ofGroup = new QueueSettings
        {
            LockMs = config.ShareRecordLockDurationMs,
            LocksMax = config.SharePartitionMaxRecordLocks,
            DeliveryLimit = config.ShareDeliveryCountLimit,
            HasDefaultLimit = !hasOwnLimit && defaults.Effective($"group.{DeliveryLimitKey}").Source == ConfigSource.Default,
            TtlMs = config.ShareRecordTtlMs > 0 ? config.ShareRecordTtlMs : long.MaxValue,
            AllowsRenewal = config.ShareRenewAcknowledgeEnable,
            OffsetReset = config.ShareAutoOffsetReset,
            // AMQP clients expect a requeued message at once.
            BackoffMs = declaration is null || overrides.ContainsKey(BackoffKey) ? config.ShareRetryBackoffMs : 0,
            BackoffMaxMs = config.ShareRetryBackoffMaxMs,
            RecordsPerSecond = config.ShareMaxRecordsPerSecond,
            DeadLetterTopic = deadLetterTopic,
            HasAutomaticDeadLetterTopics = declaration is null && deadLetterTopic.Length == 0 && !isOptedOut,
            StoresArchiving = hasDeadLetters,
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
        return declaration is not null ? ofGroup.With(declaration, hasOwnLimit)
            : config.RocketmqGrpcGroup ? ofGroup.ForLeases(overrides.ContainsKey)
            : ofGroup;
    }

    /// <summary>The settings of a declared queue that has no share group.</summary>
    public static QueueSettings Of(QueueDeclaration declaration) => new QueueSettings().With(declaration, hasOwnLimit: false);

    /// <summary>Returns these settings with the defaults of leases. A failed record waits out its backoff under a lease.</summary>
    /// <param name="isSet">Returns whether the group overrides a setting.</param>
    private QueueSettings ForLeases(Func<string, bool> isSet) =>
        this with
        {
            IsLeased = true,
            DeliveryLimit = int.MaxValue,
            BackoffMs = isSet(BackoffKey) ? BackoffMs : 0,
            LocksMax = isSet(LocksMaxKey) ? LocksMax : DeliveryWindow.OpenRecordsLimit,
            OffsetReset = isSet(OffsetResetKey) ? OffsetReset : "earliest",
        };

    /// <summary>Returns these settings with a queue declaration applied.</summary>
    /// <param name="hasOwnLimit">
    /// Whether the group sets its own delivery limit. The node's default does not apply to declared queues.
    /// </param>
    private QueueSettings With(QueueDeclaration declaration, bool hasOwnLimit)
    {
        var limit = declaration.DeliveryLimit ?? (hasOwnLimit ? DeliveryLimit : declaration.DefaultDeliveryLimit);
        return this with
        {
            DeliveryLimit = limit ?? int.MaxValue,
            HasDefaultLimit = declaration.DeliveryLimit is null && !hasOwnLimit,
            HasAutomaticDeadLetterQueue = declaration.HasAutomaticDeadLetterQueue,
            CountsRequeues = limit is not null,
            TtlMs = declaration.TtlMs ?? TtlMs,
            Length = declaration.Length,
            SweepsExpired = declaration.SweepsExpired,
            RetryDelay = declaration.RetryDelay,
            RoutesDeadLetters = declaration.RoutesDeadLetters,
            ForwardsAll = declaration.ForwardsAll,
            DeadLetterTopic = declaration.RoutesDeadLetters ? "" : DeadLetterTopic,
            OffsetReset = "earliest",
            Scan = Scan with { ReadsCommitted = true, Format = declaration.Format, PriorityMax = declaration.PriorityMax },
        };
    }
}

/// <summary>The settings applied when a record enters the window. Changing them reloads the share partition.</summary>
/// <param name="ReadsTtl">Whether the group expires records, so that scans must read timestamps and TTL headers.</param>
public sealed record ScanSettings(bool ReadsCommitted = false, bool OrdersByKey = false, bool ReadsTtl = false)
{
    /// <summary>The message format; null unless the queue is declared.</summary>
    public IMessageFormat? Format { get; init; }

    /// <inheritdoc cref="QueueDeclaration.PriorityMax"/>
    public int PriorityMax { get; init; }

    /// <summary>Whether scans must unpack batches, because the window needs per-record facts.</summary>
    public bool LooksIntoBatches => OrdersByKey || ReadsTtl || Format is not null;
}
