using LogCluster.Chaos.Clients;
using LogCluster.Chaos.Faults;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Scenarios;

internal sealed class Partitions : Scenario
{
    public override string Summary =>
        "The network is cut between nodes, also in one direction, and between clients and nodes; "
        + "it flaps, delays and loses packets, and is slow.";

    public override bool NeedsNetwork => true;

    /// <summary>A follower leaves the in-sync set only after replica.lag.time.max.ms, which is 30 seconds.</summary>
    public override TimeSpan SilenceMax => TimeSpan.FromSeconds(45);

    public override IEnumerable<Fault> Plan(Cluster cluster, Random random)
    {
        Node Leader() => cluster.LeaderOf(Workload.Ordered, random.Next(3));
        yield return NetworkFaults.Isolate(cluster, Leader(), random.Seconds(10, 13));
        yield return NetworkFaults.Mute(cluster, Leader(), random.Seconds(4, 12));
        yield return NetworkFaults.HideFromClients(cluster, Leader(), random.Seconds(2, 5));
        yield return NetworkFaults.Flap(cluster, Leader(), times: 3);
        yield return NetworkFaults.Delay(cluster, Leader(), msMin: 50, msMax: 150, random.Seconds(4, 8));
        yield return NetworkFaults.Degrade(cluster, Leader(), random.Next(2, 10), random.Next(1_000, 4_000), random.Seconds(4, 8));
    }
}
