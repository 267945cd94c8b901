using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Producing;

/// <summary>Brokers prefetch producer ids.</summary>
public sealed class ProducerIdTests
{
    [Theory]
    [InlineData(0)]
    [InlineData(999)]
    public void New_producers_start_during_a_controller_outage(int earlierCount)
    {
        using var cluster = new TestCluster(["controller", "broker"]);
        cluster.Run(2, async connection =>
        {
            var ids = new HashSet<long>();
            await InitAsync(earlierCount);
            cluster.Kill(1);
            await InitAsync(500);

            async Task InitAsync(int count)
            {
                for (var i = 0; i < count; i++)
                {
                    var response = await connection.CallAsync(new InitProducerIdRequest { TransactionalId = null }, 1);
                    Assert.Equal(ErrorCode.None, response.ErrorCode);
                    Assert.True(ids.Add(response.ProducerId));
                }
            }
        });
    }

    [Fact]
    public void A_broker_that_missed_a_restore_discards_its_prefetched_ids()
    {
        const long FirstUnusedId = 1_000_000 + MetadataImageRecords.ProducerIdLeap;
        using var cluster = TestCluster.Combined(3);
        cluster.World.RunFor(TimeSpan.FromSeconds(2));
        var pool = cluster.Node(1).Replicas!.Transactions.ProducerIds;
        _ = cluster.Machine(1).Run(() => pool.TrySkipToAsync(FirstUnusedId));
        cluster.World.RunFor(TimeSpan.FromSeconds(2));

        cluster.Run(2, async connection =>
        {
            var response = await connection.CallAsync(new InitProducerIdRequest { TransactionalId = null }, 1);
            Assert.InRange(response.ProducerId, FirstUnusedId, long.MaxValue);
        });
    }
}
