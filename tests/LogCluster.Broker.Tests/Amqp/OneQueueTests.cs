using LogCluster.Broker.Tests.Queues;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Queues;
using static LogCluster.Broker.Tests.Amqp.AmqpDeadLetterTests;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>A queue is the same for AMQP's consumers and for Kafka's share consumers, and has one set of settings.</summary>
[Trait("Category", "Slow")]
public sealed class OneQueueTests : IDisposable
{
    private readonly MessageBroker _node = new(AmqpNodes.Listener, ("share.coordinator.state.topic.num.partitions", "1"));

    public void Dispose() => _node.Dispose();

    [Fact]
    public void The_ttl_of_the_group_sends_messages_to_the_dead_letter_exchange()
    {
        _node.Configure(ConfigResource.GroupType, Declare(Into("parked")), ("share.record.ttl.ms", "1000"));
        _node.Wait(3);
        _node.Produce(Worker.Topic, new TextRecord("key", "late"));
        _node.Wait(3);
        _node.Broker.RunAmqp(async channel =>
        {
            Assert.Null(await channel.GetAsync("work"));
            Assert.Contains("reason=S:expired", (await channel.GetAsync("parked"))!["headers"], StringComparison.Ordinal);
        });
    }

    [Theory]
    [InlineData("share.record.ttl.ms", "1000", false)]
    [InlineData("share.record.ttl.ms", "60000", true)]
    [InlineData("share.delivery.count.limit", "2", false)]
    [InlineData("errors.deadletterqueue.topic.name", "dlq.work", false)]
    [InlineData("share.retry.backoff.ms", "100", true)]
    public void A_key_of_the_group_that_contradicts_the_arguments_is_refused(string key, string value, bool isTaken)
    {
        var group = Declare(Into("parked", ("x-message-ttl", 60_000), ("x-queue-type", "quorum"), ("x-delivery-limit", 4)));
        Assert.Equal(
            isTaken ? ErrorCode.None : ErrorCode.InvalidConfig,
            _node.TryConfigure(ConfigResource.GroupType, group, key, value).ErrorCode
        );
    }

    [Fact]
    public void Share_group_settings_apply_as_arguments_also_after_a_restart()
    {
        _node.Broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("ordered", new() { ["share.ordering"] = "key", ["share.retry.backoff.ms"] = 60_000 });
            await channel.FillAsync("ordered", ["a", "b"]);
        });
        _node.Restart(isClean: true);
        _node.Broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("ordered");
            var first = (await channel.GetAsync("ordered"))!;
            Assert.Null(await channel.GetAsync("ordered"));
            channel.Reject(first, requeue: true);
            Assert.Null(await channel.GetAsync("ordered"));
            await _node.Broker.Delay(TimeSpan.FromSeconds(61));
            Assert.Equal("a", (await channel.GetAsync("ordered"))!["body"]);
            Assert.Equal(406, await channel.DeclareAsync("ordered", new() { ["share.ordering"] = "none" }).RefusalAsync());
        });
        Assert.Equal(
            ErrorCode.InvalidConfig,
            _node.TryConfigure(ConfigResource.GroupType, "ordered-queue", "share.ordering", "none").ErrorCode
        );
    }

    [Theory]
    [InlineData("share.ordring", "key")]
    [InlineData("share.ordering", "random")]
    [InlineData("share.delivery.count.limit", "1000")]
    [InlineData("share.max.records.per.second", "10")]
    [InlineData("share.record.ttl.ms", "5")]
    public void A_share_group_setting_that_would_have_no_effect_is_rejected_as_an_argument(string key, string value) =>
        _node.Broker.RunAmqp(async channel =>
            Assert.Equal(406, await channel.DeclareAsync("work", new() { [key] = value, ["x-message-ttl"] = 1_000 }).RefusalAsync())
        );

    [Fact]
    public void Members_and_consumers_share_the_delivery_limit_and_the_dead_letter_exchange()
    {
        var worker = new Worker(_node, group: Declare(Into("parked", ("x-queue-type", "quorum"), ("x-delivery-limit", 1))));
        _node.Produce(Worker.Topic, new TextRecord("key", "tried twice"), new TextRecord("key", "rejected"));
        _node.Broker.RunAmqp(async channel =>
        {
            channel.Reject((await channel.GetAsync("work"))!, requeue: true);
            await channel.CloseAsync();
        });
        Assert.Equal(["tried twice#2"], worker.Fetch());
        worker.Send(AcknowledgeType.Release, 0);
        Assert.Equal(["rejected#1"], worker.Fetch());
        worker.Send(AcknowledgeType.Reject, 1);
        _node.Wait(1);
        _node.Broker.RunAmqp(async channel =>
        {
            Assert.Contains("reason=S:delivery_limit", (await channel.GetAsync("parked"))!["headers"], StringComparison.Ordinal);
            Assert.Contains("reason=S:rejected", (await channel.GetAsync("parked"))!["headers"], StringComparison.Ordinal);
        });
    }

    [Theory]
    [InlineData(0)]
    [InlineData(2)]
    public void A_consumer_holds_more_than_the_window_of_a_share_group_and_the_limits_still_work(int priorityMax) =>
        _node.Broker.RunAmqp(async channel =>
        {
            const int HeldCount = DeliveryWindow.OpenRecordsLimit + 1_000;
            await channel.DeclareAsync("tasks", new() { ["x-max-priority"] = priorityMax });
            await channel.FillAsync("tasks", Enumerable.Repeat("later", HeldCount));
            var consumer = await channel.ConsumeAsync("tasks");
            await _node.Broker.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal(HeldCount, channel.Pushes.Count);
            // Expiry continues behind them.
            await channel.CallAsync("basic.cancel", consumer);
            await _node.Broker.Delay(TimeSpan.FromSeconds(5));
            await channel.PublishAsync("", "tasks", "late", new() { ["expiration"] = "1" });
            await _node.Broker.Delay(TimeSpan.FromSeconds(1));
            Assert.Equal(0, await channel.CountAsync("tasks"));
        });

    [Fact]
    public void A_target_that_refuses_its_dead_letters_holds_up_no_other_and_gets_each_once_after_a_crash()
    {
        const int Count = 3_000;
        var bodies = Enumerable.Range(0, Count).Select(number => $"{number}").ToList();
        _node.Create("narrow", ("max.message.bytes", "70"));
        _node.Broker.RunAmqp(async channel =>
        {
            await channel.BindAsync(await channel.DeclareAsync("stuck", new() { ["x-topic"] = "narrow" }), "amq.fanout");
            await channel.BindAsync(await channel.DeclareAsync("healthy"), "amq.fanout");
            await channel.DeclareAsync("source", new() { ["x-dead-letter-exchange"] = "amq.fanout", ["x-message-ttl"] = 0 });
            await channel.FillAsync("source", bodies);
            await _node.Broker.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal(Count, await channel.CountAsync("healthy"));
        });
        Assert.Contains(_node.Broker.Log, entry => entry.ToString().Contains("target narrow rejects", StringComparison.Ordinal));
        _node.Restart();
        _node.Configure(ConfigResource.TopicType, "narrow", ("max.message.bytes", "1000000"));
        _node.Wait(10);
        Assert.Equal(bodies, _node.Read("narrow").Select(record => record.Value));
        _node.Broker.RunAmqp(async channel => Assert.Equal(Count, await channel.CountAsync("healthy")));
    }

    [Fact]
    public void Dead_letters_pass_a_stuck_target_without_bound()
    {
        const int Count = 3_000;
        _node.Create("narrow", ("max.message.bytes", "70"));
        _node.Broker.RunAmqp(async channel =>
        {
            await channel.BindAsync(await channel.DeclareAsync("stuck", new() { ["x-topic"] = "narrow" }), "amq.fanout");
            await channel.BindAsync(await channel.DeclareAsync("healthy"), "amq.fanout");
            await channel.DeclareAsync("source", new() { ["x-dead-letter-exchange"] = "amq.fanout", ["x-message-ttl"] = 0 });
            await channel.FillAsync("source", [.. Enumerable.Range(0, Count).Select(number => $"{number}")]);
            await _node.Broker.Delay(TimeSpan.FromSeconds(30));
            Assert.Equal(Count, await channel.CountAsync("healthy"));
        });
    }

    /// <summary>Declares the queue work over the topic of the workers, and the queue parked. Returns the group of the first.</summary>
    private string Declare(Table arguments)
    {
        _node.Create(Worker.Topic);
        arguments["x-topic"] = Worker.Topic;
        _node.Broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("parked");
            await channel.DeclareAsync("work", arguments);
        });
        var groups = _node.Call(new ListGroupsRequest(), version: 5).Groups;
        return groups.Single(group => group.GroupId.StartsWith("work", StringComparison.Ordinal)).GroupId;
    }
}
