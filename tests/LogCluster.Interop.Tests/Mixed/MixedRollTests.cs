using LogCluster.Interop.Processes;
using LogCluster.Interop.Transactions;
using Xunit.Abstractions;

namespace LogCluster.Interop.Mixed;

/// <summary>Apache Kafka and LogCluster replace each other on the same nodes and data.</summary>
[Trait("Category", "Long")]
public sealed class MixedRollTests(ITestOutputHelper output)
{
    private static readonly TimeSpan UnderLoad = TimeSpan.FromSeconds(3);

    [KafkaToolsFact]
    public async Task A_cluster_of_Kafka_is_rolled_to_LogCluster_and_back_under_load()
    {
        await using var cluster = await MixedCluster.StartAsync(NodeProgram.Kafka, NodeProgram.Kafka, NodeProgram.Kafka);
        await using var application = new RunningApplication(cluster.Bootstrap);
        await using var producer = await StrictProducer.StartAsync(cluster.Bootstrap);
        await using var pipelines = await Pipelines.StartAsync(cluster.Bootstrap);
        foreach (var program in new[] { NodeProgram.LogCluster, NodeProgram.Kafka })
        {
            foreach (var node in cluster.Nodes)
            {
                await (program == NodeProgram.LogCluster ? application.WhileKafkaStopsAsync(node.StopAsync) : node.StopAsync());
                await node.StartAsync(program);
                await cluster.AllInSyncAsync(except: node);
            }

            await Task.Delay(UnderLoad);
        }

        await pipelines.CompleteAsync();
        await application.CompleteAsync();
        output.WriteLine($"{application.Sent} records; {application.Read - application.Sent} were doubled while a node of Kafka stopped");
        Assert.Equal(application.Read, cluster.EndOffset());
        await producer.CompleteAsync();
    }
}
