using LogCluster.Broker.Tests.Backups;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Standbys;

/// <summary>DeleteRecords on a source waits briefly for its standby.</summary>
public sealed class DeletedRecordsTests
{
    [Theory]
    [InlineData(TestCluster.BrokerPort)]
    [InlineData(ClusterNodes.GatewayPort)]
    public void A_standby_stays_ready_while_each_record_is_deleted_at_once(int port) =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await west.FollowAsync(east, new() { Source = StandbyOperations.AddressOf(east, port) });
                for (var number = 0; number < 50; number++)
                {
                    await east.FillAsync(number, number + 1);
                    Assert.InRange(await TimePurgeAsync(east), 0, 1);
                    Assert.True((await west.DescribeStandbyAsync()).IsReady);
                }

                Assert.DoesNotContain(west.Log, line => line.EventId == EventIds.StandbyLogRestarted);
                Assert.InRange(west.LogOf(1).LogStartOffset, 1, 50);
            },
            count: 1,
            ClusterNodes.WithGateway
        );

    [Theory]
    [InlineData(30_000, 10)]
    [InlineData(4_000, 2)]
    public void A_stopped_standby_delays_only_one_deletion(int timeoutMs, int delaySeconds) =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await west.FollowAsync(east);
                west.Kill(1);
                await east.Delay(TimeSpan.FromSeconds(1));
                await east.FillAsync(0, 1);
                Assert.InRange(await TimePurgeAsync(east, timeoutMs), delaySeconds, delaySeconds + 1);
                await east.FillAsync(1, 2);
                Assert.InRange(await TimePurgeAsync(east), 0, 0.1);
            }
        );

    [Fact]
    public void A_consumer_without_ALTER_on_the_cluster_cannot_delay_a_deletion() =>
        ClusterPair.Run(
            async (east, _) =>
            {
                await east.CreatePlainAsync();
                await east.FillAsync(0, 1);
                using var kafka = await east.ConnectAsync(1);
                await kafka.AddAclsAsync(AclRequests.Allow(AclOperation.Alter, Resource.Cluster, "other"));
                var fetch = Requests.Fetch(12, Name, Uuid.Zero, 0);
                fetch.IsStandby = true;
                Assert.Equal(ErrorCode.None, (await kafka.CallAsync(fetch, version: 12)).Only().ErrorCode);
                Assert.InRange(await TimePurgeAsync(east), 0, 0.1);
            },
            count: 1,
            AclRequests.Open
        );

    /// <summary>Deletes all records of the topic, and returns the duration in seconds.</summary>
    private static async Task<double> TimePurgeAsync(TestCluster cluster, int timeoutMs = 30_000)
    {
        using var kafka = await cluster.ConnectAsync(1);
        var (start, endOffset) = (cluster.World.Now, cluster.LogOf(1).LogEndOffset);
        var request = new DeleteRecordsRequest
        {
            Topics = [new() { Name = Name, Partitions = [new() { Offset = endOffset }] }],
            TimeoutMs = timeoutMs,
        };
        var result = (await kafka.CallAsync(request, version: 2)).Topics[0].Partitions[0];
        Assert.Equal((ErrorCode.None, endOffset), (result.ErrorCode, result.LowWatermark));
        return (cluster.World.Now - start).TotalSeconds;
    }
}
