namespace LogCluster.Admin.Moves.Planning;

/// <summary>
/// Plans replica reassignments that drain brokers or balance their load. No plan puts two replicas of a partition on one broker, or more of
/// them into one rack than necessary. Pure functions.
/// </summary>
public static class MovePlanner
{
    /// <summary>The most partitions to choose a move from, so that a plan for many partitions takes only seconds.</summary>
    private const int CandidatesMax = 2_000;

    /// <summary>Returns a sentence that explains why the brokers cannot be drained safely; null if they can.</summary>
    public static string? FaultOfDrain(ClusterLayout layout, IReadOnlySet<int> leaving)
    {
        var concerned = layout.Partitions.Where(partition => partition.Replicas.Any(leaving.Contains)).ToList();
        if (concerned.FindAll(partition => !partition.HasLeader) is { Count: > 0 } offline)
            return $"{Excerpt.OfNames(offline.ConvertAll(partition => $"{partition.Id}"))} cannot be copied without a leader. "
                + "Start the brokers that have the records.";
        var remaining = layout
            .Brokers.Where(broker => broker.IsInService && !leaving.Contains(broker.Id))
            .Select(broker => broker.Id)
            .ToList();
        var tooLarge = concerned.FindAll(partition =>
            remaining.Except(partition.Replicas).Count() < partition.Replicas.Count(leaving.Contains)
        );
        return tooLarge.Count == 0
            ? null
            : $"{Plural.Of(remaining.Count, "broker")} would remain, too few for the "
                + $"{tooLarge.Max(partition => partition.Replicas.Count)} replicas of "
                + $"{Excerpt.OfNames([.. tooLarge.Select(partition => partition.Id.Topic).Distinct(StringComparer.Ordinal)])}.";
    }

    /// <summary>Replaces every replica on a leaving broker. The caller has checked <see cref="FaultOfDrain"/>.</summary>
    public static IReadOnlyList<ReplicaMove> Drain(ClusterLayout layout, IReadOnlySet<int> leaving)
    {
        var placement = new Placement(layout, broker => broker.IsInService && !leaving.Contains(broker.Id));
        var moved = new List<int>();
        for (var partition = 0; partition < placement.PartitionCount; partition++)
        {
            foreach (var from in layout.Partitions[partition].Replicas.Where(leaving.Contains))
            {
                placement.Replace(partition, from, placement.BestTakerOf(partition, from));
                moved.Add(partition);
            }
        }

        new LeaderBalance(placement, moved.Distinct()).Even();
        return placement.Moves();
    }

    /// <summary>
    /// Repairs the rack spread, evens out replicas with as few moves as possible, and then leaders. Among the replicas that could move, it
    /// takes those that even out the bytes. If disks or traffic still differ much, brokers swap replicas and leaders.
    /// </summary>
    public static IReadOnlyList<ReplicaMove> Rebalance(ClusterLayout layout)
    {
        var placement = new Placement(layout, broker => broker.IsInService);
        RackSpread.Repair(placement);
        for (var hasMoved = true; hasMoved; )
            hasMoved = TryMoveOne(placement) || TryExchange(placement) || TrafficBalance.TrySwapReplicas(placement);

        new LeaderBalance(placement, Enumerable.Range(0, placement.PartitionCount)).Even();
        TrafficBalance.SwapLeaders(placement);
        return placement.Moves();
    }

    /// <summary>Moves a replica from the fullest broker to the emptiest one, or between the next pair if racks forbid that.</summary>
    private static bool TryMoveOne(Placement placement)
    {
        var loads = placement.Takers.OrderBy(taker => taker.Partitions.Count).ToList();
        foreach (var from in Enumerable.Reverse(loads))
        {
            foreach (var to in loads.TakeWhile(taker => taker.Partitions.Count <= from.Partitions.Count - 2))
            {
                if (ChooseOne(placement, from, to) is not { } partition)
                    continue;
                placement.Replace(partition, from.Broker.Id, to);
                return true;
            }
        }

        return false;
    }

    private static int? ChooseOne(Placement placement, BrokerLoad from, BrokerLoad to)
    {
        // If every move takes this much, the bytes are even when the replicas are.
        var wantedBytes = (from.Bytes - to.Bytes) / (from.Partitions.Count - to.Partitions.Count);
        return from
            .Partitions.Where(partition => placement.MayMove(partition, from, to))
            .Take(CandidatesMax)
            .Select(partition => (Partition: partition, Topic: placement.Partition(partition).Id.Topic))
            .OrderByDescending(candidate => from.CountOf(candidate.Topic) - to.CountOf(candidate.Topic))
            .ThenBy(candidate => Math.Abs(placement.Partition(candidate.Partition).Bytes - wantedBytes))
            .Select(candidate => (int?)candidate.Partition)
            .FirstOrDefault();
    }

    /// <summary>
    /// Swaps two replicas between the fullest and emptiest brokers, if this reduces their size difference by at least 10%.
    /// </summary>
    private static bool TryExchange(Placement placement)
    {
        if (placement.Takers.Count == 0)
            return false;
        var (full, empty) = (placement.Takers.MaxBy(taker => taker.Bytes)!, placement.Takers.MinBy(taker => taker.Bytes)!);
        var gap = full.Bytes - empty.Bytes;
        if (!placement.IsUneven(gap))
            return false;
        var smaller = Exchangeable(placement, empty, full);
        var best = Exchangeable(placement, full, empty)
            .SelectMany(large =>
                NearestTo(smaller, large.Bytes - (gap / 2))
                    .Select(small => (Large: large, Small: small, Imbalance: large.Bytes - small.Bytes))
            )
            .Where(pair => pair.Imbalance >= gap / 20 && pair.Imbalance <= gap * 3 / 4)
            .OrderBy(pair => Math.Abs(pair.Imbalance - (gap / 2)))
            .Take(1)
            .ToList();
        foreach (var (large, small, _) in best)
        {
            placement.Replace(large.Partition, full.Broker.Id, empty);
            placement.Replace(small.Partition, empty.Broker.Id, full);
        }

        return best.Count > 0;
    }

    /// <summary>Lists the replicas that may move to the other broker, the smallest first.</summary>
    private static List<(long Bytes, int Partition)> Exchangeable(Placement placement, BrokerLoad from, BrokerLoad to) =>
        [
            .. from
                .Partitions.Where(partition => placement.MayMove(partition, from, to))
                .Select(partition => (placement.Partition(partition).Bytes, partition))
                .Order(),
        ];

    /// <summary>Returns the replicas on either side of the target size, at most two, as swap candidates.</summary>
    private static IEnumerable<(long Bytes, int Partition)> NearestTo(List<(long Bytes, int Partition)> sorted, long bytes)
    {
        var at = sorted.BinarySearch((bytes, 0));
        at = at < 0 ? ~at : at;
        return sorted.Skip(at - 1).Take(at == 0 ? 1 : 2);
    }
}
