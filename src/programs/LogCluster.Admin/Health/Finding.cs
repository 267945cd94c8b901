using LogCluster.Admin.Amqp;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Diagnosis;
using LogCluster.Admin.Nodes;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Health;

/// <summary>A fact that a health check found: a problem, or a summary of what is in order. Immutable.</summary>
public abstract record Finding
{
    private Finding() { }

    /// <summary>Whether the finding leaves the cluster healthy, because it concerns an application, a risk or a past event.</summary>
    public bool IsWarning =>
        this
            is GroupUnwell
                or InactiveGroupsUnwell
                or GroupMemoryFull { IsExhausted: false }
                or GroupsUnserved
                or SubscriptionsDiffer
                or CatalogDropped
                or AccessKeysDropped
                or OwnersDropped
                or MessagesWait { Work.IsTopic: false, Reason.Code: WaitCode.Unroutable }
                or DeadLettersOrphaned
                or DeadLettersParked
                or DeadLettersWaiting
                or RetentionHeld
                or ClientStranded
                or TopologyNotReady
                or SingleReplicas
                or LessReplicatedThanSource
                or FileSettingOverridden
                or TopicDefaultDiffers
                or PartitionersMixed
                or LogsTruncated
                or JournalDamaged
                or RightLost
                or Ownerless
                or CronsOwnerless
                or BackupHeldUp
                or BackupDamaged
                or LastBackupDamaged
                or BackupWithoutKey
                or RestoreIncomplete
                or RestoreUnreleased
                or StandbyRejectsWrites
                or StandbyBlocked
                or StandbyBehind
                or StandbyNotReady
                or StandbyRetries
                or SourceNotFenced
                or TopicsDeferred
                or QueueNameShadowed
                or TopicShadowed
                or SubscriberSlow
                or SubscriptionUnbound
                or SubscriptionAbandoned;

    public sealed record NoService : Finding;

    public sealed record NoBroker(AdminException Cause) : Finding;

    public sealed record CheckFailed(Exception Cause) : Finding;

    /// <summary>The check found no problem, but the caller may not describe all resources of this type.</summary>
    public sealed record PartlyVisible(ResourceType Hidden) : Finding;

    public sealed record BrokersUnreachable(int Count, int Total) : Finding;

    public sealed record ClientsServed : Finding;

    /// <summary>The brokers are reachable, but the cluster is a standby or is fenced.</summary>
    public sealed record ClientsNotServed(bool IsFenced) : Finding;

    public sealed record PartitionsUnusable(int Unwritable, int Unreadable, int Total) : Finding;

    public sealed record Leaderless(IReadOnlyList<TopicPartition> Partitions) : Finding;

    public sealed record BelowMinInSync(IReadOnlyList<TopicPartition> Partitions) : Finding;

    public sealed record UnderReplicated(IReadOnlyList<TopicPartition> Partitions) : Finding;

    public sealed record LeadersElected(int Count) : Finding;

    public sealed record CoordinatorsOffline(CoordinatorKind Kind, int Count, int Total) : Finding;

    public sealed record GroupsUnlisted(IReadOnlyList<string> Brokers) : Finding;

    public sealed record InDoubt(int Count, IReadOnlyList<int> Absent) : Finding;

    public sealed record UncleanElectionPossible(IReadOnlyList<int> Absent) : Finding;

    public sealed record AllInSync : Finding;

    /// <summary>Topics with a single copy in a cluster of several brokers.</summary>
    /// <param name="Factor">The replication factor that the brokers in service allow, up to 3.</param>
    public sealed record SingleReplicas(IReadOnlyList<string> Topics, int Factor) : Finding;

    /// <summary>A retry, dead-letter or delay topic has fewer replicas than a topic whose messages it stores.</summary>
    /// <param name="Factor">The replication factor of that source.</param>
    public sealed record LessReplicatedThanSource(string Topic, string Source, int Factor) : Finding;

    public sealed record SettingsCompared : Finding;

    /// <summary>A client hashes the keys of a topic with <c>Used</c>, but the topic's partitioner is <c>Expected</c>.</summary>
    public sealed record PartitionersMixed(string Topic, string ClientId, string Used, string Expected) : Finding;

    /// <summary>A setting in the configuration files of brokers has no effect, because the metadata stores another value.</summary>
    /// <param name="Setting">The file's setting, as NAME=VALUE.</param>
    /// <param name="Resource">The resource that has the stored value: one broker, or all.</param>
    public sealed record FileSettingOverridden(IReadOnlyList<int> Brokers, string Setting, ResourceName Resource, string Key, string Value)
        : Finding;

    /// <summary>Brokers have different defaults for a topic setting, so a partition behaves differently after a failover.</summary>
    public sealed record TopicDefaultDiffers(string Key, IReadOnlyList<(string? Value, IReadOnlyList<int> Brokers)> Values) : Finding;

    public sealed record Moving(IReadOnlyList<TopicPartition> Partitions) : Finding;

    public sealed record ControllersUnknown : Finding;

    public sealed record NoActiveController(int Responding, int Total) : Finding;

    public sealed record ControllerSilent(ControllerStatus Controller) : Finding;

    public sealed record MajorityLost : Finding;

    public sealed record MajorityUnreachable : Finding;

    public sealed record QuorumLed(int Leader, int Epoch, int Voters, IReadOnlyList<Finding> Late) : Finding;

    public sealed record ControllerLate(int Id, double? SilenceSeconds) : Finding;

    /// <summary>The number of brokers in service.</summary>
    /// <param name="Former">Nodes that are still registered as brokers, but have no replicas and run only as controllers.</param>
    public sealed record BrokersInService(int Count, IReadOnlyList<int> Former) : Finding;

    public sealed record WrongAddress(WrongAdvertisedAddress Address) : Finding;

    /// <summary>
    /// A client keeps requesting metadata, but never connects to the advertised address. It may only be a monitoring tool.
    /// </summary>
    public sealed record ClientStranded(string Host, string Listener, string GivenAddress, bool UsesGateway) : Finding;

    public sealed record ClockUntrusted(NodeId Broker, string Reason, bool IsAlone = false) : Finding;

    /// <summary>A lone broker defers deletions after a plausible downtime. That ends without an operator.</summary>
    public sealed record DeletionDeferred(NodeId Broker, string Reason) : Finding;

    public sealed record BrokerOutOfService(BrokerState Broker) : Finding;

    public sealed record UnreachableFromHere(BrokerInfo Broker) : Finding;

    public sealed record BrokerUnregistered(int Id) : Finding;

    public sealed record DiskFailed(LogDirectoryInfo Disk) : Finding;

    public sealed record DiskFull(LogDirectoryInfo Disk) : Finding
    {
        /// <summary>The topics of AMQP queues, which cannot be trimmed.</summary>
        public IReadOnlyList<string> QueueTopics { get; init; } = [];

        /// <summary>The user topic that occupies most of the disk; null if a trim of none would free a hundredth of it.</summary>
        public string? LargestTopic =>
            Disk
                .Logs.Where(log => log.Bytes > 0 && !log.Partition.Topic.StartsWith("__", StringComparison.Ordinal))
                .GroupBy(log => log.Partition.Topic, StringComparer.Ordinal)
                .Where(logs =>
                    logs.Sum(log => log.Bytes) >= Disk.TotalBytes / 100 && !QueueTopics.Contains(logs.Key, StringComparer.Ordinal)
                )
                .MaxBy(logs => logs.Sum(log => log.Bytes))
                ?.Key;
    }

    public sealed record LogDamaged(TopicPartition Partition, NodeId Broker, long Offset, string File) : Finding;

    public sealed record LogsTruncated(NodeId Broker, IReadOnlyList<TopicPartition> Partitions) : Finding;

    public sealed record JournalDamaged(NodeId Broker, string File) : Finding;

    public sealed record ReplicasRefetching(NodeId Broker, IReadOnlyList<TopicPartition> Partitions) : Finding;

    public sealed record NoBackup : Finding;

    /// <summary>The age of the latest complete restore point.</summary>
    /// <param name="Seconds">Null until a point has all topics.</param>
    public sealed record BackupAge(double? Seconds) : Finding;

    /// <summary>The backup is late or blocked by a problem.</summary>
    /// <param name="Problem">The blocking problem; null if the backup is merely slow.</param>
    public sealed record BackupHeldUp(bool IsLate, string? Problem) : Finding;

    /// <summary>Objects are missing from the backup repository.</summary>
    /// <param name="AffectsLatest">False if only earlier restore points lack objects.</param>
    public sealed record BackupDamaged(bool AffectsLatest, int MissingCount) : Finding;

    /// <summary>These deleted topics cannot be restored completely.</summary>
    public sealed record LastBackupDamaged(IReadOnlyList<string> Topics) : Finding;

    public sealed record BackupWithoutKey : Finding;

    public sealed record RestoreIncomplete(IReadOnlyList<string> Topics) : Finding;

    public sealed record RestoreUnreleased(IReadOnlyList<string> Topics) : Finding;

    /// <summary>The role of a cluster in a standby pair.</summary>
    /// <param name="PointAgeSeconds">Null without a sync point.</param>
    public sealed record StandbySummary(StandbyRole Role, string Source, double? PointAgeSeconds) : Finding;

    /// <summary>The cluster is fenced, or else a switchover or failover is unfinished.</summary>
    public sealed record StandbyRejectsWrites(bool IsFenced) : Finding;

    public sealed record StandbyBlocked(string Topic, string Reason) : Finding;

    public sealed record StandbyBehind(IReadOnlyList<string> Topics, string Reason) : Finding;

    /// <summary>A failover would fail, or lose more than the lag limit allows.</summary>
    /// <param name="Problem">One or more sentences.</param>
    public sealed record StandbyNotReady(string Problem) : Finding;

    /// <summary>The standby cannot take a sync point, for example because its source is unreachable.</summary>
    public sealed record StandbyRetries(string Reason) : Finding;

    /// <summary>A promotion has left these topics hidden, because they have unavailable partitions.</summary>
    public sealed record TopicsDeferred(IReadOnlyList<string> Topics) : Finding;

    /// <summary>The former primary has not acknowledged the fence of a failover.</summary>
    public sealed record SourceNotFenced(string Source) : Finding;

    /// <summary>Tiered storage is failing for some partitions of a broker.</summary>
    /// <param name="Problem">The error of the first affected partition.</param>
    public sealed record BucketFailing(NodeId Broker, IReadOnlyList<TopicPartition> Partitions, string Problem) : Finding;

    /// <summary>A broker cannot use its object store, or cannot delete the objects of a deleted topic.</summary>
    public sealed record StoreFailing(NodeId Broker, string Problem) : Finding;

    /// <summary>Segments accumulate on a disk because they cannot be uploaded.</summary>
    /// <param name="SecondsLeft">The time until the disk is full if uploads do not resume; null if no data is arriving.</param>
    public sealed record DiskAwaitsBucket(LogDirectoryInfo Disk, long UncopiedBytes, long BytesPerSecond, double? SecondsLeft) : Finding;

    /// <summary>A summary of healthy log directories and their disk usage.</summary>
    /// <param name="RemoteBytes">Null without tiered logs.</param>
    public sealed record DisksInOrder(int Count, double? FullestPercent, long? RemoteBytes) : Finding;

    public sealed record CertificatesValid(DateTimeOffset Until) : Finding;

    public sealed record CertificateExpiring(NodeId Broker, DateTimeOffset At) : Finding;

    public sealed record NoInternalTopics : Finding;

    public sealed record InternalTopicsInShape : Finding;

    public sealed record NotCompacted(string Topic, string Policy) : Finding;

    /// <summary>The schema registry rejects all requests, because its topic has more than one partition.</summary>
    public sealed record SchemasPartitioned(int PartitionCount) : Finding;

    public sealed record RegistryServing(int SubjectCount) : Finding;

    public sealed record RegistryFailing(string Reason) : Finding;

    /// <summary>A broker does not run the schema registry, although others do.</summary>
    public sealed record RegistryDisabled(int Broker) : Finding;

    public sealed record TooFewReplicas(string Topic, int Count, string Key, IReadOnlyList<int> Wanted) : Finding;

    public sealed record TransactionsUnknown : Finding;

    public sealed record NoLateTransaction : Finding;

    public sealed record TransactionLate(string Id, double OpenSeconds, long WaitingCount) : Finding;

    public sealed record NoTakeover : Finding;

    public sealed record MayStop(StopSafety Safety) : Finding;

    public sealed record MustNotStop(string Reason) : Finding;

    public sealed record GroupsCounted(int Count, int Active, int Behind) : Finding
    {
        /// <summary>The number of groups without members that the check has omitted, because there are too many.</summary>
        public int UndiagnosedCount { get; init; }
    }

    /// <summary>Groups without members that have a problem, and are too many for a warning each.</summary>
    /// <param name="IsComplete">False if the check has omitted further groups without members.</param>
    public sealed record InactiveGroupsUnwell(IReadOnlyList<string> Groups, bool IsComplete) : Finding;

    /// <summary>A broker's group memory pool is nearly full of groups that it must not delete.</summary>
    public sealed record GroupMemoryFull(NodeId Broker, int Percent, long LimitBytes) : Finding
    {
        /// <summary>Whether new groups are rejected, or are about to be. One user can fill seven eighths of the pool.</summary>
        public bool IsExhausted => Percent >= 85;
    }

    public sealed record GroupUnwell(DiagnosedGroup Group) : Finding;

    /// <summary>Groups that no coordinator describes, such as the share groups that AMQP creates while share.version is 0.</summary>
    public sealed record GroupsUnserved(IReadOnlyList<string> Groups) : Finding;

    /// <summary>The members of a RocketMQ group have different topics or filters.</summary>
    /// <param name="Members">The member ids by their subscriptions.</param>
    public sealed record SubscriptionsDiffer(string Group, ILookup<string, string> Members) : Finding;

    public sealed record TopologyNotReady(string Group, IReadOnlyList<string> Missing) : Finding;

    /// <summary>Messages or dead letters cannot be delivered at present.</summary>
    /// <param name="Work">A group, or the topic of an exchange.</param>
    public sealed record MessagesWait(ResourceName Work, WaitReason Reason) : Finding;

    /// <summary>The dead-letter queue of a deleted subscription still has messages.</summary>
    public sealed record DeadLettersOrphaned(string Queue, string Vhost, long Count) : Finding;

    /// <summary>An automatic dead-letter queue has messages. The broker created that queue, so the user may not know of it.</summary>
    public sealed record DeadLettersParked(string Queue, string Vhost, long Count) : Finding;

    /// <summary>The owner of a binding or dead-letter target has lost a required permission.</summary>
    /// <param name="Denial">A clause that names the owner and the permission.</param>
    public sealed record RightLost(ResourceName Work, string Denial) : Finding;

    /// <summary>An AMQP binding, alternate exchange, dead-letter route or policy no longer works.</summary>
    public sealed record RouteStopped(string Description) : Finding;

    /// <summary>AMQP 1.0 links interpret the name of a queue as another address, and reach the queue only through /queues/.</summary>
    public sealed record QueueNameShadowed(string Queue, string Vhost) : Finding;

    /// <summary>An auto-created queue without consumers has the name of a subscribed topic, and collects its messages.</summary>
    public sealed record TopicShadowed(string Queue, string Vhost) : Finding;

    /// <summary>The temporary queue of a subscriber is full, and blocks the publishers of its topic.</summary>
    public sealed record SubscriberSlow(SubscriptionRow Subscription, string Queue, string Vhost) : Finding;

    /// <summary>A durable or shared subscription lacks the binding to its topic, and so misses every message.</summary>
    public sealed record SubscriptionUnbound(SubscriptionRow Subscription, string Queue, string Vhost) : Finding;

    /// <summary>A durable subscription without a consumer uses much disk space.</summary>
    public sealed record SubscriptionAbandoned(SubscriptionRow Subscription, string Queue, string Vhost, long Bytes) : Finding;

    public sealed record Ownerless(ResourceName Work, IReadOnlyList<string> Topics) : Finding;

    public sealed record CronsOwnerless(string Exchange, long Count) : Finding;

    /// <summary>A RocketMQ exchange has stopped the check-backs for a half message.</summary>
    /// <param name="Count">The half messages that are undecided after at least one check-back.</param>
    public sealed record HalfMessagesUndecided(string Exchange, long Count) : Finding;

    /// <summary>The automatic dead-letter topic of a share group or RocketMQ group has messages that await a redrive.</summary>
    /// <param name="IsComplete">False if the count is a lower bound.</param>
    public sealed record DeadLettersWaiting(string Topic, long Count, bool IsComplete) : Finding;

    /// <summary>A group has unprocessed messages beyond the default retention time of a topic, whose retention waits for them.</summary>
    public sealed record RetentionHeld(DiagnosedGroup Group, string Topic, double AgeSeconds) : Finding;

    public sealed record NoObstacle : Finding;

    public sealed record NoKRaft : Finding;

    public sealed record FeatureUnsupported(string Name, short Level) : Finding;

    public sealed record NeedsJava(string Key, string Value) : Finding;

    /// <summary>The tiered storage configuration prevents a migration.</summary>
    /// <param name="Reason">The obstacle as a verb phrase, such as "has encrypted chunks".</param>
    public sealed record Tiered(string Reason) : Finding;

    /// <summary>A topic is tiered, but a broker lacks the tiered storage plugin that Kafka requires to access the bucket.</summary>
    public sealed record PlugInMissing : Finding;

    /// <summary>Tiered topics whose object keys Aiven's plugin cannot read.</summary>
    public sealed record CustomObjectKeys(IReadOnlyList<string> Topics) : Finding;

    public sealed record RollPauses(IReadOnlyList<string> Topics, int Voters) : Finding;

    public sealed record OwnSetting(ResourceName Resource, string Key) : Finding;

    public sealed record AmqpEnds : Finding;

    public sealed record RocketMqEnds : Finding;

    public sealed record BackupEnds : Finding;

    public sealed record StandbyEnds : Finding;

    public sealed record LevelDropped : Finding;

    public sealed record CatalogDropped(int EntryCount, int PasswordHashCount) : Finding;

    public sealed record AccessKeysDropped(int KeyCount) : Finding;

    public sealed record OwnersDropped(int ResourceCount) : Finding;

    public sealed record FileAccepted(IReadOnlyList<string> KeysWithoutEffect) : Finding;

    public sealed record FileRefused(string Reason) : Finding;

    public sealed record ExchangesOnTime(int Count) : Finding;

    public sealed record ExchangeNotDrained(string Name, long Count) : Finding;

    public sealed record ExchangesDrained(IReadOnlyList<string> Names) : Finding;
}
