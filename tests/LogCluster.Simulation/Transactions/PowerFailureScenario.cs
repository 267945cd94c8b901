using LogCluster.Metadata.Controllers;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Transactions;

/// <summary>
/// Runs the transaction workload under cluster-wide power failures. Half of the seeds have the default settings. In the others, the nodes
/// have flush.policy=async, and only the data topic is durable. Every acknowledged transaction and offset commit must survive.
/// </summary>
public static class PowerFailureScenario
{
    private static readonly SortedDictionary<string, ClusterBug> All = new(StringComparer.Ordinal)
    {
        ["acknowledges-from-memory-by-default"] = new() { Settings = [("log.flush.policy", "async")] },
        ["offsets-not-flushed"] = DropFlushes(SystemTopic.Offsets),
        ["transaction-state-not-flushed"] = DropFlushes(SystemTopic.Transactions),
    };

    public static IEnumerable<string> Bugs => All.Keys;

    /// <summary>Runs one seed, with one of the <see cref="Bugs"/> or with none.</summary>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false) =>
        TransactionScenario.Run(seed, Plan, bug is null ? ClusterBug.None : All[bug], checksReloads: bug is null, keepTrace);

    private static ClusterBug DropFlushes(SystemTopic topic) =>
        new() { OnDisk = () => new DiskBug(disk => new UnflushedFiles(disk, path => path.Contains(topic.Name, StringComparison.Ordinal))) };

    private static TransactionPlan Plan(Random random)
    {
        var plan = TransactionPlan.Of(random, nodes: random.Next(2) == 0 ? 3 : 1);
        var cluster = random.Next(2) == 0 ? plan.Cluster : plan.Cluster.WithAsyncNodes();
        return plan with
        {
            Cluster = cluster with
            {
                Faults =
                [
                    ClusterFault.PowerLossOfAll,
                    ClusterFault.PowerLossOfAll,
                    ClusterFault.PowerLossOfAll,
                    ClusterFault.PowerLossOfOne,
                    ClusterFault.KillAll,
                    ClusterFault.CrashWhileWriting,
                ],
                FaultCount = random.Next(2, 5),
            },
        };
    }
}
