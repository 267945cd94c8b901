using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;

namespace LogCluster.Broker.Tests.Amqp10;

/// <summary>The TTL of a delayed message without an absolute expiry time counts from its send.</summary>
public sealed class DelayedTtlTests
{
    [Fact]
    public void A_delivery_delay_does_not_restart_the_ttl() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                await channel.DeclareAsync("expired");
                await channel.DeclareAsync("jobs", new() { ["x-dead-letter-exchange"] = "", ["x-dead-letter-routing-key"] = "expired" });
                var (sender, worker) = (await client.SenderAsync("/queues/jobs"), await client.ReceiverAsync("/queues/jobs"));
                foreach (var (body, ttlMs) in new[] { ("stale", 5_000u), ("fresh", 30_000u) })
                {
                    var header = Amqp10Client.Composite(Descriptor.Header, true, null, ttlMs);
                    await sender.SendAsync(body, header, broker.ClientTime.DeliveryDelayOf(seconds: 10));
                }

                var delivery = await worker.NextAsync();
                Assert.Equal(("fresh", true), (delivery.Body, delivery.Sections.IsDurable));
                Assert.InRange(delivery.Sections.TtlMs!.Value, 19_000, 20_100);
                await broker.Delay(Amqp10Nodes.Moment);
                Assert.Equal(["stale"], await channel.DrainAsync("expired"));
            }
        );
}
