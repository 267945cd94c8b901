using LogCluster.Broker.Tests.Support;
using LogCluster.RocketMq.Wire;
using static LogCluster.Simulation.RocketMq.RocketMqClient;

namespace LogCluster.Broker.Tests.RocketMq;

public sealed class RocketMqMemoryTests
{
    [Theory]
    [InlineData("RocketMQ requests", true)]
    [InlineData("RocketMQ deliveries", true)]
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
}
