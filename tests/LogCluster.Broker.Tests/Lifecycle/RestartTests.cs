using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Lifecycle;

public sealed class RestartTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Topics_records_and_cluster_id_survive_a_stop_and_a_kill(bool killed)
    {
        using var broker = new TestBroker();
        var (id, clusterId) = (Uuid.Zero, "");
        broker.Run(async connection =>
        {
            id = await connection.CreateTopicAsync("t", 2, ("retention.ms", "123456789"));
            await connection.CreateTopicAsync("gone");
            await connection.DeleteTopicAsync("gone");
            await connection.ProduceAsync("t", Batches.Of("a", "b"));
            await connection.ProduceAsync("t", Batches.Of("c"), partition: 1);
            clusterId = (await connection.CallAsync(new DescribeClusterRequest(), version: 2)).ClusterId;
        });
        Restart(broker, killed);
        broker.Run(async connection =>
        {
            var metadata = await connection.CallAsync(new MetadataRequest { Topics = null }, version: 12);
            var topic = Assert.Single(metadata.Topics);
            Assert.Equal(("t", id, 2), (topic.Name, topic.TopicId, topic.Partitions.Count));
            Assert.Equal(clusterId, metadata.ClusterId);
            // An unclean stop may have lost a tail: consumers must notice a new epoch.
            Assert.All(topic.Partitions, partition => Assert.Equal(killed ? 1 : 0, partition.LeaderEpoch));
            Assert.Equal(["a", "b"], Batches.ValuesOf((await connection.CallAsync(Fetch(13, "t", id, 0), version: 13)).Only().Records));
            Assert.Equal(1, (await connection.ProduceAsync("t", Batches.Of("d"), partition: 1)).BaseOffset);
            var configs = await connection.CallAsync(
                new DescribeConfigsRequest
                {
                    Resources =
                    [
                        new()
                        {
                            ResourceType = 2,
                            ResourceName = "t",
                            ConfigurationKeys = ["retention.ms"],
                        },
                    ],
                },
                version: 4
            );
            Assert.Equal("123456789", configs.Results[0].Configs[0].Value);
        });
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void No_producer_id_is_allocated_twice(bool killed)
    {
        using var broker = new TestBroker();
        var given = new List<long>();
        for (var life = 0; life < 3; life++)
        {
            broker.Run(async connection =>
            {
                for (var i = 0; i < 1_001 / (life + 1); i++)
                    given.Add((await connection.CallAsync(new InitProducerIdRequest { TransactionalId = null }, version: 4)).ProducerId);
            });
            Restart(broker, killed);
        }

        Assert.Equal(given.Count, given.Distinct().Count());
        Assert.Equal(given.Order(), given);
    }

    [Fact]
    public void A_fetch_at_an_old_epoch_after_an_unclean_restart_is_fenced()
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t");
            await connection.ProduceAsync("t", Batches.Of("a"));
        });
        Restart(broker, killed: true);
        broker.Run(async connection =>
        {
            await connection.ProduceAsync("t", Batches.Of("b"));
            var request = Fetch(12, "t", Uuid.Zero, 0);
            request.Topics[0].Partitions[0].CurrentLeaderEpoch = 0;
            Assert.Equal(ErrorCode.FencedLeaderEpoch, (await connection.CallAsync(request, version: 12)).Only().ErrorCode);
            var earliest = await connection.CallAsync(Latest(-2), version: 7);
            var latest = await connection.CallAsync(Latest(-1), version: 7);
            Assert.Equal((0, 1), (earliest.Topics[0].Partitions[0].LeaderEpoch, latest.Topics[0].Partitions[0].LeaderEpoch));
        });
    }

    private static ListOffsetsRequest Latest(long timestamp) =>
        new() { ReplicaId = -1, Topics = [new() { Name = "t", Partitions = [new() { Timestamp = timestamp }] }] };

    [Fact]
    public void A_stop_sends_no_wrong_response()
    {
        using var broker = new TestBroker();
        byte[]? answer = [];
        var waiting = Task.CompletedTask;
        broker.Run(async connection => await connection.CreateTopicAsync("t"));
        broker.Run(async () =>
        {
            var consumer = await broker.ConnectAsync();
            var request = Fetch(12, "t", Uuid.Zero, 0);
            request.MaxWaitMs = 60_000;
            await consumer.SendAsync(request, version: 12);
            waiting = ReceiveAsync(consumer);
            await broker.Delay(TimeSpan.FromMilliseconds(100));
        });
        broker.Stop();
        broker.World.RunUntil(waiting, TimeSpan.FromSeconds(1), "The end of the connection");
        Assert.Null(answer);

        async Task ReceiveAsync(TestConnection consumer)
        {
            answer = await consumer.ReceiveRawAsync();
            consumer.Dispose();
        }
    }

    [Theory]
    [InlineData("2", "", "belongs to node 1, but node.id is 2")]
    [InlineData("1", "other", "but logcluster.cluster.id is other")]
    public void A_directory_of_another_node_or_cluster_is_rejected(string nodeId, string clusterId, string said)
    {
        using var broker = new TestBroker();
        var disk = broker.Machine.Disk;
        broker.Run(async connection => await connection.CreateTopicAsync("t"));
        broker.Stop();
        var config = LogCluster.Metadata.Configuration.NodeConfig.Of([
            ("node.id", nodeId),
            .. clusterId.Length > 0 ? [("logcluster.cluster.id", clusterId)] : Array.Empty<(string, string)>(),
        ]);
        var other = new BrokerNode(
            config,
            disk,
            broker.Machine.Network,
            broker.Machine.Time,
            broker.Machine.Random,
            Microsoft.Extensions.Logging.Abstractions.NullLoggerFactory.Instance
        );
        var failure = Assert.Throws<InvalidDataException>(() =>
            broker.World.RunUntil(broker.Machine.Run(() => other.StartAsync("/")), TimeSpan.FromMinutes(1), "The start")
        );
        Assert.Contains(said, failure.Message, StringComparison.Ordinal);
        // The refusal let go of the directory, and needs no recovery.
        broker.Start();
        Assert.Contains(
            "after a clean stop",
            broker.Log.FindLast(entry => entry.EventId == EventIds.ReplicasRecovered)!.Message,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void A_start_that_waits_for_a_majority_in_vain_needs_no_recovery_later()
    {
        using var cluster = TestCluster.Combined(3);
        cluster.Run(async () => await cluster.CreateReplicatedAsync("t"));
        for (var id = 1; id <= 3; id++)
            cluster.Stop(id);
        _ = cluster.Begin(1);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(20)));
        cluster.Kill(1);
        cluster.Log.Clear();
        var started = Task.WhenAll(cluster.Begin(1), cluster.Begin(2), cluster.Begin(3));
        cluster.World.RunUntil(started, TimeSpan.FromMinutes(1), "The start");
        var recovered = cluster.Log.FindAll(entry => entry.EventId == EventIds.ReplicasRecovered);
        Assert.Equal(3, recovered.Count);
        Assert.All(recovered, entry => Assert.Contains("after a clean stop", entry.Message, StringComparison.Ordinal));
    }

    private static void Restart(TestBroker broker, bool killed)
    {
        if (killed)
            broker.Kill();
        else
            broker.Stop();
        broker.Start();
    }
}
