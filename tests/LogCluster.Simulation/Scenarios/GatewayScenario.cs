using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Consumers;
using LogCluster.Simulation.Queues;
using LogCluster.Simulation.Transactions;

namespace LogCluster.Simulation.Scenarios;

/// <summary>Runs transactions, a consumer group or a queue on three nodes, with their own faults and checkers, through gateways.</summary>
public static class GatewayScenario
{
    public static SimulationResult Run(int seed, bool keepTrace = false) =>
        (seed % 4) switch
        {
            1 => ConsumerScenario.Run(seed, bug: null, keepTrace, hasGateways: true),
            2 => QueueScenario.Run(seed, bug: null, keepTrace, hasGateways: true),
            _ => TransactionScenario.Run(seed, PlanOf, ClusterBug.None, checksReloads: false, keepTrace),
        };

    private static TransactionPlan PlanOf(Random random)
    {
        var plan = TransactionPlan.Of(random, nodes: 3);
        return plan with { Cluster = plan.Cluster.WithGateways() };
    }
}
