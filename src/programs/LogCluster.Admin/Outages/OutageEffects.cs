using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Moves;

namespace LogCluster.Admin.Outages;

/// <summary>The result of one rehearsed outage, with the groups and queues that depend on its partitions. Immutable.</summary>
public sealed record OutageEffects(OutageReport Report, IReadOnlyList<Dependent> Dependents, IReadOnlyList<SurvivorLoad> Survivors)
{
    private const string ShareStateTopic = "__share_group_state";

    public static async Task<OutageEffects> ReadAsync(
        AdminClient admin,
        Rehearsal rehearsal,
        OutageScenario scenario,
        CancellationToken cancellation
    )
    {
        var report = rehearsal.Try(scenario);
        var traffic = await PartitionTraffic.MeasureAsync(admin);
        var dependents = report.Partitions.Count == 0 ? [] : await FindDependentsAsync(admin, rehearsal.State, report, cancellation);
        return new(report, dependents, rehearsal.PredictLoad(scenario, traffic));
    }

    /// <summary>Returns the coordinator that an internal topic belongs to; null for any other topic.</summary>
    public static string? CoordinatorOf(string topic) =>
        topic == CoordinatorKind.Group.Topic ? "group"
        : topic == CoordinatorKind.Transaction.Topic ? "transaction"
        : topic == ShareStateTopic ? "share"
        : null;

    private static async Task<List<Dependent>> FindDependentsAsync(
        AdminClient admin,
        ReplicationState state,
        OutageReport report,
        CancellationToken cancellation
    )
    {
        var impacts = report.Partitions.ToDictionary(partition => partition.Id, partition => partition.Impact);
        var byTopic = report.Partitions.ToLookup(partition => partition.Id.Topic, partition => partition.Impact, StringComparer.Ordinal);
        var queues = await new ManagementClient(admin.Cluster).StorageAsync();
        var ofQueues = queues.Select(queue => queue.Group).ToHashSet(StringComparer.Ordinal);
        var groups = (await admin.Groups.DescribeManyAsync([], cancellation)).FindAll(group => !ofQueues.Contains(group.Group));
        var shardCount = state.Partitions.Count(partition => partition.Id.Topic == CoordinatorKind.Group.Topic);
        var offsets = await admin.Commits.OfAsync(groups);
        IEnumerable<Dependent> all =
        [
            .. groups.Select(
                (group, index) =>
                    new Dependent(
                        group.IsQueue ? DependentKind.Queue : DependentKind.Group,
                        group.Group,
                        ImpactOnReads(offsets[index].Keys),
                        LosesCoordinator(group.Group, group.IsQueue)
                    )
            ),
            .. queues.Select(queue => new Dependent(
                DependentKind.Queue,
                queue.Vhost == ManagementClient.DefaultHost ? queue.Name : $"{queue.Name} in {queue.Vhost}",
                byTopic[queue.Topic].DefaultIfEmpty().Max(),
                LosesCoordinator(queue.Group, isQueue: true)
            )),
        ];
        return [.. all.Where(one => one.Impact != OutageImpact.None || one.LosesCoordinator)];

        OutageImpact ImpactOnReads(IEnumerable<TopicPartition> read) =>
            read.Select(impacts.GetValueOrDefault).Where(impact => impact > OutageImpact.NoWrites).DefaultIfEmpty().Max();

        // The state of a queue is spread over the share coordinators, so any of them may matter.
        bool LosesCoordinator(string group, bool isQueue) =>
            (isQueue && byTopic.Contains(ShareStateTopic))
            || (shardCount > 0 && impacts.ContainsKey(new(CoordinatorKind.Group.Topic, KeyPartitioner.PartitionOf(group, shardCount))));
    }
}

/// <summary>A group or queue that an outage would affect.</summary>
/// <param name="Impact">The worst impact on its partitions.</param>
/// <param name="LosesCoordinator">Whether it could not store its progress.</param>
public sealed record Dependent(DependentKind Kind, string Name, OutageImpact Impact, bool LosesCoordinator);

public enum DependentKind
{
    Group,
    Queue,
}
