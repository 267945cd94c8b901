using LogCluster.Admin.Connections;
using LogCluster.Admin.Moves.Planning;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Moves;

/// <summary>Reads the layout of a cluster for a plan, and the moves that are in progress.</summary>
public static class LayoutReader
{
    public static async Task<(ClusterLayout Layout, IReadOnlyList<MoveUnderWay> UnderWay)> ReadAsync(AdminClient admin)
    {
        // First, so that the metadata knows the result of a move that ends meanwhile.
        var underWay = await admin.Reassignments.ListAsync();
        var leaving = underWay.ToDictionary(move => move.Partition, move => move.Removing);
        var brokers = await admin.Nodes.DescribeBrokersAsync();
        var sizes = (await admin.Directories.DescribeAsync()).SelectMany(directory => directory.Logs).ToLookup(log => log.Partition);
        var places = (await admin.Cluster.DescribeAsync(null, withHidden: true)).Topics.Values.SelectMany(topic => topic.Places);
        // The layout says which brokers are out of service.
        admin.Cluster.Gaps.Take();
        return (
            new ClusterLayout(
                [.. brokers.Select(BrokerPlace.Of)],
                [
                    .. places.Select(place => new PartitionReplicas(
                        place.Id,
                        [.. place.Info.Replicas.Except(leaving.GetValueOrDefault(place.Id, []))],
                        sizes[place.Id].Max(log => (long?)log.Bytes) ?? 0
                    )
                    {
                        HasLeader = place.Info.Leader != NodeId.None,
                        UncopiedBytes = sizes[place.Id]
                            .Max(log => log.Tier is { SkipsCopied: true } ? log.Tier.UncopiedBytes : (long?)null),
                    }),
                ]
            ),
            underWay
        );
    }

    /// <summary>
    /// Returns the moves unchanged, or throws if a target broker is out of service, because its replica could never join the ISR.
    /// </summary>
    public static IReadOnlyList<ReplicaMove> RequireTargetsInService(this IReadOnlyList<ReplicaMove> moves, ClusterLayout layout)
    {
        var inService = layout.Brokers.Where(broker => broker.IsInService).Select(broker => broker.Id).ToHashSet();
        foreach (var move in moves.Where(move => move.Adding.Any()))
        {
            if (move.Target.Where(id => !inService.Contains(id)).ToList() is [var missing, ..])
                throw new AdminException(
                    $"Broker {missing} is out of service, so {move.Partition.Id} and others could not be reassigned. Start it, or "
                        + "drain it, too."
                );
        }

        return moves;
    }
}
