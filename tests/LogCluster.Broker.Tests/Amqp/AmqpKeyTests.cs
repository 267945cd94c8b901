using LogCluster.Amqp.Wire;
using LogCluster.Broker.Tests.Support;
using LogCluster.Simulation.Amqp;

namespace LogCluster.Broker.Tests.Amqp;

public sealed class AmqpKeyTests
{
    [Fact]
    public void The_node_names_the_product_and_version_of_its_configuration()
    {
        using var broker = AmqpNodes.One(("amqp.server.product", "Other"), ("amqp.server.version", "1.2.3"));
        broker.Run(async () =>
        {
            using var client = new AmqpClient(await broker.OpenChannelAsync(AmqpClient.Port), broker.ClientTime);
            client.Send([.. AmqpFraming.ProtocolHeader]);
            Assert.Contains("product=S:Other,version=S:1.2.3", (await client.Control.ReplyAsync())["properties"]);
        });
    }

    [Fact]
    public void No_queue_reads_a_topic_that_has_the_id_of_another_queue()
    {
        using var node = new MessageBroker(AmqpNodes.Listener);
        node.Create("free");
        node.Broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("first", new() { ["x-topic"] = "free" });
            await channel.DeclareAsync("owned");
            Assert.Equal(406, await channel.DeclareAsync("second", new() { ["x-topic"] = "owned-queue" }).RefusalAsync());
        });
    }
}
