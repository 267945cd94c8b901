using LogCluster.Admin.Nodes;

namespace LogCluster.Admin.Moves.Planning;

/// <summary>The brokers of a cluster, and the replicas that they have when the moves in progress are complete. Immutable.</summary>
public sealed record ClusterLayout(IReadOnlyList<BrokerPlace> Brokers, IReadOnlyList<PartitionReplicas> Partitions)
{
    /// <summary>Returns the layout with the bytes/s that producers write to each partition.</summary>
    public ClusterLayout WithTraffic(IReadOnlyDictionary<TopicPartition, long> traffic) =>
        this with
        {
            Partitions = [.. Partitions.Select(one => one with { BytesPerSecond = traffic.GetValueOrDefault(one.Id) })],
        };

    /// <summary>Returns by how many percent the busiest broker in service exceeds the mean, in the most uneven measure.</summary>
    public double ImbalancePercent()
    {
        var totals = TotalsAfter([]).Where(one => one.Broker.IsInService).ToList();
        Func<BrokerTotals, long>[] measures =
        [
            one => one.ReplicaCount,
            one => one.LeaderCount,
            one => one.Bytes,
            one => one.BytesPerSecond,
        ];
        return measures.Max(measure => totals.Sum(measure) == 0 ? 0 : 100 * ((totals.Max(measure) / totals.Average(measure)) - 1));
    }

    /// <summary>The load of each broker, in the order of their ids, once these moves are complete.</summary>
    public IReadOnlyList<BrokerTotals> TotalsAfter(IEnumerable<ReplicaMove> moves)
    {
        var targets = moves.ToDictionary(move => move.Partition.Id, move => move.Target);
        var totals = new SortedDictionary<int, BrokerTotals>(
            Brokers.ToDictionary(broker => broker.Id, broker => new BrokerTotals(broker, 0, 0, 0))
        );
        foreach (var partition in Partitions)
        {
            var replicas = targets.GetValueOrDefault(partition.Id, partition.Replicas);
            foreach (var id in replicas.Where(totals.ContainsKey))
                totals[id] = totals[id].With(partition, leads: id == replicas[0]);
        }

        return [.. totals.Values];
    }
}

/// <summary>A registered broker.</summary>
/// <param name="Rack">Empty without <c>broker.rack</c>.</param>
/// <param name="IsInService">False for a broker that is fenced or does not respond: a replica there would not become in sync.</param>
public sealed record BrokerPlace(int Id, string Rack, bool IsInService)
{
    internal static BrokerPlace Of(BrokerState broker) =>
        new(broker.Info.Id.Value, broker.Info.Rack ?? "", !broker.IsFenced && broker.Responds);
}

/// <summary>A partition with its replicas, the preferred leader first.</summary>
/// <param name="Bytes">The size of one replica; 0 if unknown.</param>
public sealed record PartitionReplicas(TopicPartition Id, IReadOnlyList<int> Replicas, long Bytes)
{
    /// <summary>The bytes that a new replica fetches if it skips tiered segments; null if it fetches everything.</summary>
    public long? UncopiedBytes { get; init; }

    /// <summary>The recent produce throughput; 0 if unknown.</summary>
    public long BytesPerSecond { get; init; }

    /// <summary>Whether the partition has a leader from which a new replica can copy records.</summary>
    public bool HasLeader { get; init; } = true;
}

/// <summary>A planned reassignment of a partition. If it only reorders the replicas, only the preferred leader changes.</summary>
public sealed record ReplicaMove(PartitionReplicas Partition, IReadOnlyList<int> Target)
{
    public IEnumerable<int> Adding => Target.Except(Partition.Replicas);

    public IEnumerable<int> Removing => Partition.Replicas.Except(Target);

    /// <summary>The bytes to copy.</summary>
    public long Bytes => Adding.Count() * (Partition.UncopiedBytes ?? Partition.Bytes);
}

/// <summary>A broker's replica count, preferred leader count and total bytes.</summary>
public sealed record BrokerTotals(BrokerPlace Broker, int ReplicaCount, int LeaderCount, long Bytes)
{
    /// <summary>The produce throughput of the partitions whose preferred leader the broker is.</summary>
    public long BytesPerSecond { get; init; }

    public BrokerTotals With(PartitionReplicas partition, bool leads) =>
        this with
        {
            ReplicaCount = ReplicaCount + 1,
            LeaderCount = LeaderCount + (leads ? 1 : 0),
            Bytes = Bytes + partition.Bytes,
            BytesPerSecond = BytesPerSecond + (leads ? partition.BytesPerSecond : 0),
        };
}
