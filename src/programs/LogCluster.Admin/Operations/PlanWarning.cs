using LogCluster.Admin.Amqp;
using LogCluster.Admin.Positions;
using LogCluster.Admin.Transactions;
using LogCluster.Core.Security;

namespace LogCluster.Admin.Operations;

/// <summary>A warning to show before a plan is applied. <c>WarningText</c> provides the message for each kind. Immutable.</summary>
public abstract record PlanWarning
{
    /// <summary>Whether a change of settings deletes data immediately, or may do so. Such a change requires a confirmation.</summary>
    public bool DeletesData =>
        this is SettingDeletes { Count: not 0 } or PolicyRemoves or ResourcesPruned or OfResource { Warning.DeletesData: true };

    /// <summary>A warning about one of the many resources in a plan.</summary>
    public sealed record OfResource(string Resource, PlanWarning Warning) : PlanWarning;

    /// <summary>The plan deletes resources that a file does not list.</summary>
    public sealed record ResourcesPruned(int Count) : PlanWarning;

    /// <summary>A delayed AMQP exchange is deleted with its pending messages.</summary>
    public sealed record DelayedMessagesDeleted(string Exchange) : PlanWarning;

    /// <summary>Some deleted users may own AMQP routes, which were not looked up.</summary>
    public sealed record RoutesUnchecked(int UserCount) : PlanWarning;

    /// <summary>A user's ACLs are not stored, because the cluster has no authorizer.</summary>
    public sealed record AclsSkipped(string User) : PlanWarning;

    /// <summary>The number of queued messages that the change removes, as far as it is known.</summary>
    public long RemovedCount =>
        this switch
        {
            MessagesPurged purge => purge.Count,
            QueueDeleted deletion => deletion.MessageCount ?? 0,
            PolicyRemoves policy => policy.CountMax ?? 0,
            _ => 0,
        };

    /// <summary>The group has active members, so applying the plan fails. This is the only warning that blocks a plan.</summary>
    public sealed record GroupRunning(string Group, bool CanBeHeld) : PlanWarning;

    /// <summary>The operation pauses the group for a moment, and first commits the log start in partitions without a commit.</summary>
    public sealed record GroupPaused(IReadOnlyList<TopicPartition> Uncommitted) : PlanWarning;

    /// <summary>Some partitions have fewer in-sync replicas than the new min.insync.replicas.</summary>
    public sealed record TooFewInSync(int PartitionCount) : PlanWarning;

    public sealed record ReplicasCopied(long Bytes) : PlanWarning;

    public sealed record FewerReplicas(int Count) : PlanWarning;

    public sealed record PartitionsAdded : PlanWarning;

    public sealed record LeadersUnclean : PlanWarning;

    public sealed record GroupCreated(string Group, IReadOnlyList<string> ExistingGroups) : PlanWarning;

    public sealed record PositionMoves(long SkippedCount, long RepeatedCount) : PlanWarning
    {
        /// <summary>
        /// Whether the skipped count is only an upper bound, because the queue does not report which records it has already acknowledged.
        /// </summary>
        public bool MaySkipFewer { get; init; }

        /// <summary>Whether the offsets change, but only across offset gaps or transaction markers.</summary>
        public bool PassesNoRecord { get; init; }
    }

    /// <summary>The reset discards a share group's acknowledgements, so up to <c>CountMax</c> records are redelivered.</summary>
    public sealed record FinishedRecordsForgotten(long CountMax) : PlanWarning;

    public sealed record ChangeUndone(OffsetChange Change) : PlanWarning;

    /// <summary>The group's offsets have moved since the change to undo, through consumption or a reset that resembles it.</summary>
    public sealed record MovedSinceChange : PlanWarning;

    public sealed record NeverHadMembers : PlanWarning;

    /// <summary>The operation deletes records.</summary>
    /// <param name="IsPartial">Some leaders do not respond, so their records are not counted.</param>
    public sealed record RecordsDeleted(long Count, int PartitionCount, bool IsPartial = false) : PlanWarning
    {
        /// <summary>Whether the cluster has a backup, in which case a <see cref="TopicInBackup"/> warning follows for each topic.</summary>
        public bool HasBackup { get; init; }
    }

    /// <summary>How much of a topic the backup contains, and how long the backup retains it.</summary>
    /// <param name="AgeSeconds">Null if the backup does not have the topic yet.</param>
    /// <param name="NewerCount">The records that it lacks; null if that is not known.</param>
    public sealed record TopicInBackup(string Topic, double? AgeSeconds, long? NewerCount, long RetentionMs) : PlanWarning;

    public sealed record InternalTopicDeleted(string Topic) : PlanWarning;

    public sealed record OffsetsLost(string Group) : PlanWarning;

    /// <summary>A running group consumes a deleted topic, and some clients would keep their positions in a recreated one.</summary>
    public sealed record PositionsCached(string Group) : PlanWarning;

    /// <summary>A trim passes the committed offsets of stopped groups.</summary>
    public sealed record GroupOvertaken(IReadOnlyList<string> Groups) : PlanWarning;

    /// <summary>A trim passes a running group's committed offset, and so moves the group to the new log start offset.</summary>
    public sealed record GroupMoved(string Group) : PlanWarning;

    /// <summary>A trim overtakes a RocketMQ group. It requires no pause, because the next pull is redirected to the log start.</summary>
    public sealed record GroupContinuesAtStart(string Group) : PlanWarning;

    /// <summary>Some groups could not be described, and may also lose offsets.</summary>
    public sealed record GroupsUnchecked(int Count) : PlanWarning;

    /// <summary>This partition of <c>__consumer_offsets</c> has no leader, so its groups are unknown.</summary>
    public sealed record GroupsOffline(string Partition) : PlanWarning;

    public sealed record ExchangeAffected(string Exchange) : PlanWarning;

    /// <summary>A RocketMQ exchange is deleted with its topic, including its pending messages.</summary>
    public sealed record ExchangeDeleted(string Exchange) : PlanWarning;

    /// <summary>A stricter limit may delete records.</summary>
    /// <param name="Count">The number of records that are already beyond the limit; null if it is unknown.</param>
    public sealed record SettingDeletes(string Key, long? Count) : PlanWarning
    {
        public const string PolicyKey = "cleanup.policy";
        public const string TimeKey = "retention.ms";
        public const string SizeKey = "retention.bytes";
        public const string TtlKey = "share.record.ttl.ms";
    }

    /// <summary>After a reassignment, an outage would stop partitions that it does not stop now.</summary>
    public sealed record OutageRisk(string Outage, IReadOnlyList<TopicPartition> Partitions) : PlanWarning;

    /// <summary>Clients lose their connections, and usually reconnect.</summary>
    public sealed record ClientsDisconnected(int ConnectionCount) : PlanWarning;

    /// <summary>A quota's client id is only the name of a connected client, whose quotas use <paramref name="QuotaClientId"/>.</summary>
    public sealed record QuotaMissesClient(string Name, string User, string QuotaClientId) : PlanWarning;

    public sealed record RetentionResumed : PlanWarning;

    /// <summary>A limit of an AMQP policy removes messages from queues.</summary>
    /// <param name="CountMax">Null if a queue reports no figures.</param>
    public sealed record PolicyRemoves(string Key, long? CountMax, IReadOnlyList<string> Queues) : PlanWarning;

    /// <summary>A new definition or argument table lacks entries of the current one.</summary>
    public sealed record TableReplaced(string Field, IReadOnlyList<string> Removed) : PlanWarning;

    public sealed record LastAdministrator(string User) : PlanWarning;

    public sealed record SchemasRejected : PlanWarning;

    /// <summary>A controller that is removed from the quorum still fetches from it.</summary>
    public sealed record VoterRunning(int Node) : PlanWarning;

    public sealed record MessagesCancelled(string Id) : PlanWarning;

    public sealed record RecordsRepeated(string Topic) : PlanWarning;

    /// <summary>
    /// The redrive targets come from record headers, whose writers may lack permission on those topics. Reported only with an authorizer.
    /// </summary>
    public sealed record OriginsFromHeaders(string DeadLetterTopic, IReadOnlyList<string> Origins) : PlanWarning;

    public sealed record ProducerFenced(TransactionInfo Transaction) : PlanWarning;

    /// <summary>The operation pauses a queue for a moment.</summary>
    public sealed record ConsumersPaused : PlanWarning;

    public sealed record MessageSkipped : PlanWarning;

    public sealed record RedrivenLettersEnded : PlanWarning;

    /// <summary>A move discards the dead letters that a redrive has already sent back, because it would duplicate them.</summary>
    public sealed record RedrivenLettersOmitted(long Count) : PlanWarning;

    /// <summary>The operation purges the ready messages of a queue.</summary>
    /// <param name="KeptCount">The unacknowledged messages, which stay with their consumers.</param>
    public sealed record MessagesPurged(long Count, long KeptCount) : PlanWarning;

    public sealed record UnacknowledgedMoved(long Count) : PlanWarning;

    /// <summary>The operation deletes a queue and its messages.</summary>
    /// <param name="MessageCount">Null if it is not known.</param>
    public sealed record QueueDeleted(string Queue, long? MessageCount, int ConsumerCount) : PlanWarning;

    public sealed record ShareGroupDeleted(string Group, IReadOnlyList<string> Topics) : PlanWarning;

    /// <summary>The operation changes the topic of an AMQP queue.</summary>
    public sealed record TopicOfQueue(AmqpQueueStorage Queue, bool IsDeleted) : PlanWarning;

    public sealed record ConnectionsClosed(int Count) : PlanWarning;

    public sealed record RouteLosesOwner(string Route) : PlanWarning;

    public sealed record BindingDeleted(string Exchange, string Target) : PlanWarning;

    public sealed record MessageParked(IReadOnlyList<string> Queues) : PlanWarning;

    /// <summary>The redrive skips messages whose origin is known only from headers that their publishers set.</summary>
    public sealed record OriginsUnverified(long Count) : PlanWarning;

    /// <summary>Some redriven messages have expired. The broker delivers them, but Qpid JMS returns them by default.</summary>
    public sealed record MessagesExpired(long Count) : PlanWarning;

    public sealed record LoginEnds(string User, bool KeepsDenials = true) : PlanWarning;

    public sealed record AclDeleted(Acl Acl) : PlanWarning;

    public sealed record QuotaDeleted(Quota Quota) : PlanWarning;

    /// <summary>A user's ACLs and quotas are deleted, but the caller may not list them all.</summary>
    public sealed record GrantsHidden(string User) : PlanWarning;

    /// <summary>A trim also deletes records above the high watermark of these partitions, once they are committed.</summary>
    public sealed record UncommittedRecordsDeleted(IReadOnlyList<TopicPartition> Partitions) : PlanWarning;
}
