using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Transactions;

/// <summary>
/// Runs the transaction workload on a non-durable topic beside an unrelated durable topic, so that offsets are not flushed (decision 0015).
/// No node loses power. Failovers and partitions must therefore never make a group coordinator discard the offsets of a live transaction.
/// </summary>
public static class UnflushedOffsetsScenario
{
    private static readonly ClusterFault[] OfOneNode =
    [
        ClusterFault.KillOne,
        ClusterFault.CleanRestart,
        ClusterFault.PauseOne,
        ClusterFault.BadNetwork,
        ClusterFault.BrokenConnections,
        ClusterFault.ClockJump,
    ];

    private static readonly ClusterFault[] OfCluster =
    [
        .. OfOneNode,
        ClusterFault.KillAll,
        ClusterFault.RollingRestart,
        ClusterFault.CutFromController,
        ClusterFault.CutFromNodes,
        ClusterFault.OneDirectionCut,
    ];

    public static SimulationResult Run(int seed, bool keepTrace = false) =>
        TransactionScenario.Run(seed, Plan, ClusterBug.None, checksReloads: true, keepTrace);

    private static TransactionPlan Plan(Random random)
    {
        var nodes = random.Next(2) == 0 ? 3 : 1;
        var plan = TransactionPlan.Of(random, nodes);
        var topic = plan.Cluster.Topics[0];
        return plan with
        {
            Cluster = plan.Cluster with
            {
                FlushesAll = false,
                Topics = [topic with { FlushMessages = null }, topic with { Name = "unrelated" }],
                Faults = nodes == 1 ? OfOneNode : OfCluster,
            },
            LastFault = ClusterFault.KillAll,
        };
    }
}
