using LogCluster.Interop.Groups;

namespace LogCluster.Interop.Mixed;

/// <summary>Coordinators of Apache Kafka and LogCluster load each other's records of a running streams group (KIP-1071).</summary>
public sealed class MixedStreamsTests
{
    [KafkaStreamsFact]
    [Trait("Category", "Long")]
    public async Task Members_keep_their_tasks_when_the_other_program_takes_over()
    {
        await using var cluster = await MixedCluster.StartAsync(NodeProgram.Kafka, NodeProgram.LogCluster, NodeProgram.LogCluster);

        await using var application = new WordCount(cluster.Bootstrap, "streams");
        await application.PrepareAsync();
        await cluster.CoordinateOnAsync(cluster.Nodes[1]);
        application.Start(1);
        await HandOverAsync(cluster.Nodes[0], WordCount.Alone);
        application.Start(2);
        await HandOverAsync(cluster.Nodes[2], WordCount.Shared);
        await application.CompleteAsync();

        async Task HandOverAsync(MixedNode node, string state)
        {
            await application.RunUntilAsync(state);
            var before = await application.DescribeMembersAsync();
            await cluster.CoordinateOnAsync(node);
            await application.RunUntilAsync(state);
            Assert.Equal(before, await application.DescribeMembersAsync());
        }
    }
}
