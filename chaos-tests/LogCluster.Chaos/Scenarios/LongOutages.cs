using LogCluster.Chaos.Clients;
using LogCluster.Chaos.Faults;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Scenarios;

internal sealed class LongOutages : Scenario
{
    private const string Offsets = "__consumer_offsets";

    public override string Summary =>
        "A node is down while compaction removes the markers of transactional offset commits. It then coordinates all groups.";

    public override string[] Settings => ["log.cleaner.delete.retention.ms=1000", "log.cleaner.min.cleanable.ratio=0.01"];

    public override IEnumerable<Fault> Plan(Cluster cluster, Random random)
    {
        var nodes = random.InAnyOrder(cluster.Nodes);
        int[] replicas = [.. nodes.Select(node => node.Id)];
        yield return Administration.Configure(cluster, Offsets, "segment.ms", 1_000);
        yield return ProcessFaults.Kill(nodes[0], random.Seconds(15, 20));
        foreach (var (topic, partition) in new[] { (Offsets, 0), (Offsets, 1), (Offsets, 2), (Workload.Compacted, 0) })
            yield return Administration.Move(cluster, topic, partition, replicas);
        yield return Administration.ElectPreferredLeaders(cluster);
        // The refetched logs now serve the next refetch.
        yield return ProcessFaults.Stop(nodes[1], random.Seconds(15, 20));
    }
}
