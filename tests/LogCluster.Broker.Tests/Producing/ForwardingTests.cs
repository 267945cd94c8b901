using System.Buffers.Binary;
using LogCluster.Broker.Tests.SettingEffects;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Net;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Producing;

/// <summary>A former leader forwards the batches of kafkajs, which may drop a batch after any retriable error.</summary>
public sealed class ForwardingTests
{
    private const short KafkaJsVersion = 7;

    /// <summary>Batches are in flight during both elections. The second one takes the partition away from the first leader.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(7)]
    [InlineData(30)]
    public void No_send_fails_or_is_reordered_during_elections(int delayMsMax)
    {
        using var trial = new Trial([1, 2, 3], [], ("message.timestamp.type", "LogAppendTime"));
        trial.Cluster.World.Links.Quality = new LinkQuality(0, delayMsMax, LossPercent: 0);
        trial.Cluster.Run(1, async producer =>
        {
            var (elections, sent) = (ElectAsync(), new List<string>());
            while (!elections.IsCompleted)
            {
                for (var i = 0; i < 10; i++)
                {
                    sent.Add($"{sent.Count}");
                    await producer.SendAsync(Request(Batches.Of(sent[^1])), KafkaJsVersion);
                    await trial.Cluster.Delay(TimeSpan.FromMilliseconds(1));
                }

                for (var i = 0; i < 10; i++)
                    Assert.Equal(ErrorCode.None, (await producer.ReceiveAsync<ProduceResponse>()).Only().ErrorCode);
            }

            await elections;
            // As with a retry by the client, the new leader may already have a batch that was in flight.
            Assert.Equal(sent, (await trial.ReadAsync(3)).Distinct());
        });

        async Task ElectAsync()
        {
            await trial.WaitAsync(1);
            await trial.LeadAsync(2, 1, 3);
            await trial.WaitAsync(1);
            await trial.LeadAsync(3, 2);
            await trial.WaitAsync(1);
        }
    }

    [Fact]
    public void A_controlled_shutdown_stores_every_request_that_was_sent()
    {
        using var trial = new Trial([2, 1], []);
        trial.Cluster.World.Links.Quality = new LinkQuality(3, 5, LossPercent: 0);
        trial.Cluster.Run(async () =>
        {
            await trial.Cluster.UntilInSyncAsync(2, Trial.Topic, 2);
            using var producer = await trial.Cluster.ConnectAsync(2);
            var (closed, sent) = (UntilClosedAsync(producer), new List<string>());
            var stopped = Task.CompletedTask;
            while (!closed.IsCompleted)
            {
                sent.Add($"{sent.Count}");
                await producer.SendAsync(Request(Batches.Of(sent[^1])), KafkaJsVersion);
                if (sent.Count == 50)
                    stopped = trial.Cluster.End(2);
                await trial.Cluster.Delay(TimeSpan.FromMilliseconds(2));
            }

            await stopped;
            Assert.Equal(sent, (await trial.ReadAsync(1)).Distinct());
        });

        static async Task UntilClosedAsync(TestConnection connection)
        {
            while (await connection.ReceiveRawAsync() is not null) { }
        }
    }

    [Fact]
    public void A_restarted_broker_forwards_until_the_client_must_have_refreshed_its_metadata()
    {
        using var trial = new Trial([2, 1], [("auto.leader.rebalance.enable", "false")]);
        trial.Cluster.Stop(2);
        trial.Cluster.Start(2);
        trial.Cluster.Run(2, async producer =>
        {
            Assert.Equal(0, (await SendAsync(producer)).BaseOffset);
            await trial.WaitAsync(301);
            Assert.Equal(1, (await SendAsync(producer)).BaseOffset);
            await trial.WaitAsync(60);
            Assert.Equal(ErrorCode.NotLeaderOrFollower, (await SendAsync(producer)).ErrorCode);
        });
    }

    [Fact]
    public void Other_clients_are_told_to_find_the_leader()
    {
        using var trial = new Trial([1, 2], []);
        trial.Cluster.Run(1, async producer =>
        {
            await trial.LeadAsync(2, 1);
            Assert.Equal(ErrorCode.NotLeaderOrFollower, (await producer.CallAsync(Request(Batches.Of("a")), version: 8)).Only().ErrorCode);
            var withoutEpoch = Request(Batches.Of("a"), leaderEpoch: -1);
            Assert.Equal(ErrorCode.NotLeaderOrFollower, (await producer.CallAsync(withoutEpoch, KafkaJsVersion)).Only().ErrorCode);
            await producer.CallAsync(new ApiVersionsRequest { ClientSoftwareName = "librdkafka", ClientSoftwareVersion = "2.0.2" }, 3);
            Assert.Equal(ErrorCode.NotLeaderOrFollower, (await SendAsync(producer)).ErrorCode);
        });
    }

    [Fact]
    public void A_client_without_write_permission_is_denied()
    {
        using var trial = new Trial([1, 2], Open);
        trial.Cluster.Run(1, async producer =>
        {
            await trial.LeadAsync(2, 1);
            await producer.AddAclsAsync(Allow(AclOperation.Read, Resource.Topic(Trial.Topic)));
            await trial.WaitAsync(1);
            Assert.Equal(ErrorCode.TopicAuthorizationFailed, (await SendAsync(producer)).ErrorCode);
            Assert.Empty(await trial.ReadAsync(2));
        });
    }

    [Fact]
    public void The_bytes_count_once_in_the_quota_of_the_client()
    {
        using var trial = new Trial([1, 2], []);
        trial.Cluster.Run(1, async producer =>
        {
            await trial.LeadAsync(2, 1);
            await producer.CallAsync(QuotaOfUser("ANONYMOUS", QuotaKeys.Produce, 10_000), 1);
            await trial.WaitAsync(1);
            var startedAt = trial.Cluster.ClientTime.GetTimestamp();
            for (var i = 0; i < 20; i++)
                Assert.Equal(ErrorCode.None, (await SendAsync(producer, Batches.OfSize(10_000))).ErrorCode);
            Assert.InRange(trial.Cluster.ClientTime.GetElapsedTime(startedAt).TotalSeconds, 17, 22);
        });
    }

    [Fact]
    public void The_leader_applies_the_producer_limit_and_detects_duplicates()
    {
        const string Topic = "shop.orders";
        using var cluster = TestCluster.Combined(3);
        var former = 0;
        cluster.Run(async () => former = await cluster.CreateReplicatedAsync(Topic));
        cluster.Stop(former);
        cluster.Start(former);
        cluster.Run(former, async producer =>
        {
            await producer.CallAsync(QuotaOfUser("shop", LimitKeys.Producers, 1), 1);
            await cluster.Delay(TimeSpan.FromSeconds(1));
            for (var i = 0; i < 2; i++)
                Assert.Equal(0, (await SendAsync(producer, Batches.Idempotent(5, 0, 0, "a"), Topic)).BaseOffset);
            Assert.Equal(ErrorCode.PolicyViolation, (await SendAsync(producer, Batches.Idempotent(6, 0, 0, "b"), Topic)).ErrorCode);
        });
    }

    [Fact]
    public void Two_batches_for_one_partition_get_their_own_results()
    {
        using var trial = new Trial([1, 2], [], ("max.message.bytes", "1000"));
        trial.Cluster.Run(1, async producer =>
        {
            await trial.LeadAsync(2, 1);
            var request = Request(Batches.OfSize(2_000));
            request.TopicData[0].PartitionData.AddRange(Request(Batches.Of("a")).TopicData[0].PartitionData);
            var results = (await producer.CallAsync(request, KafkaJsVersion)).Responses.SelectMany(topic => topic.PartitionResponses);
            Assert.Equal([ErrorCode.MessageTooLarge, ErrorCode.None], results.Select(result => result.ErrorCode));
        });
    }

    private static async Task<ProduceResponse.PartitionProduceResponse> SendAsync(
        TestConnection producer,
        byte[]? batch = null,
        string topic = Trial.Topic
    ) => (await producer.CallAsync(Request(batch ?? Batches.Of("a"), topic), KafkaJsVersion)).Only();

    private static ProduceRequest Request(byte[] batch, string topic = Trial.Topic, int leaderEpoch = 0)
    {
        BinaryPrimitives.WriteInt32BigEndian(batch.AsSpan(RecordBatchLayout.LeaderEpochAt), leaderEpoch);
        var request = Requests.Produce(KafkaJsVersion, topic, Uuid.Zero, batch);
        request.TimeoutMs = 30_000;
        return request;
    }
}
