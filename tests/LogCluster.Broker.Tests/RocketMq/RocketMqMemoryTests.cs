using LogCluster.Broker.Tests.Support;
using LogCluster.RocketMq.Wire;
using static LogCluster.Simulation.RocketMq.RocketMqClient;

namespace LogCluster.Broker.Tests.RocketMq;

public sealed class RocketMqMemoryTests
{
    [Theory]
    [InlineData("RocketMQ requests", true)]
    [InlineData("RocketMQ deliveries", true)]
    [InlineData("RocketMQ decoding", true)]
    [InlineData("RocketMQ clients", false)]
    public void A_full_pool_delays_or_rejects_requests_and_is_empty_after_the_client_has_left(string name, bool waits)
    {
        using var broker = new TestBroker(Listener);
        var pool = broker.Node.Budgets!.All.Single(one => one.Name == name);
        broker.RunRocketMq(async client =>
        {
            await SendAndPullAsync().ExpectAsync();
            pool.Charge(pool.LimitBytes);
            var call = SendAndPullAsync();
            await broker.Delay(TimeSpan.FromSeconds(1));
            Assert.Equal(waits, !call.IsCompleted);
            pool.Release(pool.LimitBytes);
            await call.ExpectAsync(waits ? ResponseCode.Success : ResponseCode.Unavailable);
            await SendAndPullAsync().ExpectAsync();

            async Task<Command> SendAndPullAsync()
            {
                await client.SendAsync("t", new string('x', 100_000));
                return await client.PullAsync("g", "t", 0);
            }
        });
        broker.World.RunFor(TimeSpan.FromMinutes(1));
        Assert.Equal(0, pool.UsedBytes);
    }

    [Fact]
    public void A_compressed_record_waits_for_the_memory_of_its_decompressed_size()
    {
        using var broker = new TestBroker(Listener);
        var pool = broker.Node.Budgets!.All.Single(one => one.Name == "RocketMQ decoding");
        broker.Run(async kafka =>
        {
            using var client = await broker.OpenRocketMqAsync();
            await client.SendAsync("t", "m");
            await kafka.ProduceAsync("t", Batches.Compressed(10));
            await kafka.ProduceAsync("t", Batches.Compressed(6 << 20));
            var heldBytes = pool.LimitBytes - (5 << 20);
            pool.Charge(heldBytes);
            await client.PullAsync("g", "t", 0, "maxMsgNums=2").ExpectAsync();
            var pulls = new[] { client.PullAsync("g", "t", 0), client.PullAsync("g", "t", 2) };
            await broker.Delay(TimeSpan.FromSeconds(2));
            Assert.False(pulls[1].IsCompleted);
            pool.Release(heldBytes);
            Assert.Equal([1, 10, 6 << 20], (await Task.WhenAll(pulls)).SelectMany(MessagesOf).Select(message => message.Body.Length));
            Assert.Equal(0, pool.UsedBytes);
        });
    }

    [Fact]
    public void A_batch_is_cached_only_until_its_last_message_is_pulled()
    {
        using var broker = new TestBroker(Listener);
        var pool = broker.Node.Budgets!.All.Single(one => one.Name == "RocketMQ clients");
        broker.Run(async kafka =>
        {
            using var client = await broker.OpenRocketMqAsync();
            await kafka.CreateTopicAsync("t");
            await kafka.ProduceAsync("t", Batches.Of([.. Enumerable.Repeat(new string('x', 2_000), 100)]));
            for (var offset = 0; offset < 100; )
            {
                offset += MessagesOf(await client.PullAsync("g", "t", offset).ExpectAsync()).Count;
                Assert.Equal(offset < 100, pool.UsedBytes > 200_000);
            }
        });
    }
}
