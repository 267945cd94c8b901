using Confluent.Kafka.Admin;
using LogCluster.Interop.Drivers;

namespace LogCluster.Interop.Nodes;

/// <summary>Three real processes in one quorum. A stock client must not notice what happens to them.</summary>
public sealed class ClusterTests
{
    private const string Topic = "kept";

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Acknowledged_records_survive_the_end_of_each_node_in_turn(bool isKilled)
    {
        await using var cluster = await BrokerCluster.StartAsync();
        using var load = await RecordLoad.StartAsync(cluster.Bootstrap, Topic);
        foreach (var node in cluster.Nodes)
        {
            await load.WaitForProgressAsync();
            if (isKilled)
                await node.KillAsync();
            else
                Assert.Equal(0, (await node.TerminateAsync()).ExitCode);
            await RealTime.PassAsync(1_000);
            await node.StartAgainAsync();
            await load.InSyncAsync();
        }

        await load.VerifyAsync();
    }

    /// <summary>Follows docs/getting-started/install.md: each node has a configuration, and none is formatted.</summary>
    [Fact]
    public async Task New_nodes_create_a_cluster_by_themselves()
    {
        int[] ports = [Ports.Free(), Ports.Free(), Ports.Free()];
        var controllers = string.Join(',', ports.Select(port => $"127.0.0.1:{port}"));
        var nodes = ports
            .Select(
                (port, index) =>
                    BrokerProcess.Create(
                        $"node.id={index + 1}",
                        $"listeners=PLAINTEXT://127.0.0.1:{Ports.Free()},CONTROLLER://127.0.0.1:{port}",
                        "controller.listener.names=CONTROLLER",
                        $"controller.quorum.bootstrap.servers={controllers}",
                        "controller.quorum.auto.join.enable=true",
                        "default.replication.factor=3"
                    )
            )
            .ToList();
        try
        {
            await Task.WhenAll(nodes.Select(node => node.StartAgainAsync()));
            using var producer = StockClient.Producer(nodes[2].Bootstrap);
            await producer.ProduceAsync(Topic, new() { Value = "hello" });
            Assert.Equal(["hello"], StockClient.Values(nodes[0].Bootstrap, Topic, 1));
        }
        finally
        {
            foreach (var node in nodes)
                await node.DisposeAsync();
        }
    }

    [Fact]
    public async Task Any_node_accepts_admin_requests()
    {
        await using var cluster = await BrokerCluster.StartAsync();
        foreach (var node in cluster.Nodes)
        {
            using var admin = StockClient.Admin(node.Bootstrap);
            await admin.CreateTopicsAsync([
                new TopicSpecification
                {
                    Name = $"by-{node.Port}",
                    NumPartitions = 3,
                    ReplicationFactor = 3,
                },
            ]);
            var topic = admin.GetMetadata($"by-{node.Port}", Wait.DefaultTimeout).Topics.Single();
            Assert.All(topic.Partitions, partition => Assert.Equal([1, 2, 3], partition.Replicas.Order()));
        }
    }

    [KafkaToolsFact]
    public async Task Kafkas_tools_describe_the_quorum_through_brokers_and_controllers()
    {
        await using var cluster = await BrokerCluster.StartAsync();
        string[][] entrances =
        [
            ["--bootstrap-server", cluster.Nodes[1].Bootstrap],
            ["--bootstrap-controller", cluster.Controllers],
        ];
        foreach (var entrance in entrances)
        {
            var replicas = await KafkaTools.Run("metadata-quorum", [.. entrance, "describe", "--replication"]).OutputAsync();
            Assert.Matches(@"(?m)^\d\s.*\bLeader\b", replicas);
            Assert.Equal(2, replicas.Split('\n').Count(line => line.Contains("Follower", StringComparison.Ordinal)));
            var features = await KafkaTools.Run("features", [.. entrance, "describe"]).OutputAsync();
            Assert.Matches(@"kraft\.version\s.*FinalizedVersionLevel: 1\b", features);
            Assert.Matches(@"eligible\.leader\.replicas\.version\s.*FinalizedVersionLevel: 1\b", features);
            Assert.Matches(@"metadata\.version\s.*FinalizedVersionLevel: 4\.4-IV2\b", features);
        }
    }
}
