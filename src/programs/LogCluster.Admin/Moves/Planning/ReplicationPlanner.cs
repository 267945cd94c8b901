namespace LogCluster.Admin.Moves.Planning;

/// <summary>
/// Plans a change of the replication factor. It only adds or only removes replicas of a partition, spreads them over the racks and
/// brokers, and then evens out the preferred leaders of the changed partitions. Pure functions.
/// </summary>
public static class ReplicationPlanner
{
    /// <summary>Returns a sentence that explains why the topics cannot get this replication factor now; null if they can.</summary>
    public static string? FaultOf(ClusterLayout layout, IReadOnlySet<string> topics, int factor)
    {
        var changing = layout.Partitions.Where(one => topics.Contains(one.Id.Topic) && one.Replicas.Count != factor).ToList();
        if (changing.FindAll(partition => !partition.HasLeader) is { Count: > 0 } offline)
            return $"{Excerpt.OfNames(offline.ConvertAll(partition => $"{partition.Id}"))} cannot be reassigned without a leader. "
                + "Start the brokers that have the records.";
        var inService = layout.Brokers.Where(broker => broker.IsInService).Select(broker => broker.Id).ToHashSet();
        // A reassignment that removes replicas completes only when all remaining ones are in sync.
        var isShort = changing.Exists(partition =>
            (partition.Replicas.Count < factor ? inService.Union(partition.Replicas) : inService.Intersect(partition.Replicas)).Count()
            < factor
        );
        return isShort
            ? $"Replication factor {factor} requires more brokers than the {inService.Count} in service. Start or add brokers first."
            : null;
    }

    /// <summary>Gives each partition of the topics this many replicas. The caller has checked <see cref="FaultOf"/>.</summary>
    public static IReadOnlyList<ReplicaMove> Plan(ClusterLayout layout, IReadOnlySet<string> topics, int factor)
    {
        var placement = new Placement(layout, broker => broker.IsInService);
        var changing = Enumerable
            .Range(0, placement.PartitionCount)
            .Where(partition => topics.Contains(placement.Partition(partition).Id.Topic) && placement.ReplicasOf(partition).Count != factor)
            .ToList();
        foreach (var partition in changing)
        {
            while (placement.ReplicasOf(partition).Count < factor)
                placement.Add(partition, placement.BestTakerOf(partition, leaving: NodeId.None.Value));
            while (placement.ReplicasOf(partition).Count > factor)
                placement.Remove(partition, LeastUseful(placement, partition));
        }

        new LeaderBalance(placement, changing).Even();
        return placement.Moves();
    }

    /// <summary>Chooses a replica that is out of service, or else the one in the most used rack, on the fullest broker.</summary>
    private static int LeastUseful(Placement placement, int partition) =>
        placement
            .ReplicasOf(partition)
            .MaxBy(id =>
                placement.Takers.FirstOrDefault(taker => taker.Broker.Id == id) is { } load
                    ? (placement.CountInRack(partition, load.Broker.Rack, id), load.CountOf(placement.Partition(partition).Id.Topic), id)
                    : (int.MaxValue, 0, id)
            );
}
