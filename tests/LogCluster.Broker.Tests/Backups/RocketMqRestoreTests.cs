using LogCluster.Broker.Tests.RocketMq;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.RocketMq.Wire;
using LogCluster.Simulation.Clusters;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;
using static LogCluster.Simulation.RocketMq.RocketMqClient;

namespace LogCluster.Broker.Tests.Backups;

/// <summary>The backup includes only the topic t, which has a delayed and a half message. Group g has a retry and a dead letter.</summary>
public sealed class RocketMqRestoreTests : IDisposable
{
    private static readonly string[] Messages = ["level 4", "level -1", "early", "late", "half"];

    private readonly TestCluster _cluster = WithBackup(1, Listener, ("logcluster.backup.topics.include", "t"));

    public RocketMqRestoreTests() =>
        _cluster.Run(async () =>
        {
            using var client = await _cluster.OpenRocketMqAsync(1);
            await client.FailAsync("g", "t", 4, -1);
            await client.SendAsync("t", "early", "DELAY=1");
            await client.SendAsync("t", "late", "DELAY=4");
            await client.SendAsync("t", "half", "TRAN_MSG=true");
            await _cluster.Delay(TimeSpan.FromSeconds(3));
            await _cluster.BackUpAsync();
        });

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void A_topic_is_restored_with_its_exchange_and_the_retries_and_dead_letters_of_its_groups()
    {
        using var target = _cluster.Successor(1, Listener);
        target.Run(async () =>
        {
            var (request, copy) = (TopicNamed("t"), TopicNamed("t", "copy"));
            request.Address = copy.Address = Address;
            ExpectSentence((await target.RestoreAsync(copy)).Differences, "g.rmq.retry is missing");
            Assert.Empty((await target.RestoreAsync(request)).Differences);
            await target.CommitOnCheckBackAsync("t");
            Assert.Equal(Messages, await ReadAsync(target, "t"));
            Assert.Equal(["level 4"], await ReadAsync(target, "%RETRY%g"));
            Assert.Equal(["level -1"], await ReadAsync(target, "%DLQ%g"));
        });
    }

    [Fact]
    public void The_exchange_of_a_renamed_topic_delivers_only_to_the_copy() =>
        _cluster.Run(async () =>
        {
            Assert.Empty((await _cluster.RestoreAsync(TopicNamed("t", "copy"))).Differences);
            Assert.Empty((await _cluster.RestoreAsync(TopicNamed("g.rmq.retry", "retries"))).Differences);
            await _cluster.CommitOnCheckBackAsync("copy");
            Assert.Equal(Messages, await ReadAsync(_cluster, "copy"));
            Assert.Equal(Messages[..^1], await ReadAsync(_cluster, "t"));
            Assert.Equal(["level 4"], await ReadAsync(_cluster, "retries"));
            Assert.Equal(["level 4"], await ReadAsync(_cluster, "%RETRY%g"));
        });

    [Theory]
    [InlineData("max.message.bytes", "3000")]
    [InlineData("cleanup.policy", "compact")]
    public void A_message_that_its_topic_no_longer_accepts_blocks_no_other_and_survives_a_restore(string key, string value) =>
        _cluster.Run(1, async kafka =>
        {
            var large = string.Join(' ', Enumerable.Range(0, 10_000));
            using var client = await _cluster.OpenRocketMqAsync(1);
            await client.SendAsync("t", large, "DELAY=2", queue: 1);
            await ConfigureAsync("t", value);
            await client.SendAsync("t", "small", "DELAY=2 KEYS=k", queue: 1);
            Assert.Equal(["small"], await PullAsync("t", 0));

            await _cluster.BackUpAsync();
            Assert.Empty((await _cluster.RestoreAsync(TopicNamed("t", "copy"))).Differences);
            await client.SendAsync("copy", "next", "DELAY=1 KEYS=k", queue: 1);
            Assert.Equal(["next"], await PullAsync("copy", 1));
            foreach (var (topic, offset) in new[] { ("t", 1), ("copy", 2) })
            {
                await ConfigureAsync(topic, setting: null);
                Assert.Equal([large], await PullAsync(topic, offset));
            }

            async Task<List<string>> PullAsync(string topic, long offset) =>
                BodiesOf(await client.PullAsync("reader", topic, offset, "queueId=1 suspendTimeoutMillis=15000"));

            async Task ConfigureAsync(string topic, string? setting) =>
                Assert.Equal(ErrorCode.None, await kafka.TrySetAsync(topic, key, setting));
        });

    [Fact]
    public void A_topic_is_restored_with_the_retries_of_a_group_without_commits()
    {
        _cluster.Run(async () =>
        {
            using var client = await _cluster.OpenRocketMqAsync(1);
            await client.FailAsync("unrelated", "other", -1);
            await client.CallAsync(RequestCode.SendBack, "group=fresh originTopic=t offset=0").ExpectAsync();
            await _cluster.BackUpAsync();
        });
        using var target = _cluster.Successor(1, Listener);
        target.Run(async () =>
        {
            var request = TopicNamed("t");
            request.Address = Address;
            Assert.Empty((await target.RestoreAsync(request)).Differences);
            await target.Delay(TimeSpan.FromSeconds(31));
            Assert.Equal(["level 4"], await ReadAsync(target, "%RETRY%fresh"));
            Assert.Null(target.Image.FindTopic("unrelated.rmq.dlq"));
        });
    }

    [Fact]
    public void The_offsets_of_a_restored_group_do_not_expire_before_its_clients_connect()
    {
        using var target = _cluster.Successor(
            1,
            Listener,
            ("offsets.retention.minutes", "1"),
            ("offsets.retention.check.interval.ms", "9000")
        );
        target.Run(async () =>
        {
            await target.RestoreAsync(Everything());
            await target.ReleaseAsync();
            await target.Delay(TimeSpan.FromMinutes(2));
            using var client = await target.OpenRocketMqAsync(1);
            Assert.Equal(2, await client.CommittedAsync("g", "t"));
        });
    }

    [Fact]
    public void An_exchange_is_never_restored_without_its_topic()
    {
        using var target = _cluster.Successor(1, Listener, ("logcluster.backup.url", ""));
        _cluster.Run(1, kafka => kafka.ExpectRefusalAsync(TopicNamed("t.rmq.delayed"), "restore that topic"));
        target.Run(1, async kafka =>
        {
            var others = Everything();
            others.ExcludedTopics = ["t"];
            await target.RestoreAsync(others);
            await kafka.CreateTopicAsync("t");
            await target.RestoreAsync(Everything(), "t.rmq.delayed");
            Assert.Null(target.Image.FindTopic("t.rmq.delayed"));
        });
    }

    [Fact]
    public void A_cluster_that_can_still_roll_back_rejects_managed_topics()
    {
        using var target = _cluster.Successor(1);
        target.Stop(1);
        StoppedMetadataLog.Append(target.Machine(1), MetadataLogs.OwnLevel(2));
        target.Start(1);
        target.Run(1, async kafka =>
        {
            await target.StatusAsync();
            await kafka.ExpectRefusalAsync(Everything(), "RocketMQ messages");
        });
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_running_consumer_retains_its_lock_and_continues_at_the_restored_offset(bool reconnects) => _cluster.Run(1, async kafka =>
        {
            using var first = await _cluster.OpenRocketMqAsync(1);
            using var second = await _cluster.OpenRocketMqAsync(1);
            using var other = await _cluster.OpenRocketMqAsync(1, "other");
            await first.HeartbeatAsync("g", "t").ExpectAsync();
            await other.HeartbeatAsync("uncommitted", "t").ExpectAsync();
            Assert.True(await first.TryLockAsync("g", "t"));
            await first.PullAsync("g", "t", 2).ExpectAsync();
            first.Pushed.Clear();
            await kafka.DeleteTopicAsync("t");

            Assert.Empty((await _cluster.RestoreAsync(TopicNamed("t"))).Differences);

            Assert.Empty(first.Pushed);
            Assert.False(await other.TryLockAsync("g", "t"));
            var consumer = reconnects ? second : first;
            await consumer.HeartbeatAsync("g", "t").ExpectAsync();
            await consumer.CommitAsync("g", "t", 3);
            Assert.Equal("2", (await consumer.PullAsync("g", "t", 3).ExpectAsync(ResponseCode.OffsetMoved))["nextBeginOffset"]);
            Assert.Equal(["early"], BodiesOf(await consumer.PullAsync("g", "t", 2)));
            await consumer.CommitAsync("g", "t", 3);
            Assert.Equal(3, await consumer.CommittedAsync("g", "t"));
        });

    private static async Task<List<string>> ReadAsync(TestCluster cluster, string topic)
    {
        using var client = await cluster.OpenRocketMqAsync(1);
        return BodiesOf(await client.PullAsync("reader", topic, 0).ExpectAsync());
    }
}
