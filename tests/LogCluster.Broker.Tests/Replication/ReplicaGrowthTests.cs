using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>Topics with the default replication factor in a cluster whose brokers start one after the other.</summary>
public sealed class ReplicaGrowthTests
{
    private const string Topic = "t";

    private static readonly string[] Roles = [ClusterNodes.BothRoles, ClusterNodes.BrokerRole, ClusterNodes.BrokerRole];

    [Theory]
    [InlineData("50000", true)]
    [InlineData("50000000", false)]
    public void A_topic_grows_at_the_throttled_throughput_and_stays_writable(string bytesPerSecond, bool isSlow)
    {
        using var cluster = TestCluster.Unstarted(
            Roles,
            ("logcluster.replication.growth.bytes.per.second", bytesPerSecond),
            ("replica.fetch.max.bytes", "100000"),
            ("min.insync.replicas", "2")
        );
        cluster.Start(1);
        cluster.Run(1, async connection =>
        {
            await CreateAsync(connection);
            for (var i = 0; i < 20; i++)
                await ProduceAsync(cluster, connection, valueBytes: 90_000);
        });
        cluster.Start(2);
        cluster.Start(3);
        cluster.Run(1, async connection =>
        {
            await cluster.Delay(TimeSpan.FromSeconds(8));
            Assert.Equal(isSlow, PartitionOf(cluster).IsGrowing);
            await ProduceAsync(cluster, connection, valueBytes: 1);
        });
        cluster.World.RunFor(TimeSpan.FromMinutes(2));
        Assert.Equal(3, PartitionOf(cluster).InSyncReplicas.Length);
    }

    [Fact]
    public void The_first_topic_waits_for_the_brokers_of_a_new_cluster()
    {
        using var cluster = TestCluster.Unstarted(3);
        cluster.World.RunUntil(Task.WhenAll(cluster.Begin(1), cluster.Begin(2)), TimeSpan.FromMinutes(1), "The start");
        Task<short>? creation = null;
        cluster.Run(async () =>
        {
            creation = CreateAsync(await cluster.ConnectAsync(1));
            await cluster.Delay(TimeSpan.FromMilliseconds(200));
        });
        cluster.Start(3);
        cluster.Run(async () => Assert.Equal(3, await creation!));
    }

    [Fact]
    public void Internal_topics_of_a_small_cluster_work_at_once_and_grow()
    {
        using var cluster = TestCluster.Unstarted(Roles);
        cluster.Start(1);
        cluster.Start(2);
        cluster.Run(2, connection => connection.FindCoordinatorAsync("g"));
        Assert.All(cluster.Image.Topics["__consumer_offsets"].Partitions.Values, one => Assert.Equal(2, one.InSyncReplicas.Length));
        cluster.Start(3);
        cluster.World.RunFor(TimeSpan.FromMinutes(1));
        Assert.All(cluster.Image.Topics["__consumer_offsets"].Partitions.Values, one => Assert.Equal(3, one.InSyncReplicas.Length));
    }

    private static PartitionImage PartitionOf(TestCluster cluster) => cluster.Image.Topics[Topic].Partitions[0];

    private static async Task<short> CreateAsync(TestConnection connection)
    {
        var request = Requests.CreateTopic(Topic);
        request.Topics[0].ReplicationFactor = -1;
        return (await connection.CallAsync(request, Requests.CreateTopicsVersion)).Topics[0].ReplicationFactor;
    }

    private static async Task ProduceAsync(TestCluster cluster, TestConnection connection, int valueBytes)
    {
        var batch = Batches.Keyed(cluster.ClientTime.GetUtcNow().ToUnixTimeMilliseconds(), "k", new string('x', valueBytes));
        Assert.Equal(ErrorCode.None, (await connection.ProduceAsync(Topic, batch)).ErrorCode);
    }
}
