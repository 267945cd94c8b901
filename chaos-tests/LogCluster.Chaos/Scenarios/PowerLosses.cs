using LogCluster.Chaos.Clients;
using LogCluster.Chaos.Faults;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Scenarios;

internal class PowerLosses : Scenario
{
    public override string Summary => "Nodes lose power, alone or all at once, and with it everything that they did not flush.";

    public override IEnumerable<Fault> Plan(Cluster cluster, Random random)
    {
        yield return ProcessFaults.PowerLoss(cluster.LeaderOf(Workload.Ordered, random.Next(3)), random.Seconds(1, 3));
        for (var i = 0; i < 3; i++)
            yield return ProcessFaults.PowerLossOfAll(cluster, random);
    }
}

internal sealed class UnjournaledPowerLosses : PowerLosses
{
    public override string Summary => base.Summary + " They flush each append, as Kafka can, instead of using the journal.";

    public override string[] Settings => ["log.flush.policy=async", "log.flush.interval.messages=1"];
}
