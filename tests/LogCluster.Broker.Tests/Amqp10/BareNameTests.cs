namespace LogCluster.Broker.Tests.Amqp10;

/// <summary>Senders whose address may mean a queue or a topic.</summary>
public sealed class BareNameTests
{
    [Fact]
    public void A_sender_that_precedes_the_subscriber_reaches_it_and_so_do_later_senders() =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                var early = await client.SenderAsync("prices");
                await early.SendAsync("before");
                var subscriber = await client.ReceiverAsync("topic://prices");
                foreach (var sender in new[] { early, await client.SenderAsync("prices") })
                {
                    await sender.SendAsync("after");
                    Assert.Equal("after", (await subscriber.NextAsync(Amqp10Nodes.Moment))?.Body);
                }

                Assert.Equal(["before"], await channel.DrainAsync("prices"));
            }
        );

    [Fact]
    public void A_subscriber_does_not_divert_a_queue_whose_consumer_is_restarting() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                var sender = await client.SenderAsync("orders");
                using (var worker = await broker.OpenAmqp10Async())
                {
                    await worker.ReceiverAsync("orders");
                    await broker.Delay(Amqp10Nodes.Moment);
                }

                await broker.Delay(Amqp10Nodes.Moment);
                var subscriber = await client.ReceiverAsync("topic://orders");
                await sender.SendAsync("tea");
                Assert.Null(await subscriber.NextAsync(Amqp10Nodes.Moment));
                Assert.Equal(["tea"], await channel.DrainAsync("orders"));
            }
        );
}
