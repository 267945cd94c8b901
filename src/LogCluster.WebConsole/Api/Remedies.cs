using LogCluster.Admin.Configs;
using LogCluster.Admin.Health;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.WebConsole.Api;

/// <summary>
/// Chooses the buttons of each diagnosis. A button only opens a preview or a page. A diagnosis has none if its cure lies outside the
/// cluster: on a machine, or in the code of a client.
/// </summary>
internal static class Remedies
{
    /// <summary>A finding may name thousands of partitions. The next ones get their buttons when the first are mended.</summary>
    private const int ButtonsMax = 3;

    public static Remedy[] Of(Finding? finding) =>
        finding switch
        {
            Finding.GroupUnwell f =>
            [
                .. Of(f.Group.Verdict, f.Group.Transaction?.TransactionalId),
                new(RemedyKind.ShowGroup, Name: f.Group.Description.Group),
            ],
            Finding.UnderReplicated f => Moves(f.Partitions),
            Finding.BelowMinInSync f => Moves(f.Partitions),
            Finding.LogDamaged f => Moves([f.Partition]),
            Finding.SingleReplicas f => ForTopics(RemedyKind.Move, f.Topics),
            Finding.TooFewReplicas f => [new(RemedyKind.Move, f.Topic, Value: string.Join(", ", f.Wanted))],
            Finding.Moving f => ForTopics(RemedyKind.CancelMove, f.Partitions.Select(id => id.Topic)),
            Finding.Leaderless f => ForTopics(RemedyKind.ShowPartitions, f.Partitions.Select(id => id.Topic)),
            Finding.UncleanElectionPossible => [new(RemedyKind.ElectUnclean)],
            Finding.NotCompacted f => [new(RemedyKind.Configure, f.Topic, Name: "cleanup.policy", Value: "compact")],
            Finding.TransactionLate f => [new(RemedyKind.Abort, Name: f.Id)],
            Finding.TopologyNotReady f => ForTopics(RemedyKind.CreateTopic, f.Missing),
            Finding.BrokerOutOfService f => Broker(f.Broker.Info.Id),
            Finding.BrokerUnregistered f => Broker(new(f.Id)),
            Finding.DiskFailed f => Broker(f.Disk.Broker),
            Finding.DiskFull f => Broker(f.Disk.Broker),
            Finding.LogsTruncated f => Broker(f.Broker),
            Finding.RightLost => [new(RemedyKind.Grant)],
            Finding.MessagesWait f => Show(f.Work),
            Finding.Ownerless f => Show(f.Work),
            Finding.CronsOwnerless f => [new(RemedyKind.ShowExchange, f.Exchange)],
            _ => [],
        };

    /// <param name="transactionalId">The transaction for which the group waits, if it is known.</param>
    public static Remedy[] Of(GroupVerdict verdict, string? transactionalId)
    {
        var group = verdict.Sample.Group;
        if (verdict.Condition == Condition.Held)
            return [new(RemedyKind.Release, Name: group)];
        if (verdict.Partitions is not [{ Sample: var first }, ..])
            return [];
        var worst = verdict.Partitions.FirstOrDefault(one => one.Condition == verdict.Condition)?.Sample ?? first;
        var (topic, partition) = worst.Id;
        var records = new Remedy(RemedyKind.ShowRecords, topic, partition, Value: $"{worst.Lag.FirstUnreadOffset}");
        return verdict.Condition switch
        {
            // A queue skips a record by itself, and may delete for good what a reset has passed.
            Condition.Stuck or Condition.Crashing or Condition.TooSlow or Condition.NoMembers when worst.WaitingCount is not null =>
            [
                records,
            ],
            Condition.Stuck or Condition.Crashing => [new(RemedyKind.Skip, topic, partition, group), records],
            Condition.OpenTransaction when transactionalId is not null => [new(RemedyKind.Abort, Name: transactionalId)],
            Condition.Expiring =>
            [
                .. LimitsOf(worst.Retention).Select(key => new Remedy(RemedyKind.Configure, topic, Name: key, Value: "-1")),
            ],
            Condition.BeyondEnd => [new(RemedyKind.Reset, topic, partition, group, "latest")],
            Condition.LostRecords when worst.Lag.Committed < worst.LogStartOffset =>
            [
                new(RemedyKind.Reset, topic, partition, group, "earliest"),
            ],
            Condition.TooSlow or Condition.NoMembers => [records, new(RemedyKind.Reset, topic, Name: group, Value: "latest")],
            Condition.Skewed => [records, new(RemedyKind.ShowPartitions, topic)],
            Condition.Unknown => [new(RemedyKind.ShowPartitions, topic)],
            _ => [],
        };
    }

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

    private static Remedy[] Show(ResourceName work) =>
        [work.IsTopic ? new(RemedyKind.ShowExchange, work.Name) : new(RemedyKind.ShowGroup, Name: work.Name)];

    private static Remedy[] Broker(NodeId id) => [new(RemedyKind.ShowBroker, Name: $"{id}")];
}

/// <summary>A button beside a diagnosis, with the values that fill its form.</summary>
/// <param name="Partition">Null for all those of the topic.</param>
/// <param name="Name">A group, a transactional id, a broker, or the key of a setting.</param>
/// <param name="Value">A position, a list of brokers, or the value of that setting.</param>
public sealed record Remedy(RemedyKind Kind, string Topic = "", int? Partition = null, string Name = "", string Value = "");

public enum RemedyKind
{
    Skip,
    Reset,
    Release,
    Abort,
    Configure,
    Move,
    CancelMove,
    ElectUnclean,
    CreateTopic,
    Grant,
    ShowRecords,
    ShowPartitions,
    ShowGroup,
    ShowBroker,
    ShowExchange,
}
