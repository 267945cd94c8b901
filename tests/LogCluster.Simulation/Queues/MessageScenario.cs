using LogCluster.Broker.Parts;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Clients;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Transactions;

namespace LogCluster.Simulation.Queues;

/// <summary>
/// The course of a scenario with queues or exchanges: an application works under faults, and checks its books after the repair. No fault
/// excuses a loss.
/// </summary>
internal static class MessageScenario
{
    private static readonly TimeSpan WorkMax = TimeSpan.FromMinutes(10);

    public static ClusterWorkload Create(
        SimulatedWorld world,
        NodeProbe probe,
        string[] topics,
        ClusterFault[] excluded,
        params (string Key, string Value)[] settings
    ) => Create(world, probe, Plan(world.Random, topics, excluded, settings));

    public static ClusterPlan Plan(Random random, string[] topics, ClusterFault[] excluded, params (string Key, string Value)[] settings)
    {
        var plan = TransactionPlan.Of(random, nodes: random.Next(2) == 0 || settings.Contains(ClusterNodes.WithGateway[0]) ? 3 : 1).Cluster;
        return plan with
        {
            Topics = [.. topics.Select(name => plan.Topics[0] with { Name = name, PartitionCount = random.Next(1, 3) })],
            Faults = [.. plan.Faults.Except(excluded)],
            FaultCount = plan.Faults.Except(excluded).Any() ? random.Next(2, 7) : 0,
            MoreSettings =
            [
                ("share.coordinator.state.topic.num.partitions", "2"),
                ("share.coordinator.state.topic.replication.factor", $"{plan.Roles.Count}"),
                .. settings,
            ],
        };
    }

    public static ClusterWorkload Create(SimulatedWorld world, NodeProbe probe, ClusterPlan plan)
    {
        var history = new ClusterHistory(world);
        var cluster = new SimulatedCluster(world, history, plan, new() { Probe = _ => probe });
        return new(cluster, new Workload(world, history, cluster.Addresses));
    }

    /// <param name="application">Works until the workload ends, then checks and completes.</param>
    public static void Run(ClusterWorkload workload, RetryingClient application)
    {
        var world = workload.World;
        var nemesis = new ClusterNemesis(world, workload.Cluster, workload.Cluster.Plan);
        world.RunUntil(nemesis.StartAll(), WorkMax, "the first start");
        var admin = new ClusterAdmin(workload, "admin");
        _ = admin.Start();
        while (!admin.HasCreated)
            world.RunFor(TimeSpan.FromMilliseconds(100));
        var running = application.Start();
        world.RunFor(TimeSpan.FromSeconds(4));
        world.RunUntil(nemesis.Start(), WorkMax, "the work");
        world.RunUntil(nemesis.Repair(), WorkMax, "the repair");
        workload.Common.IsEnding = true;
        world.RunUntil(running, WorkMax, "the rest of the messages");
    }
}
