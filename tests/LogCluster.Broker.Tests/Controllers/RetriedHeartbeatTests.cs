using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Broker.Tests.Controllers;

public sealed class RetriedHeartbeatTests
{
    private const int Broker = 4;

    /// <summary>Both heartbeats wait for the same commit. The test sends them in the name of a killed broker.</summary>
    [Fact]
    public void A_broker_that_retries_a_slow_heartbeat_on_a_new_connection_is_not_fenced()
    {
        using var cluster = new TestCluster(["controller", "controller", "controller", "broker"]);
        cluster.Kill(Broker);
        var active = cluster.ActiveController();
        cluster.Run(async () =>
        {
            // The responses complete in a random order.
            for (var attempt = 0; attempt < 8; attempt++)
            {
                await cluster.Delay(TimeSpan.FromSeconds(2));
                Assert.True(IsFenced());
                foreach (var follower in Enumerable.Range(1, 3).Where(id => id != active))
                    cluster.World.Links.Block(ClusterNodes.NameOf(follower), ClusterNodes.NameOf(active));
                using (var abandoned = await cluster.ConnectAsync(active, TestCluster.ControllerPort))
                    await SendHeartbeatAsync(abandoned);
                using var current = await cluster.ConnectAsync(active, TestCluster.ControllerPort);
                await SendHeartbeatAsync(current);

                cluster.World.Links.OpenAll();
                await cluster.Delay(TimeSpan.FromSeconds(2));

                Assert.False(IsFenced());
            }
        });

        bool IsFenced() => cluster.Image.Brokers[new NodeId(Broker)].IsFenced;

        async Task SendHeartbeatAsync(TestConnection connection)
        {
            var heartbeat = new BrokerHeartbeatRequest
            {
                BrokerId = Broker,
                BrokerEpoch = cluster.Image.Brokers[new NodeId(Broker)].Epoch,
                CurrentMetadataOffset = cluster.Image.NextOffset - 1,
            };
            var response = connection.CallAsync(heartbeat, version: 0);
            await cluster.Delay(TimeSpan.FromMilliseconds(200));
            Assert.False(response.IsCompleted);
        }
    }
}
