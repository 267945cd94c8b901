using LogCluster.Admin.Connections;
using LogCluster.Protocol;

namespace LogCluster.Admin.Operations;

/// <summary>Elects the preferred leaders of partitions, or any replica of leaderless partitions (unclean election).</summary>
/// <param name="selected">Null for all partitions.</param>
public sealed class LeaderElection(AdminClient admin, IReadOnlySet<TopicPartition>? selected, bool isUnclean)
{
    /// <summary>Finds the partitions that require an election.</summary>
    public async Task<List<PartitionPlace>> PlanAsync() =>
        [
            .. from topic in (await admin.Cluster.DescribeAsync(null, withHidden: true)).Topics.Values
            from place in topic.Places
            where selected?.Contains(place.Id) != false
            where isUnclean ? place.Info.Leader == NodeId.None : place.Info.Leader.Value != place.Info.Replicas[0]
            select place,
        ];

    public Task<ElectLeadersResponse> ApplyAsync() => admin.Reassignments.ElectLeadersAsync(selected, isUnclean);
}
