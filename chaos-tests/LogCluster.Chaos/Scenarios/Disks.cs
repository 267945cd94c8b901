using LogCluster.Chaos.Clients;
using LogCluster.Chaos.Faults;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Scenarios;

internal sealed class Disks : Scenario
{
    public override string Summary =>
        "The disk of a node is full, stalls, becomes read-only, fails or returns EINTR, while others are sound.";

    public override DiskKind Storage => DiskKind.Small;

    public override IEnumerable<Fault> Plan(Cluster cluster, Random random)
    {
        Node Leader() => cluster.LeaderOf(Workload.Ordered, random.Next(3));
        yield return DiskFaults.Fill(cluster, Leader(), random.Seconds(3, 8));
        yield return DiskFaults.Stall(Leader(), random.Seconds(3, 6));
        yield return DiskFaults.Fail(Leader(), PreloadedFaults.ReadOnlyFileSystem, random.Seconds(1, 5));
        yield return DiskFaults.Fail(random.Any(cluster.Nodes), PreloadedFaults.InputOutputError, random.Seconds(1, 5));
        yield return DiskFaults.Interrupt(Leader(), random.Seconds(2, 4));
    }
}
