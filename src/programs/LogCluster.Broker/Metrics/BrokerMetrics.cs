using System.Diagnostics.Metrics;
using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core.Buffers;
using LogCluster.KafkaApi.Gateway;
using LogCluster.KafkaApi.Requests;
using LogCluster.Networking;
using LogCluster.Node.Coordination;
using LogCluster.Node.Groups;
using LogCluster.Node.Partitions;
using LogCluster.Node.Quotas;
using LogCluster.Node.Records;
using LogCluster.Node.Runtime;
using LogCluster.Rules;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Broker.Metrics;

/// <summary>
/// A node's metric instruments, grouped by area. Each node has its own meter factory, which separates the metrics of nodes in one process.
/// Thread-safe.
/// </summary>
public sealed class BrokerMetrics
{
    public const string MeterName = "LogCluster.Broker";

    /// <summary>The histogram buckets for rebalance durations in seconds, from one round trip to the usual rebalance timeout.</summary>
    private static readonly double[] RebalanceBounds = [0.01, 0.1, 0.5, 1, 3, 10, 30, 60, 300];

    private readonly Meter _meter;
    private readonly TopicLabels _topics;
    private readonly Counter<long> _rebalances;
    private readonly Histogram<double> _rebalanceDuration;
    private readonly Counter<long> _endedTransactions;
    private volatile PartitionMetrics? _partitions;
    private volatile GroupMetrics? _groups;
    private volatile TransactionMetrics? _transactions;

    internal BrokerMetrics(IMeterFactory factory, TimeProvider time, int topicsMax)
    {
        _meter = factory.Create(MeterName);
        _topics = new TopicLabels(topicsMax);
        Requests = new RequestMetrics(_meter, time);
        Gateway = new GatewayMetrics(_meter);
        Records = new RecordMetrics(_meter, _topics);
        Flushes = new FlushMetrics(_meter, time);
        Cluster = new ClusterMetrics(_meter);
        _rebalances = _meter.CreateCounter<long>(
            "logcluster.group.rebalances",
            null,
            "Rebalances of groups that this node coordinates, by trigger."
        );
        foreach (var reason in Enum.GetValues<RebalanceCause>())
            CountRebalances(0, reason);
        _rebalanceDuration = _meter.CreateHistogram(
            "logcluster.group.rebalance.duration",
            "s",
            "Rebalance duration, from the trigger until all members have their assignments.",
            tags: null,
            new InstrumentAdvice<double> { HistogramBucketBoundaries = RebalanceBounds }
        );
        _endedTransactions = _meter.CreateCounter<long>(
            "logcluster.transactions.ended",
            null,
            "Transactions that this coordinator completed, by result."
        );
        foreach (var result in Enum.GetValues<TransactionResult>())
            CountEnded(0, result);
        Quotas = new QuotaMetrics(_meter);
        Failures = _meter.CreateCounter<long>("logcluster.failures", null, "Unexpected failures from which a part of the node recovered.");
        Denials = _meter.CreateCounter<long>("logcluster.authorization.denials", null, "Operations that the authorizer denied.");
        Denials.Add(0);
    }

    /// <summary>The meter on which other parts of the node create their own instruments.</summary>
    internal Meter Meter => _meter;

    internal RequestMetrics Requests { get; }

    internal GatewayMetrics Gateway { get; }

    internal RecordMetrics Records { get; }

    internal QuotaMetrics Quotas { get; }

    internal FlushMetrics Flushes { get; }

    internal ClusterMetrics Cluster { get; }

    internal Counter<long> Failures { get; }

    internal Counter<long> Denials { get; }

    /// <summary>Adds the gauges for partitions, connections and budgets, which are measured at each collection.</summary>
    internal void Observe(PartitionTable partitions, ConnectionServer connections, NodeBudgets budgets)
    {
        _partitions = new PartitionMetrics(_meter, partitions, _topics);
        _meter.CreateObservableGauge("logcluster.connections", () => connections.ConnectionCount, description: "Open client connections.");
        MemoryBudget[] all = [.. budgets.All, budgets.Bodies.Idle];
        _meter.CreateObservableGauge(
            "logcluster.memory.limit",
            () => budgets.Limit.LimitBytes,
            "By",
            "The common limit of all memory pools."
        );
        _meter.CreateObservableGauge(
            "logcluster.memory.claimed",
            () => budgets.Limit.ClaimedBytes,
            "By",
            "The part of the common limit that memory pools use or reserve."
        );
        _meter.CreateObservableGauge(
            "logcluster.budget.taken",
            () => all.Select(budget => Of(budget, budget.UsedBytes)),
            "By",
            "Memory in use from a shared memory pool."
        );
        _meter.CreateObservableGauge(
            "logcluster.budget.limit",
            () => all.Select(budget => Of(budget, budget.CurrentLimitBytes)),
            "By",
            "Capacity of the memory pool. It shrinks while other pools fill the common limit."
        );
        _meter.CreateObservableCounter(
            "logcluster.budget.shortages",
            () => all.Select(budget => Of(budget, budget.ShortageCount)),
            description: "Times that an exhausted memory pool delayed or reduced an allocation (backpressure)."
        );
    }

    /// <summary>Adds the gauge that shows whether a replication quota is throttling replicas (KIP-73).</summary>
    internal void ObserveThrottling(Func<bool> asLeader, Func<bool> asFollower) =>
        _meter.CreateObservableGauge(
            "logcluster.replication.throttled",
            () =>
                new Measurement<long>[]
                {
                    new(asLeader() ? 1 : 0, new KeyValuePair<string, object?>("role", "leader")),
                    new(asFollower() ? 1 : 0, new KeyValuePair<string, object?>("role", "follower")),
                },
            null,
            "1 while replication exceeds its configured rate, and throttled replicas wait."
        );

    internal void Observe(ClockMonitor clock) =>
        _meter.CreateObservableGauge(
            "logcluster.clock.untrusted",
            () => clock.Problem is null ? 0 : 1,
            null,
            "1 while this broker does not trust its wall clock, because it has jumped or other nodes do not confirm it."
        );

    internal void Observe(LogCleaner cleaner) =>
        _meter.CreateObservableGauge(
            "logcluster.compaction.failed",
            () => cleaner.FailedCount,
            null,
            "Logs of compacted topics that could not be compacted and keep all their records."
        );

    internal void Rebalanced(GroupRebalance rebalance)
    {
        CountRebalances(1, rebalance.Reason.Cause);
        _rebalanceDuration.Record(rebalance.Duration.TotalSeconds);
    }

    private void CountRebalances(int count, RebalanceCause reason) =>
        _rebalances.Add(count, new KeyValuePair<string, object?>("reason", reason.ToString()));

    internal void Ended(TransactionResult result) => CountEnded(1, result);

    private void CountEnded(int count, TransactionResult result) =>
        _endedTransactions.Add(count, new KeyValuePair<string, object?>("result", result.ToString()));

    internal void Observe(TransactionCoordinator transactions) => _transactions = new TransactionMetrics(_meter, transactions);

    internal void Observe(GroupReports groups, int groupsMax) => _groups = new GroupMetrics(_meter, groups, groupsMax);

    /// <summary>Measures the partitions, groups and transactions. Call it before the instruments are read.</summary>
    internal async Task RefreshAsync()
    {
        _partitions?.Refresh();
        if (_groups is { } groups)
            await groups.RefreshAsync();
        if (_transactions is { } transactions)
            await transactions.RefreshAsync();
    }

    private static Measurement<long> Of(MemoryBudget budget, long value) =>
        new(value, new KeyValuePair<string, object?>("budget", budget.Name));
}

/// <summary>
/// Gauges for the groups that this node coordinates. <see cref="RefreshAsync"/> queries the coordinators, because no other thread may read
/// their state. At most <c>logcluster.metrics.groups.max</c> groups have a time series. Thread-safe.
/// </summary>
internal sealed class GroupMetrics
{
    private readonly GroupReports _groups;
    private readonly int _groupsMax;
    private volatile GroupStats? _figures;

    public GroupMetrics(Meter meter, GroupReports groups, int groupsMax)
    {
        (_groups, _groupsMax) = (groups, groupsMax);
        meter.CreateObservableGauge(
            "logcluster.groups",
            () =>
                _figures?.States.Select(count => new Measurement<long>(
                    count.Value,
                    new("state", count.Key.State),
                    new("type", count.Key.Type)
                )) ?? [],
            null,
            "Groups that this node coordinates."
        );
        meter.CreateObservableGauge(
            "logcluster.group.lag.records",
            () =>
                Series(group => group.Partitions is [] ? null : PartitionLag.TotalOf(group.Partitions.Select(partition => partition.Lag))),
            null,
            "Consumer lag: records that a group has not committed yet."
        );
        meter.CreateObservableGauge(
            "logcluster.group.missed.records",
            () => Series(group => group.Partitions.Sum(partition => partition.Lag.MissedCount)),
            null,
            "Records that were deleted before a group read them, or an upper bound."
        );
        meter.CreateObservableGauge(
            "logcluster.group.skipped.records",
            () => Series(group => group.Partitions.Sum(partition => partition.Lag.Skipped?.Count ?? 0)),
            null,
            "Readable records that a group's consumers recently jumped over, because their position was deleted."
        );
        meter.CreateObservableGauge(
            "logcluster.group.committed.offset",
            () => Series(group => group.Partitions is [] ? null : SumOfPositions(group)),
            null,
            "The sum of a group's committed offsets. It stays constant while the group makes no progress."
        );
        meter.CreateObservableGauge(
            "logcluster.group.active",
            () => Series(group => Math.Sign(group.Members.Count)),
            null,
            "1 while a group has members."
        );
        meter.CreateObservableGauge(
            "logcluster.group.lag",
            () => Series(group => (long?)group.Partitions.Max(partition => partition.Lag.LagSeconds)),
            "s",
            "The age of a group's oldest unread record, by its timestamp."
        );
        meter.CreateObservableGauge(
            "logcluster.group.verdict",
            () =>
                groups.Statuses.Select(status => new Measurement<long>(
                    1,
                    new("group", status.Group),
                    new("verdict", $"{status.Condition}")
                )),
            null,
            "1 for the group's current status, as reported by logctl groups diagnose."
        );
    }

    public async Task RefreshAsync() => _figures = await _groups.FiguresAsync(_groupsMax);

    /// <summary>
    /// Returns the sum of a group's positions. It saturates instead of overflowing, because clients may commit any offset.
    /// </summary>
    private static long SumOfPositions(GroupSample group) =>
        long.CreateSaturating(group.Partitions.Aggregate(Int128.Zero, (sum, partition) => sum + Math.Max(0, partition.Position)));

    private IEnumerable<Measurement<long>> Series(Func<GroupSample, long?> measure) =>
        from sample in _figures?.Samples ?? []
        let value = measure(sample)
        where value is not null
        select new Measurement<long>(value.Value, new KeyValuePair<string, object?>("group", sample.Group));
}
