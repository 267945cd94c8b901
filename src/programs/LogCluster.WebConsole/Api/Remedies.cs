using LogCluster.Admin.Configs;
using LogCluster.Admin.DeadLetters;
using LogCluster.Admin.Diagnosis;
using LogCluster.Admin.Exchanges;
using LogCluster.Admin.Health;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.WebConsole.Api;

/// <summary>
/// Chooses the buttons of each diagnosis. A button only opens a preview or a page. A diagnosis has none if its cure lies outside the
/// cluster: on a machine, or in the code of a client.
/// </summary>
internal static class Remedies
{
    /// <summary>A finding may name thousands of partitions. The next ones get their buttons when the first are fixed.</summary>
    private const int ButtonsMax = 3;

    /// <param name="hasFullDisk">Replicas on a full disk rejoin the ISR once it has space, and a reassignment requires even more.</param>
    public static Remedy[] Of(Finding? finding, bool hasFullDisk) =>
        finding switch
        {
            Finding.UnderReplicated or Finding.BelowMinInSync when hasFullDisk => [],
            Finding.GroupUnwell { Group: { Description.IsQueue: true } queue } => [.. Of(queue), ForQueue(RemedyKind.ShowQueue, queue)],
            Finding.GroupUnwell f => [.. Of(f.Group), new(RemedyKind.ShowGroup, Name: f.Group.Description.Group)],
            Finding.UnderReplicated f => Moves(f.Partitions),
            Finding.BelowMinInSync f => Moves(f.Partitions),
            Finding.LogDamaged f => Moves([f.Partition]),
            Finding.SingleReplicas f => ForTopics(RemedyKind.Move, f.Topics),
            Finding.LessReplicatedThanSource f => ForTopics(RemedyKind.Move, [f.Topic]),
            Finding.TooFewReplicas f => [new(RemedyKind.Move, f.Topic, Value: string.Join(", ", f.Wanted))],
            Finding.Moving f => ForTopics(RemedyKind.CancelMove, f.Partitions.Select(id => id.Topic)),
            Finding.Leaderless f => ForTopics(RemedyKind.ShowPartitions, f.Partitions.Select(id => id.Topic)),
            Finding.UncleanElectionPossible => [new(RemedyKind.ElectUnclean)],
            Finding.NotCompacted f => [Configure(f.Topic, "cleanup.policy", "compact")],
            Finding.TransactionLate f => [new(RemedyKind.Abort, Name: f.Id)],
            Finding.TopologyNotReady f => ForTopics(RemedyKind.CreateTopic, f.Missing),
            Finding.BrokerOutOfService f => Broker(f.Broker.Info.Id),
            Finding.BrokerUnregistered f => Broker(new(f.Id)),
            Finding.DiskFailed f => Broker(f.Disk.Broker),
            Finding.DiskFull { LargestTopic: { } topic } f => [new(RemedyKind.Trim, topic), .. Broker(f.Disk.Broker)],
            Finding.DiskFull f => Broker(f.Disk.Broker),
            Finding.BucketFailing f => Broker(f.Broker),
            Finding.StoreFailing f => Broker(f.Broker),
            Finding.DiskAwaitsBucket f => Broker(f.Disk.Broker),
            Finding.ReplicasRefetching f => Broker(f.Broker),
            Finding.LogsTruncated f => Broker(f.Broker),
            Finding.JournalDamaged f => Broker(f.Broker),
            Finding.RightLost => [new(RemedyKind.Grant)],
            Finding.MessagesWait f => [.. ForWait(f.Work, f.Reason), Show(f.Work)],
            Finding.Ownerless { Work: var work } =>
            [
                work.IsTopic ? new(RemedyKind.TakeOver, work.Name) : new(RemedyKind.TakeOver, Name: work.Name),
                Show(work),
            ],
            Finding.RetentionHeld f => [new(RemedyKind.ShowGroup, Name: f.Group.Description.Group), Configure(f.Topic, "retention.ms")],
            Finding.HalfMessagesUndecided f => [new(RemedyKind.ShowExchange, f.Exchange)],
            Finding.CronsOwnerless f => [new(RemedyKind.ShowExchange, f.Exchange)],
            _ => [],
        };

    public static Remedy[] Of(DiagnosedGroup diagnosed)
    {
        if (diagnosed.Description.IsQueue && OfQueue(diagnosed) is { } own)
            return own;
        var remedies = Of(diagnosed.Status, diagnosed.Transaction?.TransactionalId);
        if (diagnosed is not { FannedOutTopic: { } topic, Description.Group: var group })
            return remedies;
        // A release would be refused, and a move of the offsets would break the fan-out.
        return
        [
            new(RemedyKind.FinishFanOut, topic, Name: group),
            new(RemedyKind.CancelFanOut, topic, Name: group),
            .. remedies.Where(one => one.Kind is not (RemedyKind.Release or RemedyKind.Reset or RemedyKind.Skip or RemedyKind.FanOut)),
        ];
    }

    /// <param name="transactionalId">The transaction for which the group waits, if it is known.</param>
    public static Remedy[] Of(GroupStatus status, string? transactionalId)
    {
        var group = status.Sample.Group;
        if (status.Condition == Condition.Held)
            return [new(RemedyKind.Release, Name: group)];
        if (status.Partitions is not [{ Sample: var first }, ..])
            return [];
        var worst = status.Partitions.FirstOrDefault(one => one.Condition == status.Condition)?.Sample ?? first;
        var (topic, partition) = worst.Id;
        var records = new Remedy(RemedyKind.ShowRecords, topic, partition, Value: $"{worst.Lag.FirstUnreadOffset}");
        var toEnd = new Remedy(RemedyKind.Reset, topic, Name: group, Value: "latest");
        return status.Condition switch
        {
            // A queue may delete permanently what a reset has passed.
            Condition.Stuck or Condition.Crashing or Condition.TooSlow or Condition.NoMembers when worst.WaitingCount is not null =>
            [
                records,
            ],
            Condition.Stuck or Condition.Crashing => [new(RemedyKind.Skip, topic, partition, group), records],
            Condition.OpenTransaction when transactionalId is not null => [new(RemedyKind.Abort, Name: transactionalId)],
            Condition.Expiring => [.. LimitsOf(worst.Retention).Select(key => Configure(topic, key, "-1"))],
            Condition.BeyondEnd => [new(RemedyKind.Reset, topic, partition, group, "latest")],
            Condition.LostRecords
                when status.Partitions.Select(one => one.Sample.Lag).Where(lag => lag.Skipped is not null).ToList() is [_, ..] lags =>
            [
                .. lags.Take(ButtonsMax)
                    .Select(lag => new Remedy(
                        RemedyKind.Reset,
                        lag.Partition.Topic,
                        lag.Partition.Partition,
                        group,
                        $"{lag.Skipped!.FromOffset}"
                    )),
            ],
            Condition.LostRecords when worst.Lag.Position < worst.LogStartOffset =>
            [
                new(RemedyKind.Reset, topic, partition, group, "earliest"),
            ],
            Condition.TooSlow => [new(RemedyKind.FanOut, topic, Name: group), toEnd, records],
            Condition.NoMembers => [records, toEnd],
            Condition.Skewed => [records, new(RemedyKind.ShowPartitions, topic)],
            Condition.Unknown or Condition.WaitsForBucket => [new(RemedyKind.ShowPartitions, topic)],
            _ => [],
        };
    }

    /// <param name="work">An exchange, or a queue whose dead letters wait.</param>
    public static Remedy[] ForWait(ResourceName work, WaitReason reason) =>
        reason.Code switch
        {
            WaitCode.PermissionDenied => [new(RemedyKind.Grant)],
            WaitCode.Unroutable when !work.IsTopic => [],
            WaitCode.Unroutable => [Configure(work.Name, ExchangeClient.BindingsKey), Configure(work.Name, ExchangeClient.DeadLetterKey)],
            WaitCode.Undecided or WaitCode.RecordRejected => [Configure(work.Name, ExchangeClient.DeadLetterKey)],
            WaitCode.DiskFull => [Configure(work.Name, "retention.ms")],
            WaitCode.InvalidDeadLetterTopic => [new(RemedyKind.ChooseDeadLetterTopic, Name: work.Name)],
            _ when reason.Topic.Length == 0 => [],
            WaitCode.TopicMissing =>
            [
                new(RemedyKind.CreateTopic, reason.Topic, Value: work.IsTopic ? "" : $"{DeadLetterClient.EnableKey}=true"),
            ],
            WaitCode.DeadLettersDisabled => [Configure(reason.Topic, DeadLetterClient.EnableKey, "true")],
            WaitCode.RecordTooLarge => [Configure(reason.Topic, "max.message.bytes")],
            _ => [new(RemedyKind.ShowPartitions, reason.Topic)],
        };

    /// <summary>
    /// Null where the buttons of any group fit. Only a loop gets a skip: a consumer that hangs would hang with the next one.
    /// </summary>
    private static Remedy[]? OfQueue(DiagnosedGroup queue) =>
        queue switch
        {
            { Status.Condition: Condition.Held } => [new(RemedyKind.ReleaseQueue, Name: queue.Description.Group)],
            { Status: { Condition: Condition.Stuck, Partitions: [var worst, ..] }, Figures.RedeliverRate: > 0 } =>
            [
                new(RemedyKind.SkipMessage, worst.Sample.Id.Topic, worst.Sample.Id.Partition, queue.Description.Group),
            ],
            { Status.Condition: Condition.Stopped or Condition.NoMembers, Declared.HoldsDeadLetters: true }
                when PartitionLag.TotalOf(queue.Lags) > 0 => [ForQueue(RemedyKind.RedriveQueue, queue)],
            _ => null,
        };

    private static Remedy ForQueue(RemedyKind kind, DiagnosedGroup queue) =>
        new(kind, Name: queue.Declared?.Name ?? queue.Description.Group, Value: queue.Declared?.Vhost ?? "");

    /// <summary>Without a value, the form begins with the present one.</summary>
    private static Remedy Configure(string topic, string key, string value = "") =>
        new(RemedyKind.Configure, topic, Name: key, Value: value);

    private static IEnumerable<string> LimitsOf(Retention retention)
    {
        if (retention.Ms >= 0)
            yield return "retention.ms";
        if (retention.HasSizeLimit)
            yield return "retention.bytes";
    }

    private static Remedy[] Moves(IEnumerable<TopicPartition> partitions) =>
        [.. partitions.Take(ButtonsMax).Select(id => new Remedy(RemedyKind.Move, id.Topic, id.Partition))];

    private static Remedy[] ForTopics(RemedyKind kind, IEnumerable<string> topics) =>
        [.. topics.Distinct(StringComparer.Ordinal).Take(ButtonsMax).Select(topic => new Remedy(kind, topic))];

    private static Remedy Show(ResourceName work) =>
        work.IsTopic ? new(RemedyKind.ShowExchange, work.Name) : new(RemedyKind.ShowGroup, Name: work.Name);

    private static Remedy[] Broker(NodeId id) => [new(RemedyKind.ShowBroker, Name: $"{id}")];
}

/// <summary>A button beside a diagnosis, with the values that fill its form.</summary>
/// <param name="Partition">Null for all those of the topic.</param>
/// <param name="Name">A group, a queue, a transactional id, a broker, or the key of a setting.</param>
/// <param name="Value">A position, a list of brokers, a virtual host, the value of that setting, or the settings of a new topic.</param>
public sealed record Remedy(RemedyKind Kind, string Topic = "", int? Partition = null, string Name = "", string Value = "");

public enum RemedyKind
{
    Skip,
    Reset,
    Release,
    FanOut,
    FinishFanOut,
    CancelFanOut,
    Abort,
    Configure,
    Move,
    CancelMove,
    ElectUnclean,
    CreateTopic,
    ChooseDeadLetterTopic,
    Grant,
    TakeOver,
    SkipMessage,
    ReleaseQueue,
    RedriveQueue,
    ShowQueue,
    ShowRecords,
    ShowPartitions,
    ShowGroup,
    ShowBroker,
    ShowExchange,
    Trim,
}
