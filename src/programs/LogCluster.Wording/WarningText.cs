using System.Diagnostics;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;

namespace LogCluster.Wording;

/// <summary>Builds the user-facing message for each <c>PlanWarning</c>.</summary>
public static class WarningText
{
    public static string Of(PlanWarning warning) =>
        warning switch
        {
            PlanWarning.GroupRunning w => $"Group {w.Group} is running, and its members would overwrite this. First stop them"
                + (w.CanBeHeld ? $", or pause the group: logctl groups pause {SafeText.Arguments(w.Group)}" : "."),
            PlanWarning.GroupPaused w => "The members pause briefly, and then resume."
                + (
                    w.Uncommitted.Count == 0
                        ? ""
                        : $" They have no committed offset in {Excerpt.OfNames([.. w.Uncommitted.Select(id => $"{id}")])}, so they "
                            + "start at the first record there."
                ),
            PlanWarning.ReplicasCopied w =>
                $"The brokers copy {Units.Size(w.Bytes)}. The old replicas stay until the new ones are in sync.",
            PlanWarning.FewerReplicas w => $"This leaves only {Plural.Of(w.Count, "replica")}. Check that min.insync.replicas allows it.",
            PlanWarning.TooFewInSync w =>
                $"Too few replicas of {Plural.Of(w.PartitionCount, "partition")} are in sync for that, so acks=all would fail.",
            PlanWarning.PartitionsAdded => "Partitions cannot be removed. Keys may map to other partitions afterwards, so consumers may "
                + "read a key's new records before its old records.",
            PlanWarning.LeadersUnclean =>
                "Records that exist only on the missing brokers are lost permanently. If possible, start those brokers instead.",
            PlanWarning.GroupCreated w =>
                $"Group {w.Group} does not exist, so this creates it.{NearestWord.Suggest(w.Group, w.ExistingGroups)}",
            PlanWarning.PositionMoves { PassesNoRecord: true } => "The group's offsets change, but it skips or repeats no record.",
            PlanWarning.PositionMoves(0, 0) => "The group's offsets do not change.",
            PlanWarning.PositionMoves(_, 0) w => $"The group skips {Skipped(w)}.",
            PlanWarning.PositionMoves(0, var repeated) => $"The group reads {Plural.Of(repeated, "record")} again.",
            PlanWarning.PositionMoves w => $"The group skips {Skipped(w)}, and reads {Plural.Of(w.RepeatedCount, "record")} again.",
            PlanWarning.FinishedRecordsForgotten(var count) =>
                $"The group receives up to {Plural.Of(count, "acknowledged record")} again: Apache Kafka forgets "
                    + "all acknowledgements in a reset.",
            PlanWarning.ChangeUndone(var change) =>
                $"This undoes the {$"{change.Kind}".ToLowerInvariant()} of {TimeText.ToIso(change.TimeMs)}"
                    + $"{(change.Caller is null ? "" : $" by {change.Caller}")}.",
            PlanWarning.MovedSinceChange => "The group has moved since then. "
                + "It has consumed more records, or a tool such as kafkajs has reset it as a member. The undo discards that, too.",
            PlanWarning.NeverHadMembers => "This group never had members. Consumers that assign partitions themselves are not paused.",
            PlanWarning.UncommittedRecordsDeleted w =>
                $"This includes uncommitted records of {Excerpt.OfNames([.. w.Partitions.Select(id => $"{id}")])}, where too few replicas "
                    + "are in sync. The trim waits for the followers to catch up before it deletes those records.",
            PlanWarning.RecordsDeleted w =>
                $"This deletes up to {Plural.Of(w.Count, "record")} in {Plural.Of(w.PartitionCount, "partition")}."
                    + $"{(w.IsPartial ? " Some partitions do not respond, so there may be more." : "")}"
                    + (w.HasBackup ? "" : " You cannot undo it."),
            PlanWarning.TopicInBackup { AgeSeconds: { } seconds } w =>
                $"The backup contains {w.Topic} as it was {Units.Duration(seconds)} ago"
                    + (w.NewerCount == 0 ? "" : $", without {Plural.Of(w.NewerCount, "newer record")}")
                    + $". For {Units.ExactDuration(w.RetentionMs)} you can restore it: logctl restore topic {SafeText.Arguments(w.Topic)}",
            PlanWarning.TopicInBackup w => $"The backup does not contain {w.Topic}, so you cannot undo this. First run: logctl backup now",
            PlanWarning.InternalTopicDeleted { Topic: CoordinatorKind.GroupTopic } w =>
                $"Deleting {w.Topic} deletes all committed offsets of all groups.",
            PlanWarning.InternalTopicDeleted w => $"{w.Topic} is an internal topic: transactions or queues lose their state.",
            PlanWarning.OffsetsLost w => $"Group {w.Group} loses its offsets here.",
            PlanWarning.PositionsCached w =>
                $"Group {w.Group} is running. Its consumers keep their positions, so a recreated topic continues at the old end "
                    + "offsets. To restart it at offset 0, or before an upgrade is finalized, stop the group before the deletion.",
            PlanWarning.GroupOvertaken w => (w.Groups is [var only] ? $"Group {only} has" : $"Groups {Excerpt.OfNames([.. w.Groups])} have")
                + " not consumed all deleted records. On Apache Kafka, auto.offset.reset=latest also skips the remaining records, "
                + "unless you first run logctl offsets reset.",
            PlanWarning.GroupMoved w =>
                $"Group {w.Group} has not consumed all deleted records. The trim pauses it briefly, and moves it to the new start.",
            PlanWarning.GroupContinuesAtStart w => $"Group {w.Group} has not consumed all deleted records, and continues at the new start.",
            PlanWarning.GroupsOffline w => $"The groups in {w.Partition} are offline, and were not checked.",
            PlanWarning.GroupsUnchecked w => $"{Plural.Of(w.Count, "group")} could not be checked, and may lose offsets here.",
            PlanWarning.ExchangeAffected w =>
                $"An exchange may still have messages to deliver. See: logctl exchanges pending {SafeText.Arguments(w.Exchange)}",
            PlanWarning.ExchangeDeleted w =>
                "Pending RocketMQ delays, retries and half messages are deleted too. See: logctl exchanges pending "
                    + SafeText.Arguments(w.Exchange),
            PlanWarning.OfResource w => $"{w.Resource}: {Of(w.Warning)}",
            PlanWarning.ResourcesPruned w => $"Pruning deletes {Plural.Of(w.Count, "resource")} that the file does not list.",
            PlanWarning.DelayedMessagesDeleted w =>
                $"The delayed messages of {w.Exchange} are deleted too. See: logctl exchanges pending {SafeText.Arguments(w.Exchange)}",
            PlanWarning.RoutesUnchecked w =>
                $"The AMQP routes of {Plural.Of(w.UserCount, "other user")} were not checked. To find stopped routes later: logctl health",
            PlanWarning.AclsSkipped w =>
                $"Skipped the ACLs of {w.User}: the cluster has no authorizer. Set authorizer.class.name, and apply the file again.",
            PlanWarning.SettingDeletes w => $"{w.Key} can delete records. {AmountOf(w)}",
            PlanWarning.OutageRisk w =>
                $"Afterwards, the outage of {w.Outage} would stop {Excerpt.OfNames([.. w.Partitions.Select(id => $"{id}")])}.",
            PlanWarning.ClientsDisconnected w =>
                $"This closes {Plural.Of(w.ConnectionCount, "connection")}. Unacknowledged messages are delivered again. "
                    + "Most clients reconnect, so set a quota to limit a client permanently.",
            PlanWarning.QuotaMissesClient w =>
                $"This quota does not limit the connected client {w.Name}, because that name is not its client id. "
                    + $"Set a quota for user/{w.User}, or for client-id/{w.QuotaClientId}, which all clients of its protocol share.",
            PlanWarning.RetentionResumed =>
                "Records beyond the retention limits, and messages whose TTL has expired, are deleted immediately. "
                    + "Let the consumers catch up first.",
            PlanWarning.PolicyRemoves w =>
                $"{w.Key} removes {(w.CountMax is { } count ? $"up to {Plural.Of(count, "message")}" : "an unknown number of messages")} "
                    + $"from {Excerpt.OfNames([.. w.Queues])}. Unless they are dead-lettered, you can recover them only from a backup.",
            PlanWarning.TableReplaced w => $"This replaces the whole {w.Field}, and removes {string.Join(", ", w.Removed)}.",
            PlanWarning.LastAdministrator w => $"{w.User} is the only administrator, and would lose that tag.",
            PlanWarning.SchemasRejected => "Topics with schema validation then reject records that use these versions.",
            PlanWarning.VoterRunning w =>
                $"Warning: controller {w.Node} is still running. With controller.quorum.auto.join.enable=true it becomes a voter "
                    + "again at its next start, and on Apache Kafka immediately. Stop it, or disable that setting.",
            PlanWarning.MessagesCancelled w => $"No pending message with the id {w.Id} will be delivered. You cannot undo it.",
            PlanWarning.RecordsRepeated w => $"Every group that reads {w.Topic} receives these records, unless you specify another target.",
            PlanWarning.OriginsFromHeaders w =>
                $"The redrive writes to {string.Join(", ", w.Origins)} with your permissions, based on the dead letters' headers. "
                    + $"A Kafka producer with access to {w.DeadLetterTopic} can forge them. To allow only one origin, specify it.",
            PlanWarning.ProducerFenced(var open) =>
                $"The records of {open.Id} in {Excerpt.OfNames([.. open.Partitions.Select(id => $"{id}")])} are discarded, and its "
                    + "producer is fenced. Blocked consumers resume.",
            PlanWarning.LoginEnds w =>
                $"{w.User} can no longer authenticate. Its connections, tokens, access keys and RabbitMQ permissions end, but Apache "
                    + $"Kafka retains the connections and tokens.{(w.KeepsDenials ? " Its DENY ACLs remain." : "")}",
            PlanWarning.AclDeleted w => $"This ACL is deleted: {w.Acl}",
            PlanWarning.QuotaDeleted w => $"The quota {w.Quota.Key} of {w.Quota.Entity} is deleted.",
            PlanWarning.GrantsHidden w => $"All ALLOW ACLs and quotas of {w.User} are deleted, including those that you may not list.",
            PlanWarning.RouteLosesOwner w => $"This user owns {w.Route}, which stops when the user's ACLs or permissions are gone. "
                + "First declare it again as another user.",
            PlanWarning.BindingDeleted w => $"This also deletes the binding from {w.Exchange} to {w.Target}.",
            PlanWarning.MessageParked w => $"The message goes to {Excerpt.OfNames(w.Queues)}, from where you can redrive it.",
            PlanWarning.OriginsUnverified w =>
                $"The redrive leaves {Plural.Of(w.Count, "message")} whose origin headers were set by a publisher. "
                    + "To send those elsewhere, use logctl queues move.",
            PlanWarning.MessagesExpired w => $"The expiry time of {Plural.Of(w.Count, "message")} has passed. Qpid JMS consumers return "
                + "expired messages to the dead-letter queue, unless they connect with jms.localMessageExpiry=false.",
            PlanWarning.ConsumersPaused => "The consumers pause briefly, and then resume.",
            PlanWarning.MessageSkipped => "This message is discarded, and never redelivered. Other messages are not affected.",
            PlanWarning.RedrivenLettersEnded =>
                "All redriven messages, including those from earlier runs, are then removed from this queue, "
                    + "up to the first message that was not redriven.",
            PlanWarning.RedrivenLettersOmitted w =>
                $"The move discards {Plural.Of(w.Count, "dead letter")} that a redrive has already sent back, instead of duplicating them.",
            PlanWarning.MessagesPurged w =>
                $"This discards all waiting messages, currently {w.Count}. You can recover them only from a backup."
                    + (w.KeptCount == 0 ? "" : $" Consumers keep {Plural.Of(w.KeptCount, "unacknowledged message")}."),
            PlanWarning.UnacknowledgedMoved w =>
                $"That includes {Plural.Of(w.Count, "unacknowledged message")}, which a consumer may still process.",
            PlanWarning.QueueDeleted w => $"This deletes the queue {w.Queue} with "
                + $"{(w.MessageCount is { } count ? Plural.Of(count, "message") : "its messages")}"
                + $"{(w.ConsumerCount == 0 ? "" : $", and cancels {Plural.Of(w.ConsumerCount, "consumer")}")}. You can recover it "
                + "only from a backup.",
            PlanWarning.ShareGroupDeleted w => $"This deletes the acknowledgement state of share group {w.Group}. You cannot undo it."
                + (w.Topics.Count == 0 ? "" : $" The records stay in {Excerpt.OfNames([.. w.Topics])}."),
            PlanWarning.TopicOfQueue(var queue, true) =>
                $"Deleting the topic {queue.Topic} also deletes the AMQP queue {QueueText.TitleOf(queue)}.",
            PlanWarning.TopicOfQueue(var queue, _) =>
                $"{queue.Topic} stores the messages of the AMQP queue {QueueText.TitleOf(queue)}. To empty the queue: logctl "
                    + $"queues purge {QueueText.WordsFor(queue.Name, queue.Vhost)}",
            PlanWarning.ConnectionsClosed w =>
                $"This closes {Plural.Of(w.Count, "connection")}. Unacknowledged messages are requeued, and exclusive queues are "
                    + "deleted. Most clients reconnect.",
            _ => throw new UnreachableException($"{warning} has no sentence."),
        };

    private static string AmountOf(PlanWarning.SettingDeletes warning) =>
        warning switch
        {
            { Count: null } => "Their number is unknown.",
            { Key: PlanWarning.SettingDeletes.TimeKey } => $"Currently older than that: {Plural.Of(warning.Count, "record")}.",
            { Key: PlanWarning.SettingDeletes.TtlKey } =>
                $"Currently unacknowledged and older than that: up to {Plural.Of(warning.Count, "record")}.",
            { Key: PlanWarning.SettingDeletes.SizeKey } => $"Currently beyond that size: about {Plural.Of(warning.Count, "record")}.",
            _ => $"Compaction keeps only the latest value of each key, in currently {Plural.Of(warning.Count, "record")}.",
        };

    private static string Skipped(PlanWarning.PositionMoves moves) =>
        (moves.MaySkipFewer ? "up to " : "") + Plural.Of(moves.SkippedCount, "record");
}
