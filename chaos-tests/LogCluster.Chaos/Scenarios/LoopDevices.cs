using Confluent.Kafka.Admin;
using LogCluster.Chaos.Faults;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Scenarios;

/// <summary>Cluster-wide power failures on real file systems, with mixed flush policies.</summary>
internal sealed class LoopDevices : Scenario
{
    public override string Summary =>
        "All nodes lose power on ext4 and XFS. The client topics have flush.policy=group, and the internal topics have the default.";

    public override DiskKind Storage => DiskKind.Loop;

    public override async Task PrepareAsync(Cluster cluster)
    {
        using var admin = StockClient.Admin(cluster.Bootstrap);
        List<ConfigEntry> durable =
        [
            new()
            {
                Name = "flush.policy",
                Value = "group",
                IncrementalOperation = AlterConfigOpType.Set,
            },
        ];
        await admin.IncrementalAlterConfigsAsync(
            admin
                .GetMetadata(Wait.DefaultTimeout)
                .Topics.Where(topic => !topic.Topic.StartsWith('_'))
                .ToDictionary(topic => new ConfigResource { Type = ResourceType.Topic, Name = topic.Topic }, _ => durable)
        );
    }

    /// <summary>Gives the clients time to resume, so that each power failure interrupts transactions.</summary>
    public override TimeSpan Calm(Random random) => random.Seconds(15, 20);

    public override IEnumerable<Fault> Plan(Cluster cluster, Random random) =>
        Enumerable.Range(0, 4).Select(_ => ProcessFaults.PowerLossOfLoopDisks(cluster, random));
}
