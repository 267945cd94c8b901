using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Shipping;

/// <summary>A node stays down for longer than <c>producer.id.expiration.ms</c>.</summary>
public sealed class LongStopTests
{
    [Fact]
    public void A_clean_stop_completes_the_shipment_in_flight()
    {
        using var cluster = new TestCluster(["broker,controller", "broker"], ("producer.id.expiration.ms", "2000"));
        cluster.Run(2, async connection =>
        {
            await CreateAsync(connection, Support.Requests.CreateTopic("t", 1), broker: 1);
            await CreateAsync(
                connection,
                Support.Requests.CreateTopic("x", 1, ("exchange.type", "fanout"), ("exchange.bindings", "t")),
                broker: 2
            );
            await connection.ProduceAsync("x", Batches.Of("first"));
            await cluster.Delay(TimeSpan.FromSeconds(1));
            await connection.ProduceAsync("x", Batches.Of([.. Enumerable.Repeat("x", 60_000)]));
        });
        cluster.Stop(2);
        Assert.InRange(CountArrived(), 2, 60_000);
        cluster.World.RunFor(TimeSpan.FromMinutes(11));
        cluster.Start(2);
        cluster.World.RunFor(TimeSpan.FromSeconds(5));
        Assert.Equal(60_001, CountArrived());

        long CountArrived()
        {
            var count = 0L;
            cluster.Run(1, async connection =>
                count = (await connection.CallAsync(Support.Requests.Fetch(12, "t", default, 0), version: 12)).Only().HighWatermark
            );
            return count;
        }
    }

    [Fact]
    public void A_producer_can_still_retry_after_the_start()
    {
        using var node = new MessageBroker(("log.initial.task.delay.ms", "0"));
        node.Create("t");
        Assert.Equal(0, Send());
        node.Restart(isClean: true, whileDown: () => node.Broker.Machine.ClockSkew = TimeSpan.FromDays(2));
        node.Broker.SkipTime(TimeSpan.Zero);
        node.Wait(60);
        Assert.Equal(0, Send());
        node.Disconnect();
        node.Wait(3_600);
        Assert.Equal(1, Send());

        long Send() => node.Use(connection => connection.ProduceAsync("t", Batches.Idempotent(7, 0, 0, "x"))).BaseOffset;
    }

    private static async Task CreateAsync(TestConnection connection, CreateTopicsRequest request, int broker)
    {
        request.Topics[0].NumPartitions = request.Topics[0].ReplicationFactor = -1;
        request.Topics[0].Assignments.Add(new() { BrokerIds = [broker] });
        Assert.Equal(ErrorCode.None, (await connection.CallAsync(request, version: 7)).Topics[0].ErrorCode);
    }
}
