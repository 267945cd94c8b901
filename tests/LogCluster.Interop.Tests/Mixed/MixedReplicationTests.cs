namespace LogCluster.Interop.Mixed;

/// <summary>Nodes of Apache Kafka and LogCluster replicate each other's partitions.</summary>
[Trait("Category", "Long")]
public sealed class MixedReplicationTests
{
    [KafkaToolsFact]
    public async Task Replicas_are_equal_under_every_leader()
    {
        await using var cluster = await MixedCluster.StartAsync(NodeProgram.Kafka, NodeProgram.Kafka, NodeProgram.LogCluster);
        await using var application = new RunningApplication(cluster.Bootstrap) { MixedNodes = cluster.Nodes };
        foreach (var leader in cluster.Nodes.Reverse().Concat([cluster.Nodes[2]]))
        {
            await cluster.LeadAllFromAsync(leader);
            await application.WaitForProgressAsync();
        }

        await application.CompleteAsync();
        Assert.Equal(application.Read, cluster.EndOffset());
        // The duplicate check rarely needs this lookup, so exercise it on real logs here.
        Assert.Equal(0, MixedCluster.ProducerEpochAt(cluster.Nodes, partition: 0, offset: 0));
        foreach (var node in cluster.Nodes)
            await node.StopAsync();
        for (var partition = 0; partition < MixedCluster.Partitions; partition++)
        {
            var log = MixedCluster.LogOf(cluster.Nodes[0], partition);
            Assert.NotEmpty(log);
            Assert.Equal(log, MixedCluster.LogOf(cluster.Nodes[1], partition));
            Assert.Equal(log, MixedCluster.LogOf(cluster.Nodes[2], partition));
        }
    }
}
