using LogCluster.Broker.Tests.Amqp;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Broker.Tests.Amqp10;

/// <summary>The automatic deletion of queues that have messages with a delivery delay.</summary>
[Trait("Category", "Slow")]
public sealed class DelayExpiryTests
{
    private static Table Expiring => new() { ["x-expires"] = 20_000 };

    [Fact]
    public void A_queue_expires_only_a_full_period_after_its_last_delayed_message() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                foreach (var name in new[] { "jobs", "unread", "other" })
                    await channel.DeclareAsync(name, Expiring);
                foreach (var name in new[] { "jobs", "unread" })
                {
                    var sender = await client.SenderAsync($"/queues/{name}");
                    await sender.SendNumbersAsync(2_500, broker.ClientTime.DeliveryDelayOf(seconds: 30));
                    await sender.SendAsync("last", broker.ClientTime.DeliveryDelayOf(seconds: 100));
                }

                await broker.Delay(TimeSpan.FromSeconds(115));
                Assert.Equal(2_501, await channel.CountAsync("jobs"));
                Assert.Equal(404, await channel.CountAsync("other").RefusalAsync());
                await broker.Delay(TimeSpan.FromSeconds(15));
                Assert.Equal(404, await (await broker.OpenAmqpAsync()).CountAsync("unread").RefusalAsync());
            }
        );

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void A_delayed_message_prevents_the_expiry_across_a_failover(int victim)
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, async channel =>
        {
            var sender = await (await cluster.OpenAmqp10Async(1)).SenderAsync(await channel.DeclareAsync("jobs", Expiring));
            await sender.SendAsync("later", cluster.ClientTime.DeliveryDelayOf(seconds: 100));
            await cluster.Delay(TimeSpan.FromSeconds(15));
        });
        cluster.Kill(victim);
        cluster.RunAmqp((victim % 3) + 1, async channel =>
        {
            await cluster.Delay(TimeSpan.FromSeconds(95));
            Assert.Equal(["later"], await channel.DrainAsync("jobs"));
        });
    }

    [Theory]
    [InlineData("amq.delay-due")]
    [InlineData("jobs-queue")]
    public void A_due_message_that_is_blocked_prevents_the_expiry(string blockedTopic)
    {
        using var broker = AmqpNodes.One();
        broker.Run(async connection =>
        {
            var channel = await broker.OpenAmqpAsync();
            var sender = await (await broker.OpenAmqp10Async()).SenderAsync(await channel.DeclareAsync("jobs", Expiring));
            await sender.SendAsync("later", broker.ClientTime.DeliveryDelayOf(seconds: 5));
            await connection.BlockAsync(blockedTopic);

            await broker.Delay(TimeSpan.FromSeconds(90));

            Assert.Equal(0, await channel.CountAsync("jobs"));
            await connection.BlockAsync(blockedTopic, isBlocked: false);
            await broker.Delay(TimeSpan.FromSeconds(15));
            Assert.Equal(["later"], await channel.DrainAsync("jobs"));
        });
    }

    [Fact]
    public void A_non_durable_subscription_ends_with_its_last_consumer_despite_delayed_messages() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                var link = await client.AttachAsync(JmsSource("prices", capabilities: ["topic", "shared", "global"]), name: "s");
                var sender = await client.SenderAsync("/exchanges/amq.topic/prices");
                await sender.SendAsync("later", broker.ClientTime.DeliveryDelayOf(seconds: 100));
                Assert.Equal(0, await channel.CountAsync("amq.shared..s"));

                await link.DetachAsync();

                Assert.Equal(404, await channel.CountAsync("amq.shared..s").RefusalAsync());
            }
        );
}
