using LogCluster.Broker.Tests.Amqp;
using LogCluster.Protocol.Amqp;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Broker.Tests.Amqp10;

public sealed class OrphanedDeadLetterTests
{
    private const string DeadLetters = "amq.sub.shop.audit.DLQ";

    private static readonly TimeSpan SeveralChecks = TimeSpan.FromMinutes(3);

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_dead_letter_queue_is_deleted_once_it_is_empty_and_its_subscription_is_deleted(bool unsubscribesFirst) =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                var shop = await broker.OpenAmqp10Async(clientId: "shop");
                var link = await shop.AttachAsync(JmsSource("prices", isDurable: true, capabilities: "topic"), name: "audit");
                await (await client.SenderAsync("/exchanges/amq.topic/prices")).SendAsync("poison");
                link.Grant(1);
                link.Settle(await link.NextAsync(), Descriptor.Rejected);
                await broker.Delay(Amqp10Nodes.Moment);

                if (unsubscribesFirst)
                {
                    await link.DetachAsync();
                    await broker.Delay(SeveralChecks);
                    var unacknowledged = await channel.GetAsync(DeadLetters);
                    await broker.Delay(SeveralChecks);
                    Assert.Equal(0, await channel.CountAsync(DeadLetters));
                    channel.Ack(unacknowledged!);
                }
                else
                {
                    Assert.Equal(["poison"], await channel.DrainAsync(DeadLetters));
                    await broker.Delay(SeveralChecks);
                    Assert.Equal(0, await channel.CountAsync(DeadLetters));
                    await link.DetachAsync();
                }

                await broker.Delay(SeveralChecks);
                Assert.Equal(404, await channel.CountAsync(DeadLetters).RefusalAsync());
            }
        );
}
