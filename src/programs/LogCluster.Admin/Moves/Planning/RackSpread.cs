namespace LogCluster.Admin.Moves.Planning;

/// <summary>
/// Finds and repairs partitions with more replicas in one rack than necessary, which happens when racks are set after a topic was created.
/// A partition is spread if no rack has at least two more of its replicas than another rack with a free broker. Pure functions.
/// </summary>
public static class RackSpread
{
    /// <summary>Lists the partitions that a rebalance could spread over more racks, or more evenly.</summary>
    public static List<TopicPartition> FindConcentrated(ClusterLayout layout)
    {
        var placement = new Placement(layout, broker => broker.IsInService);
        return
        [
            .. Enumerable
                .Range(0, placement.PartitionCount)
                .Where(partition => FindRepair(placement, partition) is not null)
                .Select(partition => placement.Partition(partition).Id),
        ];
    }

    /// <summary>Spreads each partition that has a leader, from which its new replicas can copy.</summary>
    internal static void Repair(Placement placement)
    {
        for (var partition = 0; partition < placement.PartitionCount; partition++)
        {
            while (placement.Partition(partition).HasLeader && FindRepair(placement, partition) is var (from, to))
                placement.Replace(partition, from, to);
        }
    }

    /// <summary>Returns a move from the fullest broker of the most used rack, or null. A broker without a rack is never involved.</summary>
    private static (int From, BrokerLoad To)? FindRepair(Placement placement, int partition)
    {
        var crowded = placement
            .ReplicasOf(partition)
            .Select(placement.FindLoad)
            .Where(load => load is { Broker.Rack.Length: > 0 })
            .MaxBy(load => (CountBeside(load!), load!.Partitions.Count));
        if (crowded is null || CountBeside(crowded) < 2)
            return null;
        var target = placement
            .Takers.Where(taker => taker.Broker.Rack.Length > 0 && !taker.Partitions.Contains(partition))
            .MinBy(taker => (CountBeside(taker), taker.Partitions.Count));
        return target is not null && CountBeside(target) <= CountBeside(crowded) - 2 ? (crowded.Broker.Id, target) : null;

        int CountBeside(BrokerLoad load) => placement.CountInRack(partition, load.Broker.Rack, without: NodeId.None.Value);
    }
}
