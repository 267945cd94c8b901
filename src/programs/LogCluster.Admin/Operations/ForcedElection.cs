using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Operations;

/// <summary>Runs unclean leader elections for leaderless partitions. The new leaders may lack records.</summary>
public sealed class ForcedElection(AdminClient admin)
{
    /// <summary>Finds the partitions that have no leader, but a replica on a broker in service.</summary>
    public async Task<List<TopicPartition>> PlanAsync()
    {
        var leaderless = await new LeaderElection(admin, selected: null, isUnclean: true).PlanAsync();
        var inService = (await admin.Cluster.DescribeBrokersCachedAsync()).Brokers;
        return [.. leaderless.Where(place => place.Info.Replicas.Any(inService.ContainsKey)).Select(place => place.Id)];
    }

    public async Task ApplyAsync(IReadOnlyList<TopicPartition> partitions)
    {
        if (partitions.Count == 0)
            throw new AdminException("None of these partitions requires an election.");
        foreach (var topic in (await admin.Reassignments.ElectLeadersAsync(partitions, isUnclean: true)).ReplicaElectionResults)
        {
            foreach (var result in topic.PartitionResult.Where(result => result.ErrorCode != ErrorCode.ElectionNotNeeded))
                result.ErrorCode.ThrowIfError($"{topic.Topic}-{result.PartitionId}", result.ErrorMessage);
        }
    }
}
