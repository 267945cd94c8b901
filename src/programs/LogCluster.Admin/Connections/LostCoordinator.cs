namespace LogCluster.Admin.Connections;

/// <summary>
/// The partition that holds a group or transaction, while it has no leader, or one that cannot commit because an in-sync replica is
/// missing. The replicas that are left still have what the group committed.
/// </summary>
/// <param name="Missing">The brokers that do not respond.</param>
/// <param name="Replicas">The brokers with a replica that respond.</param>
public sealed record LostCoordinator(TopicPartition Partition, bool HasLeader, IReadOnlyList<int> Missing, IReadOnlyList<int> Replicas)
{
    /// <summary>The reason, as the end of a sentence.</summary>
    public override string ToString() =>
        $"{Partition} {(HasLeader ? "lacks an in-sync replica" : "has no leader")}"
        + (ClusterGaps.Silence(Missing) is { } silence ? $", because {silence}" : "");
}

/// <summary>A group has no coordinator, and nothing will change that while the caller waits.</summary>
public sealed class NoCoordinatorException(string message, LostCoordinator? lost) : AdminException(message)
{
    /// <summary>The state of the group's partition of <c>__consumer_offsets</c>; null if there is none.</summary>
    public LostCoordinator? Lost => lost;
}
