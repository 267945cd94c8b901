using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.RocketMq.Wire;
using LogCluster.Simulation.RocketMq;
using static LogCluster.Simulation.RocketMq.RocketMqClient;

namespace LogCluster.Broker.Tests.RocketMq;

public sealed class RocketMqGroupTests : IDisposable
{
    private readonly TestBroker _broker = new(
        Listener,
        ("offsets.retention.minutes", "1"),
        ("offsets.retention.check.interval.ms", "10000")
    );

    public RocketMqGroupTests() =>
        _broker.RunRocketMq(async client =>
        {
            foreach (var body in "abc")
                await client.SendAsync("t", $"{body}");
        });

    public void Dispose() => _broker.Dispose();

    [Fact]
    public void A_lock_outlives_its_connection_and_a_restart_by_a_minute()
    {
        _broker.RunRocketMq(async owner => Assert.True(await owner.TryLockAsync("g", "t")));
        _broker.Kill();
        _broker.Start();
        _broker.Run(async () =>
        {
            using var rival = await _broker.OpenRocketMqAsync("rival");
            await rival.HeartbeatAsync("g", "t").ExpectAsync();
            Assert.Equal(["rival"], await rival.MembersAsync("g"));
            await _broker.Delay(TimeSpan.FromSeconds(55));
            Assert.False(await rival.TryLockAsync("g", "t"));
            await _broker.Delay(TimeSpan.FromSeconds(10));
            Assert.True(await rival.TryLockAsync("g", "t"));
        });
    }

    [Fact]
    public void Delayed_requests_of_a_previous_process_do_not_release_the_lock_of_its_successor() =>
        _broker.RunRocketMq(async previous =>
        {
            await _broker.Delay(TimeSpan.FromSeconds(6));
            using var restarted = await _broker.OpenRocketMqAsync(previous.Id);
            using var rival = await _broker.OpenRocketMqAsync("rival");
            previous.LastRequestId = 1_000;
            Assert.True(await restarted.TryLockAsync("g", "t"));
            await UnlockAsync(previous);
            Assert.True(await previous.TryLockAsync("g", "t"));
            await UnlockAsync(previous);
            Assert.False(await rival.TryLockAsync("g", "t"));
            for (var renewals = 0; renewals < 4; renewals++)
            {
                await _broker.Delay(TimeSpan.FromSeconds(20));
                Assert.True(await restarted.TryLockAsync("g", "t"));
            }

            await UnlockAsync(restarted);
            Assert.True(await rival.TryLockAsync("g", "t"));

            static Task UnlockAsync(RocketMqClient client) =>
                client.CallAsync(client.LockRequestOf(RequestCode.UnlockQueues, "g", "t")).ExpectAsync();
        });

    [Theory]
    [InlineData(true, false)]
    [InlineData(true, true)]
    [InlineData(false, false)]
    [InlineData(false, true)]
    public void A_client_releases_its_lock_on_another_connection(bool isOpenedLater, bool renews) =>
        _broker.RunRocketMq(async earlier =>
        {
            await _broker.Delay(TimeSpan.FromSeconds(isOpenedLater ? 20 : 1));
            using var later = await _broker.OpenRocketMqAsync(earlier.Id);
            using var rival = await _broker.OpenRocketMqAsync("rival");
            var (first, second) = isOpenedLater ? (earlier, later) : (later, earlier);
            Assert.True(await first.TryLockAsync("g", "t"));
            second.LastRequestId = first.LastRequestId;
            Assert.True(!renews || await second.TryLockAsync("g", "t"));
            Assert.False(await rival.TryLockAsync("g", "t"));
            await second.CallAsync(second.LockRequestOf(RequestCode.UnlockQueues, "g", "t")).ExpectAsync();
            Assert.True(await rival.TryLockAsync("g", "t"));
        });

    [Fact]
    public void Another_connection_cannot_replace_the_commit_of_a_lock_owner() =>
        _broker.RunRocketMq(async owner =>
        {
            using var stranger = await _broker.OpenRocketMqAsync("stranger");
            Assert.True(await owner.TryLockAsync("g", "t"));
            await owner.PullAsync("g", "t", 2, "sysFlag=5 commitOffset=2").ExpectAsync();
            await stranger
                .CallAsync(RequestCode.CommitOffset, "consumerGroup=g topic=t queueId=0 commitOffset=0")
                .ExpectAsync(ResponseCode.SystemError, "holds the lock");
            Assert.Equal(2, await owner.CommittedAsync("g", "t"));
        });

    [Fact]
    public void A_reset_survives_stale_commits_and_a_restart_until_the_consumer_has_moved()
    {
        _broker.RunRocketMq(async client =>
        {
            await client.CommitAsync("g", "t", 3);
            await client.CallAsync(RequestCode.ResetOffsets, "group=g topic=t queueId=0 offset=1").ExpectAsync();
        });
        _broker.Kill();
        _broker.Start();
        _broker.RunRocketMq(async client =>
        {
            await client.CommitAsync("g", "t", 3);
            Assert.Equal("1", (await client.PullAsync("g", "t", 3).ExpectAsync(ResponseCode.OffsetMoved))["nextBeginOffset"]);
            Assert.Equal(["b", "c"], BodiesOf(await client.PullAsync("g", "t", 1)));
            await client.CommitAsync("g", "t", 2);
            Assert.Equal(2, await client.CommittedAsync("g", "t"));
        });
    }

    [Fact]
    public void A_running_consumer_skips_nothing_in_a_recreated_topic() =>
        _broker.RunRocketMq(async client =>
        {
            await client.PullAsync("g", "t", 0).ExpectAsync();
            await client.CallAsync(RequestCode.DeleteTopic, "topic=t").ExpectAsync();
            foreach (var body in "vwxyz")
                await client.SendAsync("t", $"{body}");
            await client.CommitAsync("g", "t", 3);
            Assert.Equal("0", (await client.PullAsync("g", "t", 3).ExpectAsync(ResponseCode.OffsetMoved))["nextBeginOffset"]);
            Assert.Equal(5, BodiesOf(await client.PullAsync("g", "t", 0)).Count);
        });

    [Fact]
    public void A_group_continues_at_the_log_start_after_a_trim_and_in_a_new_or_recreated_topic() =>
        _broker.RunRocketMq(async client =>
        {
            using var kafka = await _broker.ConnectAsync();
            await client.HeartbeatAsync("g", "t").ExpectAsync();
            await client.HeartbeatAsync("early", "later").ExpectAsync();
            await client.CommitAsync("g", "t", 1);
            Assert.Equal(2, await PositionAfterTrimAsync("g", "t"));

            await client.CallAsync(RequestCode.DeleteTopic, "topic=t").ExpectAsync();
            await _broker.Delay(TimeSpan.FromSeconds(1));
            foreach (var body in "xyz")
            {
                await client.SendAsync("t", $"{body}");
                await client.SendAsync("later", $"{body}");
            }

            await client.HeartbeatAsync("new", "t").ExpectAsync();
            Assert.Equal(2, await PositionAfterTrimAsync("g", "t"));
            Assert.Equal(2, await PositionAfterTrimAsync("early", "later"));
            Assert.Equal(-1, await PositionAfterTrimAsync("new", "t"));

            // Without a trim, RocketMQ starts every group at offset 0 of a short queue.
            async Task<long> PositionAfterTrimAsync(string group, string topic)
            {
                var trim = new DeleteRecordsRequest
                {
                    TimeoutMs = 5_000,
                    Topics = [new() { Name = topic, Partitions = [new() { Offset = 2 }] }],
                };
                Assert.Equal(ErrorCode.None, (await kafka.CallAsync(trim, 2)).Topics[0].Partitions[0].ErrorCode);
                return (await client.CallAsync(RequestCode.QueryOffset, $"consumerGroup={group} topic={topic} queueId=0")).Long(
                    "offset",
                    fallback: -1
                );
            }
        });

    [Fact]
    public void Offsets_do_not_expire_and_Kafka_consumers_can_take_over_only_an_empty_group() =>
        _broker.RunRocketMq(async client =>
        {
            using var kafka = await _broker.ConnectAsync();
            var join = new JoinGroupRequest
            {
                GroupId = "g",
                SessionTimeoutMs = 30_000,
                RebalanceTimeoutMs = 30_000,
                ProtocolType = "consumer",
                Protocols = [new() { Name = "range" }],
            };
            await client.HeartbeatAsync("g", "t").ExpectAsync();
            await client.CommitAsync("g", "t", 2);
            Assert.Equal(ErrorCode.InconsistentGroupProtocol, (await kafka.CallAsync(join, 3)).ErrorCode);
            var left = await kafka.CallAsync(new LeaveGroupRequest { GroupId = "g", Members = [new() { MemberId = client.Id }] }, 4);
            Assert.Equal(ErrorCode.UnknownMemberId, left.Members[0].ErrorCode);
            await client.CallAsync(RequestCode.Unregister, "consumerGroup=g").ExpectAsync();
            await _broker.Delay(TimeSpan.FromSeconds(100));
            Assert.Equal(2, await client.CommittedAsync("g", "t"));
            Assert.Equal(ErrorCode.None, (await kafka.CallAsync(join, 3)).ErrorCode);
            await client.HeartbeatAsync("g", "t").ExpectAsync(ResponseCode.NoPermission, "Kafka clients use this group");
        });
}
