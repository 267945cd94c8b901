using LogCluster.Metadata.Controllers;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Transactions;

/// <summary>
/// Runs the transaction workload with mixed flush policies under cluster-wide power failures. Only the data topic is durable; the brokers
/// and the internal topics keep the default policy. Every acknowledged transaction and offset commit must survive.
/// </summary>
public static class PowerFailureScenario
{
    /// <summary>The injected bugs, each with the internal topic whose flushes it drops.</summary>
    private static readonly SortedDictionary<string, SystemTopic> Unflushed = new(StringComparer.Ordinal)
    {
        ["offsets-not-flushed"] = SystemTopic.Offsets,
        ["transaction-state-not-flushed"] = SystemTopic.Transactions,
    };

    public static IEnumerable<string> Bugs => Unflushed.Keys;

    /// <summary>Runs one seed, with one of the <see cref="Bugs"/> or with none.</summary>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false) =>
        TransactionScenario.Run(
            seed,
            Plan,
            bug is null ? ClusterBug.None : DropFlushes(Unflushed[bug]),
            checksReloads: bug is null,
            keepTrace
        );

    private static ClusterBug DropFlushes(SystemTopic topic) =>
        new() { OnDisk = () => new DiskBug(disk => new UnflushedFiles(disk, path => path.Contains(topic.Name, StringComparison.Ordinal))) };

    private static TransactionPlan Plan(Random random)
    {
        var plan = TransactionPlan.Of(random, nodes: random.Next(2) == 0 ? 3 : 1);
        var topic = plan.Cluster.Topics[0];
        return plan with
        {
            Cluster = plan.Cluster with
            {
                FlushesAll = false,
                Topics = [random.Next(4) == 0 ? topic : topic with { FlushMessages = null, FlushesInGroups = true }],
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
