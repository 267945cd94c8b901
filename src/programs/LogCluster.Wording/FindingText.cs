using System.Diagnostics;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Diagnosis;
using LogCluster.Admin.Health;
using LogCluster.Admin.Nodes;
using LogCluster.Core.Security;
using LogCluster.Protocol;

namespace LogCluster.Wording;

/// <summary>Builds the message for each <c>logctl health</c> finding, including a suggested command.</summary>
public static class FindingText
{
    /// <summary>Describes the topics that a promotion has left hidden.</summary>
    public static string OfDeferred(IReadOnlyList<string> topics) =>
        $"the promotion of {Excerpt.OfNames([.. topics])} waits for unavailable replicas. Bring them back online, "
        + "or delete these topics with: logctl standby stop --force --execute";

    public static string Of(Finding? finding) =>
        finding switch
        {
            null => "",
            Finding.NoService => "Clients cannot read or write",
            Finding.NoBroker f => Advice.Explain(f.Cause).TrimEnd('.'),
            Finding.CheckFailed f => $"could not be checked: {Advice.Explain(f.Cause).TrimEnd('.')}",
            Finding.PartlyVisible { Hidden: ResourceType.Cluster } => "could not be checked: you may not describe the cluster",
            Finding.PartlyVisible { Hidden: ResourceType.Topic } => "only the topics that you may describe were checked",
            Finding.PartlyVisible { Hidden: ResourceType.Group } => "only the groups and queues that you may describe were checked",
            Finding.PartlyVisible => "only the transactions that you may describe were checked",
            Finding.BrokersUnreachable f => $"Clients cannot reach {f.Count} of {Plural.Of(f.Total, "broker")} at the advertised address",
            Finding.ClientsServed => "Clients can read and write",
            Finding.ClientsNotServed { IsFenced: true } => "Clients cannot write, because this cluster is fenced",
            Finding.ClientsNotServed => "This cluster is a standby, so clients cannot use its copies until it is promoted",
            Finding.PartitionsUnusable f =>
                $"Clients cannot write to {f.Unwritable} of {Plural.Of(f.Total, "partition")}{AlsoUnreadable(f)}",
            Finding.Leaderless f => Partitions(f.Partitions, "without a leader"),
            Finding.BelowMinInSync f => Partitions(f.Partitions, "below min.insync.replicas, so acks=all fails"),
            Finding.UnderReplicated f => Partitions(f.Partitions, f.Partitions.Count == 1 ? "is under-replicated" : "are under-replicated"),
            Finding.LeadersElected f => f.Count == 0 ? "no partitions yet" : All(f.Count, "partition", "has a leader", "have a leader"),
            Finding.CoordinatorsOffline f => (f.Count == f.Total ? "" : $"some {f.Kind.Noun}s ")
                + $"could not be checked: no leader for {f.Count} of {Plural.Of(f.Total, "partition")} of {f.Kind.Topic}",
            Finding.GroupsUnlisted f => Advice.CoordinatorUnavailable(Excerpt.OfNames([.. f.Brokers])),
            Finding.InDoubt f => $"{f.Count} of them wait{(f.Count == 1 ? "s" : "")} for {Brokers(f.Absent)}: "
                + "after recover-quorum or a restore, any replica may have the most records",
            Finding.UncleanElectionPossible f =>
                $"to continue without {Brokers(f.Absent)}, and lose the records that no other broker has: logctl partitions "
                    + "elect-leader --all --unclean --execute",
            Finding.AllInSync => "all replicas are in sync",
            Finding.SingleReplicas f => "these topics have replication factor 1, so one failed disk loses their records: "
                + $"{Excerpt.OfNames([.. f.Topics])}. {ReplicationRemedy(f)}",
            Finding.LessReplicatedThanSource f => $"{f.Topic} stores messages of {f.Source}, but has a lower replication factor. "
                + "To match it, run: logctl topics alter "
                + SafeText.Arguments(f.Topic, $"--replication-factor {f.Factor} --throttle 50MB"),
            Finding.PartitionersMixed f => $"the client '{f.ClientId}' partitions the keys of {f.Topic} with {f.Used}, but the topic's "
                + $"partitioner is {f.Expected}, so a key may be in two partitions. Change the client's partitioner, or run: "
                + $"logctl config alter topic/{f.Topic} --set key.partitioner={f.Used}",
            Finding.SettingsCompared => "the brokers run, but not all settings apply as configured",
            Finding.FileSettingOverridden f => $"the configuration file of {Brokers(f.Brokers)} sets {f.Setting}, but the stored value "
                + $"{f.Key}={f.Value} overrides it. {OverrideRemedy(f)}",
            Finding.TopicDefaultDiffers f => $"the topic default {f.Key} differs between brokers: "
                + string.Join("; ", f.Values.Select(one => $"{one.Value ?? "unset"} on {Brokers(one.Brokers)}"))
                + ". Set the same value in every configuration file",
            Finding.Moving f => $"{Partitions(f.Partitions, "being reassigned to other brokers")}. See: logctl partitions moves",
            Finding.UnreachableFromHere f => $"broker {f.Broker.Id} is running, but {f.Broker.Address} cannot be reached from here",
            Finding.LogsTruncated f =>
                $"broker {f.Broker} has {Partitions(f.Partitions, "truncated at a damaged batch during its last start")}. Files "
                    + "named *.damaged, if any, contain the truncated data",
            Finding.JournalDamaged f => $"broker {f.Broker} found damage in {f.File} during its last start. After a power failure, "
                + "partitions with no other replica may lack their last records. Check the disk",
            Finding.ReplicasRefetching f =>
                $"broker {f.Broker} is refetching {Partitions(f.Partitions, "after missing a compaction")}. The replicas rejoin "
                    + "the ISR automatically, given disk space; until then, an unclean election can restore deleted records",
            Finding.ControllersUnknown => "this cluster does not describe its controllers",
            Finding.NoActiveController f => "there is no active controller"
                + (f.Total == 0 ? "" : $": {Responding(f.Responding, f.Total)}"),
            Finding.ControllerSilent f => $"controller {f.Controller} does not respond",
            Finding.MajorityLost =>
                "start the missing controllers; if their data is lost permanently, the last resort is logcluster recover-quorum",
            Finding.MajorityUnreachable =>
                "the controllers are down or unreachable: check that they are running, then check DNS and firewalls",
            Finding.QuorumLed f => $"{Responding(f.Voters - f.Late.Count, f.Voters)}, and controller {f.Leader} leads in epoch {f.Epoch}"
                + string.Concat(f.Late.Select(late => $"; {Of(late)}")),
            Finding.ControllerLate f => f.SilenceSeconds is { } seconds
                ? $"controller {f.Id} last fetched from the leader {Units.Duration(seconds)} ago"
                : $"controller {f.Id} has not fetched from the leader",
            Finding.BrokersInService f => $"{Plural.Of(f.Count, "broker")} in service"
                + string.Concat(f.Former.Select(id => $"; node {id} is only a controller now: logctl cluster forget {id} --execute")),
            Finding.WrongAddress f => f.Address.Sentence.TrimEnd('.'),
            Finding.ClientStranded f =>
                $"a client at {f.Host} was sent to {f.GivenAddress}, but has only requested metadata; if that address is unreachable, "
                    + $"change {f.Listener} in advertised.listeners"
                    + (f.UsesGateway ? " to the load balancer's address" : ", or enable the gateway with logcluster.gateway.listeners"),
            Finding.BrokerOutOfService f => $"broker {f.Broker.Info.Id} ({f.Broker.Info.Address}) {StateOf(f.Broker)}",
            Finding.ClockUntrusted { IsAlone: true } f => $"broker {f.Broker} follows its monotonic clock for retention, TTLs and delays, "
                + $"because {f.Reason}; correct the clock, or run logctl cluster accept-clock if the new time is correct",
            Finding.ClockUntrusted f => $"broker {f.Broker} has suspended time-based retention, tombstone removal and offset expiry, "
                + $"because {f.Reason}; synchronize the clocks with NTP",
            Finding.DeletionDeferred f => $"broker {f.Broker} defers retention for an hour after startup, and TTLs and delays for ten "
                + $"minutes, because {f.Reason}; if its time is correct, logctl cluster accept-clock ends the wait",
            Finding.BrokerUnregistered f => $"broker {f.Id} has replicas, but is not in the cluster",
            Finding.DiskFailed f => $"{f.Disk.Path} of broker {f.Disk.Broker} has failed ({f.Disk.Error.Name()})",
            Finding.DiskFull f => $"{f.Disk.Path} of broker {f.Disk.Broker} is {f.Disk.UsedPercent:0} % full, "
                + $"with {Units.Size(f.Disk.FreeBytes ?? 0)} free"
                + (
                    f.LargestTopic is { } largest
                        ? "; enlarge the disk, or delete old records of its largest topic: logctl topics trim "
                            + SafeText.Arguments(largest, "--to 1h")
                        : $"; its logs use {Units.Size(f.Disk.LogBytes)}"
                ),
            Finding.LogDamaged f => $"{f.Partition} is damaged at offset {f.Offset} on broker {f.Broker}, in {f.File}",
            Finding.DisksInOrder f => (f.Count == 1 ? "1 log directory" : $"{f.Count} log directories")
                + (f.FullestPercent is null ? "" : $"; {(f.Count == 1 ? "its" : "the fullest")} disk is {f.FullestPercent:0} % full")
                + (f.RemoteBytes is { } remoteBytes ? $"; tiered storage contains {Units.Size(remoteBytes)}" : ""),
            Finding.NoBackup => "there is no backup, so a deleted topic cannot be restored. Enable backups: logctl backup start ADDRESS",
            Finding.BackupAge { Seconds: { } seconds } => $"the backup is {Units.Duration(seconds)} old",
            Finding.BackupAge => "the initial backup is not complete yet",
            Finding.BackupHeldUp f =>
                $"the backup is {(f.IsLate ? "late" : "delayed")}, because {f.Problem ?? "it has a large backlog"}. See: logctl "
                    + "backup status",
            Finding.BackupDamaged { AffectsLatest: true } => "backup objects are missing or corrupt, and are being uploaded again",
            Finding.BackupDamaged f => $"earlier restore points lack {Plural.Of(f.MissingCount, "object")}. "
                + "Check the bucket's lifecycle rules, and run: logctl backup verify ADDRESS --at TIME",
            Finding.LastBackupDamaged f =>
                $"the last backup of the deleted {Excerpt.OfNames(f.Topics)} has missing, corrupt or archived objects. Recover them in "
                    + "the object store, or restore the intact records: logctl restore topic NAME --skip-damaged",
            Finding.BackupWithoutKey => "the backup has no key, so it omits user credentials. Add one: logctl backup start --key-file FILE",
            Finding.StandbySummary { Role: StandbyRole.Fenced } => "this former primary is fenced",
            Finding.StandbySummary f => $"{(f.Role == StandbyRole.Following ? "following" : "taking over from")} {f.Source}"
                + (f.PointAgeSeconds is { } age ? $"; the sync point is {Units.Duration(age)} old" : ""),
            Finding.StandbyRejectsWrites { IsFenced: true } =>
                "this cluster rejects writes. To follow the new primary, run: logctl standby start SOURCE",
            Finding.StandbyRejectsWrites =>
                "both clusters may reject writes until the switchover or failover ends. See: logctl standby status",
            Finding.StandbyBlocked f => $"{f.Topic} is blocked, because {f.Reason}. To preview the repair, run: logctl standby resync "
                + SafeText.Arguments(f.Topic),
            Finding.StandbyBehind f =>
                $"the sync point lacks {Excerpt.OfNames([.. f.Topics])}, because {f.Reason}. See: logctl standby status",
            Finding.TopicsDeferred f => OfDeferred(f.Topics),
            Finding.SourceNotFenced f => $"the former primary at {f.Source} is not fenced yet, so keep clients away from it. "
                + "If it is gone for good, run: logctl standby stop --execute",
            Finding.StandbyRetries f => $"the standby cannot follow its source, and retries: {f.Reason}. See: logctl standby status",
            Finding.StandbyNotReady f => $"the standby is not ready for a failover. {f.Problem} See: logctl standby status",
            Finding.RestoreIncomplete f =>
                $"clients do not see {Excerpt.OfNames([.. f.Topics])} until the restore is complete, and its restore point does "
                    + "not expire. Rerun the restore command to continue, or cancel it: logctl restore cancel",
            Finding.RestoreUnreleased f =>
                $"retention, compaction and TTLs are paused for the restored {Excerpt.OfNames([.. f.Topics])}. To resume them, "
                    + "run: logctl restore resume",
            Finding.BucketFailing f => $"broker {f.Broker} has {Partitions(f.Partitions, "with tiered storage errors")}; {f.Problem}",
            Finding.StoreFailing f => $"tiered storage fails on broker {f.Broker}: {f.Problem}",
            Finding.DiskAwaitsBucket f =>
                $"{f.Disk.Path} of broker {f.Disk.Broker} has {Units.Size(f.UncopiedBytes)} waiting for upload to tiered storage"
                    + (
                        f.SecondsLeft is { } seconds
                            ? $"; at {Units.Size(f.BytesPerSecond)}/s, the disk will be full in {Units.Duration(seconds)}"
                            : "; this backlog is not growing"
                    ),
            Finding.CertificatesValid f => $"the certificates of this listener are valid until {f.Until:u}",
            Finding.CertificateExpiring f =>
                $"the certificate of broker {f.Broker} expires at {f.At:u}; replace its files (no restart is required)",
            Finding.NoInternalTopics => "no internal topics yet",
            Finding.InternalTopicsInShape => "the internal topics are compacted and replicated",
            Finding.RegistryServing f => $"the schema registry serves {f.SubjectCount} {(f.SubjectCount == 1 ? "subject" : "subjects")}",
            Finding.RegistryFailing f => $"The schema registry rejects requests: {f.Reason}",
            Finding.RegistryDisabled f => $"Broker {f.Broker} has no {RegistryCall.ListenerKey}, so schema registrations fail "
                + $"whenever it leads {RegistryCall.Topic}. Set it on every broker.",
            Finding.SchemasPartitioned f =>
                $"{RegistryCall.Topic} has {f.PartitionCount} partitions, but the schema registry requires one. "
                    + $"If the topic contains no schemas, run: logctl topics delete {RegistryCall.Topic} --execute",
            Finding.NotCompacted { Topic: RegistryCall.Topic } f => $"{f.Topic} has cleanup.policy={f.Policy}, so the schema registry "
                + $"rejects requests. Run: logctl config alter topic/{f.Topic} --set cleanup.policy=compact",
            Finding.NotCompacted f => $"{f.Topic} has cleanup.policy={f.Policy}, so retention deletes "
                + (f.Topic == CoordinatorKind.GroupTopic ? "committed offsets" : "transaction state")
                + $". Run: logctl config alter topic/{f.Topic} --set cleanup.policy=compact",
            Finding.TooFewReplicas f => $"{f.Topic} has {Plural.Of(f.Count, "replica")}, but {f.Key} is {f.Wanted.Count}. "
                + $"Run: logctl partitions move {SafeText.Arguments(f.Topic, $"--to {string.Join(',', f.Wanted)} --execute")}",
            Finding.TransactionsUnknown => "this cluster does not list its transactions",
            Finding.NoLateTransaction => "no transaction is overdue",
            Finding.TransactionLate f => $"{f.Id} has been open for {Units.Duration(f.OpenSeconds)}, "
                + $"and read_committed consumers cannot read {Plural.Of(f.WaitingCount, "record")} behind it",
            Finding.NoTakeover => "no active controller responds, so no other node could take over",
            Finding.MayStop f => string.Join(' ', ["It is safe to stop.", .. f.Safety.Interruptions]),
            Finding.MustNotStop f => f.Reason,
            Finding.GroupsCounted { Count: 0 } => "no groups yet",
            Finding.GroupsCounted f => $"{Plural.Of(f.Count, "group")}, {f.Active} with consumers"
                + (f.Behind > 0 ? $"; {f.Behind} behind, and it is too early to say why. See: logctl groups diagnose" : "")
                + (f.UndiagnosedCount > 0 ? $"; {f.UndiagnosedCount} idle were not diagnosed" : ""),
            Finding.InactiveGroupsUnwell f =>
                $"{(f.IsComplete ? "" : "at least ")}{Plural.Of(f.Groups.Count, "more group")} without members "
                    + $"{(f.Groups.Count == 1 ? "has" : "have")} a problem: {Excerpt.OfNames([.. f.Groups])}. Delete abandoned groups with "
                    + "logctl groups delete. See: logctl groups diagnose",
            Finding.GroupMemoryFull f =>
                $"the group memory pool of broker {f.Broker} is {f.Percent} % full ({Units.Size(f.LimitBytes)}), so new groups "
                    + $"{(f.IsExhausted ? "can" : "may soon")} fail with POLICY_VIOLATION. Delete unused groups with logctl groups delete, "
                    + "lower offsets.retention.minutes, or give the broker more memory",
            Finding.GroupUnwell f => GroupStatusText.Of(f.Group).ToString(),
            Finding.GroupsUnserved f => Advice.Unserved(Excerpt.OfNames([.. f.Groups])),
            Finding.SubscriptionsDiffer f =>
                $"the members of {f.Group} have different subscriptions, so some of its messages may not be consumed: "
                    + string.Join("; ", f.Members.Select(members => $"{members.Key} for {Excerpt.OfNames([.. members])}"))
                    + ". Give all members the same subscription, or use a separate group for each subscription",
            Finding.TopologyNotReady f => $"{f.Group} cannot start: "
                + (
                    f.Missing.Count > 0
                        ? $"its source topics {Excerpt.OfNames([.. f.Missing])} do not exist"
                        : "a topic is missing, or joined topics are not co-partitioned; see the application log"
                ),

            Finding.MessagesWait f => $"records of {(f.Work.IsTopic ? "exchange" : "group")} {f.Work.Name} are blocked: {f.Reason}",
            Finding.DeadLettersOrphaned f => $"{f.Queue} has {Plural.Of(f.Count, "dead letter")} of a deleted subscription. Move "
                + $"{Them(f.Count)} with logctl queues move, or run: logctl queues delete {QueueText.WordsFor(f.Queue, f.Vhost)}",
            Finding.DeadLettersParked f => $"the automatic dead-letter queue {f.Queue} has {Plural.Of(f.Count, "message")}. Fix the cause, "
                + $"and run: logctl queues redrive {QueueText.WordsFor(f.Queue, f.Vhost)}",
            Finding.RightLost f =>
                $"an owner of {f.Work} no longer has a required permission: {f.Denial}. Grant it, or reapply the setting as another user",
            Finding.RouteStopped f => f.Description,
            Finding.QueueNameShadowed f => $"AMQP 1.0 clients reach the queue {QueueText.WordsFor(f.Queue, f.Vhost)} only as "
                + $"/queues/{Uri.EscapeDataString(f.Queue)}, because its name has an address syntax. "
                + "Use that address, or move its messages with logctl queues move and delete it",
            Finding.TopicShadowed f => $"the queue {QueueText.WordsFor(f.Queue, f.Vhost)} has messages but no consumer, and a topic "
                + $"of that name has subscribers. To reach them, send to topic://{f.Queue}, or empty and delete the queue",
            Finding.SubscriberSlow f => $"the {QueueText.TitleOf(f.Subscription)} is too slow, and blocks its publishers. "
                + $"Find it with: logctl queues consumers {QueueText.WordsFor(f.Queue, f.Vhost)}",
            Finding.SubscriptionUnbound f => $"the {QueueText.TitleOf(f.Subscription)} has no binding, and misses every message. "
                + $"Reconnect its consumer to repair it, or run: logctl queues delete {QueueText.WordsFor(f.Queue, f.Vhost)}",
            Finding.SubscriptionAbandoned f => $"the {QueueText.TitleOf(f.Subscription)} has no consumer, and uses {Units.Size(f.Bytes)}. "
                + $"If it is abandoned, run: logctl queues delete {QueueText.WordsFor(f.Queue, f.Vhost)}",
            Finding.Ownerless f =>
                $"{f.Work} uses {Excerpt.OfNames(f.Topics)} without an owner, so no ACL or quota applies. Reapply that setting as "
                    + "the user that should own it",
            Finding.CronsOwnerless f => $"exchange {f.Exchange} repeats {Plural.Of(f.Count, "cron message")} without an owner. "
                + $"Send {Them(f.Count)} again",
            Finding.HalfMessagesUndecided f => $"no producer has decided {Plural.Of(f.Count, "half message")}. Resolve "
                + $"{Them(f.Count)} with logctl exchanges commit or cancel. For the ids, run: logctl exchanges pending "
                + SafeText.Arguments(f.Exchange),
            Finding.RetentionHeld f => $"{QueueText.TitleOf(f.Group)} holds back the retention of topic {f.Topic}, whose oldest "
                + $"unprocessed message is {Units.Duration(f.AgeSeconds)} old. Start its consumers, or set retention.ms on the topic. "
                + $"If it is abandoned, run: logctl {RemovalOf(f.Group, f.Topic)}",
            Finding.DeadLettersWaiting f when RocketMqTopics.GroupOf(f.Topic) is null => $"the automatic dead-letter topic {f.Topic} has "
                + $"{(f.IsComplete ? "" : "at least ")}{Plural.Of(f.Count, "dead letter")}. Discard {Them(f.Count)} with logctl topics "
                + $"trim, or fix the cause and run: logctl deadletters redrive {SafeText.Arguments(f.Topic)}",
            Finding.DeadLettersWaiting f => $"RocketMQ group {RocketMqTopics.GroupOf(f.Topic)} has {(f.IsComplete ? "" : "at least ")}"
                + $"{Plural.Of(f.Count, "dead letter")}. Fix the consumer, and run: logctl deadletters redrive "
                + SafeText.Arguments(f.Topic),
            Finding.ExchangesOnTime f => All(f.Count, "exchange", "delivers on time", "deliver on time"),
            Finding.ExchangeNotDrained f => $"exchange {f.Name} has {Plural.Of(f.Count, "message")} that Kafka would never deliver. "
                + $"Wait for {Them(f.Count)} or cancel {Them(f.Count)}: logctl exchanges pending {SafeText.Arguments(f.Name)}",
            Finding.ExchangesDrained f =>
                "these exchanges are drained; keep their producers stopped, because Kafka only stores their records: "
                    + $"{Excerpt.OfNames([.. f.Names])}",
            Finding.NoObstacle => "no migration blockers found",
            Finding.NoKRaft => "this cluster uses ZooKeeper: migrate it to KRaft first, or copy it with MirrorMaker",
            Finding.FeatureUnsupported f =>
                $"LogCluster does not support {f.Name} {f.Level}: change the level, or copy the cluster with MirrorMaker",
            Finding.NeedsJava f => $"{f.Key}={f.Value} requires Java, so LogCluster cannot run it",
            Finding.Tiered f => $"the tiered storage {f.Reason}, which LogCluster cannot read",
            Finding.PlugInMissing => "Kafka cannot read the tiered records by default. "
                + "Before a rollback, install Aiven's plugin on each broker, with rsm.config keys for the same bucket and prefix",
            Finding.CustomObjectKeys f => $"Aiven's plugin cannot read the remote segments of {Excerpt.OfNames([.. f.Topics])}, "
                + "because a copy id or a topic name over 232 characters changes their object keys. "
                + "Before a rollback to Kafka, copy these records to a topic without tiered storage",
            Finding.RollPauses f => "while a node restarts, "
                + (f.Topics.Count == 0 ? "every topic stays writable" : $"these topics reject writes: {Excerpt.OfNames([.. f.Topics])}")
                + (f.Voters < 3 ? "; the controllers have no majority during the restart" : ""),
            Finding.OwnSetting f =>
                $"Kafka does not support {f.Key}. Before a rollback: logctl config alter {SafeText.Quote($"{f.Resource}")} --unset {f.Key}",
            Finding.AmqpEnds =>
                "Kafka has no AMQP listeners, exchanges or temporary queues. Durable queues remain as topics and share groups, but "
                    + "are no longer flushed or trimmed, their arguments have no effect, and Kafka's delivery limit applies",
            Finding.RocketMqEnds =>
                "Kafka has no RocketMQ listeners. Retry and dead-letter topics remain as ordinary topics, without the permissions of "
                    + "their groups",
            Finding.BackupEnds => "Kafka brokers cannot be backed up. Before a rollback: logctl backup now, and then logctl backup stop",
            Finding.StandbyEnds =>
                "Kafka nodes would accept writes to a standby or a fenced cluster. Before a rollback, promote, stop or unfence it",
            Finding.LevelDropped => "a Kafka node would drop logcluster.version, which the next migration sets again",
            Finding.CatalogDropped f =>
                $"A Kafka node would drop the RabbitMQ user tags, permissions, limits and parameters ({f.EntryCount} in total), and the "
                    + $"RabbitMQ password hashes of {Plural.Of(f.PasswordHashCount, "user")}. Before a rollback, export the definitions, "
                    + "and grant ACLs to the users that manage the cluster through the administrator tag",
            Finding.AccessKeysDropped f =>
                $"A Kafka node would drop {Plural.Of(f.KeyCount, "access key")}. Before a rollback: logctl users keys revoke ID",
            Finding.OwnersDropped f =>
                $"A Kafka node would drop the owners of exchanges and dead-letter topics ({f.ResourceCount} in total). "
                    + "After another migration, they run with node permissions until you configure them again",
            Finding.FileAccepted f => "LogCluster accepts this configuration"
                + (f.KeysWithoutEffect.Count == 0 ? "" : $"; ignored settings: {string.Join(", ", f.KeysWithoutEffect)}"),
            Finding.FileRefused f => f.Reason,
            _ => throw new UnreachableException($"{finding} has no sentence."),
        };

    /// <summary>A list of many topics would not fit in a report, so the command then names the first ones.</summary>
    private static string ReplicationRemedy(Finding.SingleReplicas found)
    {
        const int NamesMax = 100;
        // An expression matches internal topics only if it begins with their underscores.
        var names = found
            .Topics.OrderBy(topic => !topic.StartsWith("__", StringComparison.Ordinal))
            .Take(NamesMax)
            .Select(topic => topic.Replace(".", @"\.", StringComparison.Ordinal));
        var topics = found.Topics is [var only] ? only : string.Join('|', names);
        return $"To replicate {(found.Topics.Count > NamesMax ? $"the first {NamesMax}" : "them")}, run: "
            + $"logctl topics alter {SafeText.Arguments(topics, $"--replication-factor {found.Factor} --throttle 50MB")}";
    }

    /// <summary>The cluster-wide minimum cannot be removed while eligible leader replicas are enabled.</summary>
    private static string OverrideRemedy(Finding.FileSettingOverridden found) =>
        "Remove the setting from the file, or apply it with: logctl config alter "
        + (
            found is { Key: "min.insync.replicas", Resource.Name: "" }
                ? $"broker --set {found.Setting}"
                : $"{found.Resource} --unset {found.Key}"
        );

    private static string All(int count, string noun, string singular, string plural) =>
        count switch
        {
            1 => $"the only {noun} {singular}",
            2 => $"both {noun}s {plural}",
            _ => $"all {count} {noun}s {plural}",
        };

    private static string Responding(int count, int total) => $"{count} of {total} respond{(count == 1 ? "s" : "")}";

    /// <summary>Returns the command that releases an abandoned group's hold on a topic.</summary>
    private static string RemovalOf(DiagnosedGroup group, string topic) =>
        group.Declared is { } queue ? $"queues delete {QueueText.WordsFor(queue.Name, queue.Vhost)}"
        : group.Description.IsQueue ? $"groups delete {SafeText.Arguments(group.Description.Group)}"
        : $"topics delete {SafeText.Arguments(topic)}";

    private static string Them(long count) => count == 1 ? "it" : "them";

    private static string AlsoUnreadable(Finding.PartitionsUnusable found) =>
        found.Unreadable == 0 ? ""
        : found.Unreadable == found.Unwritable ? $", nor read {Them(found.Unreadable)}"
        : $", nor read {found.Unreadable} of them";

    private static string StateOf(BrokerState broker) =>
        broker.Responds ? "is fenced"
        : broker.IsFenced ? "is fenced and does not respond"
        : "does not respond";

    private static string Brokers(IReadOnlyList<int> ids) => $"broker{(ids.Count == 1 ? "" : "s")} {string.Join(", ", ids)}";

    private static string Partitions(IReadOnlyList<TopicPartition> ids, string state) =>
        $"{Plural.Of(ids.Count, "partition")} {state}: {Excerpt.OfNames([.. ids.Select(id => $"{id}")])}";
}
