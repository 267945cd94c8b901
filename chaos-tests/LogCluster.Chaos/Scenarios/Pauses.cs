using LogCluster.Chaos.Clients;
using LogCluster.Chaos.Faults;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Scenarios;

internal sealed class Pauses : Scenario
{
    public override string Summary =>
        "Nodes stand still, shortly as in a garbage collection, or so long that others take over. "
        + "Then they go on as if nothing had happened.";

    public override IEnumerable<Fault> Plan(Cluster cluster, Random random)
    {
        for (var i = 0; i < 3; i++)
            yield return ProcessFaults.Pause(random.Any(cluster.Nodes), random.Seconds(0.2, 1));
        yield return ProcessFaults.Pause(cluster.LeaderOf(Workload.Ordered, random.Next(3)), random.Seconds(10, 14));
        yield return ProcessFaults.Pause(Quorum.ActiveController(cluster), random.Seconds(3, 6));
    }
}
