using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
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
}
