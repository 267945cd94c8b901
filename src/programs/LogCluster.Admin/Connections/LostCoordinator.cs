namespace LogCluster.Admin.Connections;

/// <summary>
/// Describes an unavailable coordinator partition: it has no leader, or cannot commit because an in-sync replica is down. The remaining
/// replicas still contain the group's committed offsets.
/// </summary>
/// <param name="Missing">The brokers that do not respond.</param>
/// <param name="Replicas">The brokers with a replica that respond.</param>
public sealed record LostCoordinator(TopicPartition Partition, bool HasLeader, IReadOnlyList<int> Missing, IReadOnlyList<int> Replicas)
{
    /// <summary>Returns why the coordinator is unavailable, as a clause for an error message.</summary>
    public override string ToString() =>
        $"{Partition} {(HasLeader ? "lacks an in-sync replica" : "has no leader")}"
        + (ClusterGaps.Silence(Missing) is { } silence ? $", because {silence}" : "");
}

/// <summary>Thrown when a group has no coordinator, and retrying is not expected to help.</summary>
public sealed class NoCoordinatorException(string message, LostCoordinator? lost) : AdminException(message)
{
    /// <summary>The state of the group's partition of <c>__consumer_offsets</c>; null if there is none.</summary>
    public LostCoordinator? Lost => lost;
}
