namespace LogCluster.Interop.Mixed;

[Trait("Category", "Long")]
public sealed class MixedExchangeTests
{
    [KafkaToolsFact]
    public async Task Kafka_stores_and_serves_an_exchange_and_gives_its_pending_messages_back()
    {
        await using var cluster = await MixedCluster.StartAsync(NodeProgram.LogCluster, NodeProgram.LogCluster, NodeProgram.LogCluster);
        var node = cluster.Nodes[0];
        await StockClient.CreateAsync(cluster.Bootstrap, "x", "exchange.type=fanout", "exchange.bindings=target");
        await cluster.MoveAsync(("x", 0, [node.Id]));
        using var producer = StockClient.Producer(cluster.Bootstrap, idempotent: true);
        foreach (var program in new[] { NodeProgram.Kafka, NodeProgram.LogCluster })
        {
            await producer.ProduceAsync("x", new() { Value = $"before {program}" });
            await node.StopAsync();
            await node.StartAsync(program);
            Assert.Equal(["before Kafka"], StockClient.Values(cluster.Bootstrap, "x", 1));
        }

        await StockClient.CreateAsync(cluster.Bootstrap, "target");
        Assert.Equal(["before Kafka", "before LogCluster"], StockClient.Values(cluster.Bootstrap, "target", 2));
    }
}
