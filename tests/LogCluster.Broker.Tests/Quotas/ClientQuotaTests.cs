using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Quotas;

/// <summary>Quotas on real nodes in virtual time. The client ignores throttle times, so only the broker slows it down.</summary>
public sealed class ClientQuotaTests
{
    private const int Rate = 100_000;

    private static readonly QuotaEntity Everybody = new(User: QuotaEntity.Default);

    [Theory]
    [InlineData(-1, 10_000)]
    [InlineData(0, 10_000)]
    [InlineData(1, 500_000)]
    public void A_producer_is_held_at_its_rate(short acks, int batchBytes)
    {
        using var meters = new NodeMeters();
        using var broker = new TestBroker(meters);
        broker.Run(async client =>
        {
            var id = await client.CreateTopicAsync("t");
            await SetAsync(client, Everybody, QuotaKeys.Produce, Rate);
            var started = broker.ClientTime.GetTimestamp();
            for (var sent = 0; sent < 40 * Rate; sent += batchBytes)
            {
                await client.SendAsync(Produce(ProduceVersion, "t", id, Batches.OfSize(batchBytes), acks), ProduceVersion, acks != 0);
                if (acks != 0)
                    await client.ReceiveAsync<ProduceResponse>();
            }

            await client.CallAsync(new ApiVersionsRequest(), 0);
            Assert.InRange(broker.ClientTime.GetElapsedTime(started).TotalSeconds, 38, 43);
        });
        Assert.True(meters.Read("logcluster.quota.throttles", QuotaKeys.Produce) > 0);
    }

    [Fact]
    public void A_consumer_is_held_at_its_rate_and_followers_are_not()
    {
        using var cluster = TestCluster.Combined(3);
        cluster.Run(1, async client =>
        {
            var request = CreateTopic("t", -1, ("min.insync.replicas", "3"));
            (request.Topics[0].ReplicationFactor, request.Topics[0].Assignments) = (-1, [new() { BrokerIds = [1, 2, 3] }]);
            await client.CallAsync(request, CreateTopicsVersion);
            await SetAsync(client, Everybody, QuotaKeys.Consume, Rate);
            var started = cluster.ClientTime.GetTimestamp();
            for (var batch = 0; batch < 100; batch++)
                Assert.Equal(ErrorCode.None, (await client.ProduceAsync("t", Batches.OfSize(30_000))).ErrorCode);
            Assert.InRange(cluster.ClientTime.GetElapsedTime(started).TotalSeconds, 0, 5);
            started = cluster.ClientTime.GetTimestamp();
            for (var offset = 0; offset < 100; )
            {
                var response = await client.CallAsync(Fetch(LastFetchVersionByName, "t", Uuid.Zero, offset), LastFetchVersionByName);
                Assert.InRange(response.ThrottleTimeMs, offset == 0 ? 0 : 1, 2_000);
                offset += Batches.ValuesOf(response.Only().Records).Length;
            }

            Assert.InRange(cluster.ClientTime.GetElapsedTime(started).TotalSeconds, 28, 32);
        });
    }

    [Fact]
    public void A_new_connection_of_a_consumer_in_debt_gets_its_records_later_in_the_same_session()
    {
        using var broker = new TestBroker();
        broker.Run(async first =>
        {
            await first.CreateTopicAsync("t");
            await first.ProduceAsync("t", Batches.OfSize(5 * Rate));
            await SetAsync(first, Everybody, QuotaKeys.Consume, Rate);
            var fetch = Fetch(LastFetchVersionByName, "t", Uuid.Zero, 0);
            await first.CallAsync(fetch, LastFetchVersionByName);
            using var second = await broker.ConnectAsync();
            fetch.SessionEpoch = 0;
            var empty = await second.CallAsync(fetch, LastFetchVersionByName);
            Assert.Empty(Batches.ValuesOf(empty.Only().Records));
            Assert.InRange(empty.ThrottleTimeMs, 4_000, 5_100);
            (fetch.SessionId, fetch.SessionEpoch, fetch.Topics) = (empty.SessionId, 1, []);
            Assert.Single(Batches.ValuesOf((await second.CallAsync(fetch, LastFetchVersionByName)).Only().Records));
        });
    }

    [Fact]
    public void The_response_comes_at_once_and_a_muted_connection_holds_up_neither_others_nor_a_stop()
    {
        using var broker = new TestBroker();
        var started = broker.ClientTime.GetTimestamp();
        broker.Run(async other =>
        {
            await other.CreateTopicAsync("t");
            await SetAsync(other, Everybody, QuotaKeys.Produce, 1_000);
            Assert.InRange(await ThrottleOfAsync(await broker.ConnectAsync(), 100_000), 99_000, 101_000);
            await SetAsync(other, new("ANONYMOUS", "test"), QuotaKeys.Produce, 1e9);
            Assert.Equal(0, await ThrottleOfAsync(other, 100_000));
        });
        broker.Stop();
        Assert.InRange(broker.ClientTime.GetElapsedTime(started).TotalSeconds, 0, 2);
    }

    [Theory]
    [InlineData("quota.window.num", "11", false)]
    [InlineData("quota.window.num", "2", true)]
    [InlineData("quota.window.size.seconds", "6", false, 0)]
    [InlineData("quota.window.size.seconds", "1", true, 0)]
    public void A_burst_may_use_what_the_window_has_left_also_after_a_restart(
        string key,
        string value,
        bool isThrottled,
        int quietSeconds = 6
    )
    {
        using var broker = new TestBroker((key, value));
        broker.Run(client => SetAsync(client, Everybody, QuotaKeys.Produce, Rate));
        broker.Stop();
        broker.Start();
        broker.Run(async client =>
        {
            await client.CreateTopicAsync("t");
            await ThrottleOfAsync(client, 1);
            await broker.Delay(TimeSpan.FromSeconds(quietSeconds));
            Assert.Equal(isThrottled, await ThrottleOfAsync(client, 5 * Rate) > 0);
        });
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void Mutations_are_rejected_until_the_debt_is_paid_also_when_forwarded(int asked)
    {
        using var cluster = new TestCluster(
            [ClusterNodes.BothRoles, ClusterNodes.BrokerRole],
            ("controller.quota.window.num", "2"),
            ("controller.quota.window.size.seconds", "3")
        );
        cluster.Run(asked, async client =>
        {
            await SetAsync(client, new(ClientId: "test"), QuotaKeys.Mutations, 1);
            await client.CreateTopicAsync("large", 16);
            var rejected = await client.CallAsync(CreateTopic("small"), CreateTopicsVersion);
            Assert.Equal(ErrorCode.ThrottlingQuotaExceeded, rejected.Topics[0].ErrorCode);
            Assert.InRange(rejected.ThrottleTimeMs, 9_000, 10_001);
            await client.CreateTopicAsync("small", 3);
            var grown = await client.CallAsync(
                new CreatePartitionsRequest
                {
                    Topics =
                    [
                        new()
                        {
                            Name = "small",
                            Count = 4,
                            Assignments = null,
                        },
                    ],
                },
                3
            );
            Assert.Equal(ErrorCode.ThrottlingQuotaExceeded, grown.Results[0].ErrorCode);
            var deleted = await client.CallAsync(new DeleteTopicsRequest { TopicNames = ["large", "small"] }, 5);
            Assert.Equal([ErrorCode.None, ErrorCode.ThrottlingQuotaExceeded], deleted.Responses.Select(topic => topic.ErrorCode).Order());
            var old = await client.CallAsync(CreateTopic("old", 5), version: 5);
            Assert.Equal(ErrorCode.None, old.Topics[0].ErrorCode);
            Assert.InRange(old.ThrottleTimeMs, 4_000, 5_001);
        });
    }

    [Fact]
    public void An_address_above_its_rate_is_refused_until_it_slows_down()
    {
        using var broker = new TestBroker();
        broker.Run(async admin =>
        {
            await SetAsync(admin, new(Ip: QuotaEntity.Default), QuotaKeys.Connections, 3);
            await ConnectAsync(broker, 3);
            await Assert.ThrowsAnyAsync<IOException>(() => ConnectAsync(broker, 1));
            await broker.Delay(TimeSpan.FromSeconds(2));
            await ConnectAsync(broker, 3);
        });
    }

    [Fact]
    public void Connections_above_the_rate_of_the_broker_wait()
    {
        using var broker = new TestBroker(("max.connection.creation.rate", "5"));
        var started = broker.ClientTime.GetTimestamp();
        broker.Run(() => ConnectAsync(broker, 100));
        Assert.InRange(broker.ClientTime.GetElapsedTime(started).TotalSeconds, 18, 22);
    }

    [Theory]
    [ReleasedVersions(ApiKey.AlterClientQuotas)]
    public void An_entity_gets_all_its_changes_or_none(short version)
    {
        using var broker = new TestBroker();
        broker.Run(async client =>
        {
            var invalid = Entry(new("b"), QuotaKeys.Produce, 5);
            invalid.Ops.Add(new() { Key = QuotaKeys.RequestTime, Value = double.NaN });
            var altered = await client.CallAsync(
                new AlterClientQuotasRequest { Entries = [Entry(new("a"), QuotaKeys.Consume, 7), invalid] },
                version
            );
            Assert.Equal([ErrorCode.None, ErrorCode.InvalidRequest], altered.Entries.Select(entry => entry.ErrorCode));
            var only = Assert.Single((await client.CallAsync(new DescribeClientQuotasRequest(), version)).Entries!);
            Assert.Equal(("a", 7.0), (only.Entity[0].EntityName, only.Values[0].Value));
        });
    }

    private static async Task ConnectAsync(TestBroker broker, int count)
    {
        for (var opened = 0; opened < count; opened++)
        {
            using var connection = await broker.ConnectAsync();
            await connection.CallAsync(new ApiVersionsRequest(), 0);
        }
    }

    private static async Task<int> ThrottleOfAsync(TestConnection client, int bytes) =>
        (await client.CallAsync(Produce(12, "t", Uuid.Zero, Batches.OfSize(bytes)), 12)).ThrottleTimeMs;

    private static AlterClientQuotasRequest.EntryData Entry(QuotaEntity entity, string key, double rate) =>
        new()
        {
            Entity =
            [
                .. entity.Parts.Select(part => new AlterClientQuotasRequest.EntityData { EntityType = part.Type, EntityName = part.Name }),
            ],
            Ops = [new() { Key = key, Value = rate }],
        };

    private static async Task SetAsync(TestConnection admin, QuotaEntity entity, string key, double rate) =>
        Assert.Null(
            (await admin.CallAsync(new AlterClientQuotasRequest { Entries = [Entry(entity, key, rate)] }, 1)).Entries[0].ErrorMessage
        );
}
