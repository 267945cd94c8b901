using LogCluster.Broker.Tests.Gateways;
using LogCluster.Broker.Tests.SettingEffects;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Node.Records;

namespace LogCluster.Broker.Tests.Producing;

/// <summary>A pipelined batch must not overtake the rejected first batch of an idempotent producer (KAFKA-15591).</summary>
public sealed class OvertakingTests
{
    [Theory]
    [InlineData(0, 1)]
    [InlineData(int.MaxValue, 0)]
    public void The_topic_is_created_between_two_batches(int first, int second)
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            Assert.Equal(ErrorCode.UnknownTopicOrPartition, await SendAsync(connection, first));
            await connection.CreateTopicAsync("t");
            Assert.Equal(ErrorCode.NotEnoughReplicas, await SendAsync(connection, second));
            Assert.Equal(ErrorCode.None, await SendAsync(connection, first));
            Assert.Equal(ErrorCode.None, await SendAsync(connection, second));

            await connection.DeleteTopicAsync("t");
            await connection.CreateTopicAsync("t");
            Assert.Equal(ErrorCode.None, await SendAsync(connection, second + 1));
        });
    }

    [Fact]
    public void The_ISR_of_a_partition_with_records_recovers_between_two_batches()
    {
        using var trial = new Trial([1, 2], [("min.insync.replicas", "2")]);
        trial.Cluster.Run(() => trial.PutAsync());
        trial.Cluster.Stop(2);
        trial.Cluster.Run(1, async connection => Assert.Equal(ErrorCode.NotEnoughReplicas, await SendAsync(connection, 0)));
        trial.Cluster.Start(2);
        trial.Cluster.Run(1, async connection =>
        {
            await trial.Cluster.UntilInSyncAsync(1, "t", 2);
            Assert.Equal(ErrorCode.NotEnoughReplicas, await SendAsync(connection, 1));
            Assert.Equal(ErrorCode.None, await SendAsync(connection, 0));
            Assert.Equal(ErrorCode.None, await SendAsync(connection, 1));
        });
    }

    /// <summary>After a sequence error, librdkafka would resend batch 0 with a new epoch, unless it was acknowledged.</summary>
    [Fact]
    public void A_full_disk_causes_no_sequence_error()
    {
        using var trial = new Trial([1], []);
        var faults = trial.Machine.Disk.Faults;
        trial.Cluster.Run(1, async connection =>
        {
            Assert.Equal(ErrorCode.None, await SendAsync(connection, 0));
            faults.Full = path => path.StartsWith(Trial.LogPath, StringComparison.Ordinal);
            Assert.Equal(ErrorCode.KafkaStorageError, await SendAsync(connection, 1));
            faults.Full = null;
            Assert.Equal(ErrorCode.NotEnoughReplicas, await SendAsync(connection, 2));
            Assert.Equal(ErrorCode.None, await SendAsync(connection, 0));
            Assert.Equal(ErrorCode.NotEnoughReplicas, await SendAsync(connection, 3));
            for (var sequence = 1; sequence <= 3; sequence++)
                Assert.Equal(ErrorCode.None, await SendAsync(connection, sequence));

            Assert.Equal(ErrorCode.OutOfOrderSequenceNumber, await SendAsync(connection, 5));
        });
    }

    /// <param name="first">Above 0, the producer's state has expired, or its topic was created again.</param>
    [Theory]
    [InlineData(0)]
    [InlineData(70)]
    public void The_first_batch_is_at_the_former_leader(int first)
    {
        using var trial = new Trial([1, 2], []);
        trial.Cluster.Run(1, async former =>
        {
            await trial.LeadAsync(2, 1);
            using var leader = await trial.Cluster.ConnectAsync(2);
            Assert.Equal(ErrorCode.NotEnoughReplicas, await SendAsync(leader, first + 1));
            Assert.Equal(ErrorCode.NotEnoughReplicas, await SendAsync(leader, first + 2));
            Assert.Equal(ErrorCode.NotLeaderOrFollower, await SendAsync(former, first));
            if (first > 0)
            {
                Assert.Equal(ErrorCode.NotEnoughReplicas, await SendAsync(leader, first));
                Assert.Equal(ErrorCode.NotEnoughReplicas, await SendAsync(leader, first + 1));
            }

            for (var sequence = first; sequence < first + 3; sequence++)
                Assert.Equal(ErrorCode.None, await SendAsync(leader, sequence));
        });
    }

    [Fact]
    public void An_unknown_producer_is_not_deferred_if_the_partition_has_had_only_one_leader()
    {
        using var trial = new Trial([1, 2], []);
        trial.Cluster.Run(1, async leader => Assert.Equal(ErrorCode.None, await SendAsync(leader, 70)));
    }

    /// <summary>The append would accept the second batch if the follower became the leader in the meantime.</summary>
    [Fact]
    public void A_follower_rejects_the_second_batch_before_the_append()
    {
        using var trial = new Trial([1, 2], []);
        trial.Cluster.Run(() => trial.PutAsync());
        var follower = trial.Cluster.Node(2).Replicas!.Partitions.Find("t", 0)!;
        var rejected = new RejectedBatches(TimeProvider.System);

        rejected.OnResult(Batch(0), follower, ErrorCode.NotLeaderOrFollower);

        Assert.Equal(ErrorCode.NotLeaderOrFollower, rejected.Defer(Batch(1), follower, hadOtherLeader: false)?.Error);
        Assert.Null(rejected.Defer(Batch(0), follower, hadOtherLeader: false));

        static ProducedBatch Batch(int sequence) => new(TopicKey.Named("t"), 0, new(Batches.Idempotent(5, 0, sequence, "a")));
    }

    [Fact]
    public void An_abandoned_batch_delays_its_producer_only_briefly_and_no_other_epoch()
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            await SendAsync(connection, 0);
            await SendAsync(connection, 0, partition: 1);
            await connection.CreateTopicAsync("t", partitions: 2);
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("t", Batches.Idempotent(5, 1, 7, "a"), partition: 1)).ErrorCode);
            await broker.Delay(TimeSpan.FromSeconds(20));
            Assert.Equal(ErrorCode.NotEnoughReplicas, await SendAsync(connection, 1));
            await broker.Delay(TimeSpan.FromSeconds(11));
            Assert.Equal(ErrorCode.None, await SendAsync(connection, 1));
        });
    }

    [Fact]
    public void A_gateway_learns_of_the_topic_between_two_batches() =>
        GatewayCluster.Run(
            async (cluster, client) =>
            {
                for (var partition = 0; partition < 3; partition++)
                    Assert.Equal(ErrorCode.UnknownTopicOrPartition, await SendAsync(client, 0, partition, "new"));
                await cluster.CreateReplicatedAsync("new", partitions: 3);
                for (var partition = 0; partition < 3; partition++)
                {
                    Assert.True((await SendAsync(client, 1, partition, "new")).IsRetriable());
                    Assert.Equal(ErrorCode.None, await SendAsync(client, 0, partition, "new"));
                    Assert.Equal(ErrorCode.None, await SendAsync(client, 1, partition, "new"));
                }
            }
        );

    private static async Task<ErrorCode> SendAsync(TestConnection connection, int sequence, int partition = 0, string topic = "t") =>
        (await connection.ProduceAsync(topic, Batches.Idempotent(5, 0, sequence, "a"), partition: partition)).ErrorCode;
}
