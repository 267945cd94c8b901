using LogCluster.Admin.Moves.Planning;
using LogCluster.Admin.Outages;

namespace LogCluster.Admin.Operations;

/// <summary>Rehearses each rack outage before and after a reassignment, and warns of the partitions that it would newly stop.</summary>
public static class MoveRisks
{
    public static async Task<List<PlanWarning>> PlanWarningsAsync(AdminClient admin, ClusterLayout layout, IReadOnlyList<ReplicaMove> moves)
    {
        var changed = moves.Where(move => move.Adding.Any() || move.Removing.Any()).ToDictionary(move => move.Partition.Id);
        if (changed.Count == 0 || layout.Brokers.All(broker => broker.Rack.Length == 0))
            return [];
        var names = changed.Keys.Select(id => id.Topic).Distinct(StringComparer.Ordinal);
        var topics = (await admin.Cluster.DescribeAsync(names, withHidden: true)).Topics.Values;
        var state = await ReplicationState.WithSettingsAsync(
            admin,
            topics,
            [.. layout.Brokers.Select(one => one with { IsInService = true })],
            []
        );
        return
        [
            .. from pair in Rehearse(move => move.Partition.Replicas).Zip(Rehearse(move => move.Target))
            let stopped = pair.Second.Partitions.Select(one => one.Id).Except(pair.First.Partitions.Select(one => one.Id)).ToList()
            where stopped.Count > 0
            select new PlanWarning.OutageRisk($"{pair.Second.Scenario}", stopped),
        ];

        IEnumerable<OutageReport> Rehearse(Func<ReplicaMove, IReadOnlyList<int>> replicasOf)
        {
            var partitions =
                from partition in state.Partitions
                where changed.ContainsKey(partition.Id)
                let replicas = ReplicationState.IdsOf(replicasOf(changed[partition.Id]))
                select partition with
                {
                    Leader = replicas[0],
                    Replicas = replicas,
                    InSync = replicas,
                };
            return new Rehearsal(state with { Partitions = [.. partitions] }).TryEachRack();
        }
    }
}
