using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>
/// The controller soon takes a broken heartbeat connection for a dead broker (docs/internals/replication.md#failure-detection).
/// </summary>
public sealed class HeartbeatConnectionTests
{
    /// <summary>A broker opens a second connection when the controller does not respond in time.</summary>
    [Fact]
    public void A_broker_stays_active_when_one_of_its_two_connections_closes()
    {
        using var cluster = TestCluster.Combined(3);
        var controller = cluster.ActiveController();
        var broker = new NodeId((controller % 3) + 1);
        cluster.Run(async () =>
        {
            var heartbeat = new BrokerHeartbeatRequest
            {
                BrokerId = broker.Value,
                BrokerEpoch = cluster.Image.Brokers[broker].Epoch,
                CurrentMetadataOffset = cluster.Image.NextOffset - 1,
            };
            for (var i = 0; i < 5; i++)
            {
                using (var second = await cluster.ConnectAsync(controller, TestCluster.ControllerPort))
                    Assert.Equal(ErrorCode.None, (await second.CallAsync(heartbeat, version: 1)).ErrorCode);
                await cluster.Delay(TimeSpan.FromMilliseconds(700));
                Assert.False(cluster.Image.Brokers[broker].IsFenced);
            }
        });
    }
}
