using LogCluster.Broker.Tests.Amqp;
using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Broker.Tests.Amqp10;

[Trait("Category", "Slow")]
public sealed class PoisonMessageTests
{
    /// <summary>The consumer processes its whole prefetch concurrently, and crashes before it has acknowledged any of it.</summary>
    [Theory]
    [InlineData("0", null, false)]
    [InlineData("7", null, false)]
    [InlineData("7", "n >= 0", false)]
    [InlineData("7", null, true)]
    public void Only_the_message_that_crashes_its_consumers_is_dead_lettered(string poison, string? selector, bool isTransacted) =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                await (await client.SenderAsync("jobs")).SendNumbersAsync(20);
                List<Amqp10Delivery> processed = [];
                for (var restarts = 0; restarts < 14 && processed.Count < 19; restarts++)
                {
                    using var worker = await broker.OpenAmqp10Async();
                    var transaction = await Amqp10Transaction.DeclareAsync(worker);
                    var link = await worker.AttachAsync(JmsSource("jobs", selector));
                    link.Grant(100);
                    while (await link.NextAsync(Amqp10Nodes.Moment) is { } next)
                    {
                        await broker.Delay(TimeSpan.FromMilliseconds(300));
                        if (link.Deliveries.Append(next).Any(one => one.Body == poison))
                        {
                            if (isTransacted)
                                transaction.Settle(link, next);
                            await link.FlowAsync(0, drains: false);
                            break;
                        }

                        link.Settle(next, Descriptor.Accepted);
                        processed.Add(next);
                    }
                }

                Assert.Equal([poison], await channel.DrainAsync("jobs.DLQ"));
                Assert.Equal(19, processed.Count(one => one is { IsRedelivered: true, FailureCount: 1 or 2 }));
            }
        );

    [Fact]
    public void A_consumer_that_acknowledges_batches_receives_all_suspects() =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                await (await client.SenderAsync("jobs")).SendNumbersAsync(20);
                for (var i = 0; i < 3; i++)
                {
                    using var worker = await broker.OpenAmqp10Async();
                    var link = await worker.ReceiverAsync("jobs");
                    Assert.True(await link.UntilAsync(() => link.Deliveries.Count == 20, TimeSpan.FromSeconds(5)));
                }
            }
        );

    [Theory]
    [InlineData("topic")]
    [InlineData("shared")]
    public void A_non_durable_subscription_retries_a_poison_message_with_a_backoff(string capability) =>
        Amqp10Nodes.Run(
            async (_, client, _) =>
            {
                var link = await client.AttachAsync(JmsSource("topic://prices", capabilities: capability));
                await (await client.SenderAsync("prices")).SendAsync("poison");
                Assert.Equal(10, await CountDeliveriesAsync(link, Descriptor.Modified, true));
                Assert.Equal("poison", (await link.NextAsync(TimeSpan.FromSeconds(10)))?.Body);
            }
        );

    [Theory]
    [InlineData("none", "4.2", 4)]
    [InlineData("none", "4.3", 30)]
    [InlineData("queue", "4.2", 30)]
    public void A_quorum_queue_counts_releases_as_RabbitMQ_does_except_from_JMS(string capability, string behavior, int count) =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                await channel.FillAsync(
                    await channel.DeclareAsync("jobs", new() { ["x-queue-type"] = "quorum", ["x-delivery-limit"] = 3 }),
                    "poison"
                );
                Assert.Equal(
                    count,
                    await CountDeliveriesAsync(await client.AttachAsync(JmsSource("jobs", capabilities: capability)), Descriptor.Released)
                );
            },
            ("amqp.quorum.queue.behavior", behavior)
        );

    private static async Task<int> CountDeliveriesAsync(Amqp10Link link, Descriptor outcome, params object?[] fields)
    {
        var count = 0;
        for (link.Grant(30); await link.NextAsync(Amqp10Nodes.Moment) is { } delivery; count++)
            link.Settle(delivery, outcome, fields);
        return count;
    }
}
