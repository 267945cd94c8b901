using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Transactions;

public sealed class DescribeProducersTests
{
    /// <summary><c>kafka-transactions find-hanging --broker-id</c> asks one broker for all partitions of which it has a replica.</summary>
    [Fact]
    public void Each_replica_describes_its_producers_and_other_brokers_refuse()
    {
        using var cluster = new TransactionCluster();
        cluster.Run(async () =>
        {
            using (var leader = await cluster.Nodes.ConnectAsync(cluster.Leader))
                Assert.Equal(ErrorCode.None, (await leader.ProduceAsync("t", Batches.Idempotent(7, 0, 0, "a"))).ErrorCode);
            Assert.Equal(7, Assert.Single((await DescribeAsync(cluster.Leader)).ActiveProducers).ProducerId);
            Assert.Equal(7, Assert.Single((await DescribeAsync(cluster.GroupNode)).ActiveProducers).ProducerId);
            Assert.Equal(ErrorCode.NotLeaderOrFollower, (await DescribeAsync(cluster.Coordinator)).ErrorCode);
        });

        async Task<DescribeProducersResponse.PartitionResponse> DescribeAsync(int node)
        {
            using var connection = await cluster.Nodes.ConnectAsync(node);
            var request = new DescribeProducersRequest { Topics = [new() { Name = "t", PartitionIndexes = [0] }] };
            return (await connection.CallAsync(request, version: 0)).Topics[0].Partitions[0];
        }
    }
}
