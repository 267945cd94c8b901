using LogCluster.Broker.Tests.Support;
using LogCluster.Simulation.Amqp;
using LogCluster.Storage;

namespace LogCluster.Broker.Tests.Amqp;

public sealed class AmqpQueueTests : IDisposable
{
    private static readonly TimeSpan Moment = TimeSpan.FromSeconds(5);

    private readonly TestBroker _broker = AmqpNodes.One(
        ("amqp.keep.ms", "20000"),
        ("log.retention.ms", "60000"),
        ("offsets.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.num.partitions", "1")
    );

    public void Dispose() => _broker.Dispose();

    [Fact]
    public void An_empty_name_may_stand_for_the_queue_of_direct_replies()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("amq.rabbitmq.reply-to");
            Assert.StartsWith("amq.ctag-", await channel.ConsumeAsync("", noAck: true));
        });
    }

    [Fact]
    public void Trimming_waits_for_its_time_and_stops_at_the_first_open_message() =>
        _broker.RunAmqp(async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("jobs"), "done", "held", "done too", "unread");
            foreach (var noAck in new[] { true, false, true })
                await channel.GetAsync("jobs", noAck);
            await _broker.Delay(3 * Moment);
            Assert.Equal(0, LogOf("jobs")!.LogStartOffset);
            await _broker.Delay(3 * Moment);
            Assert.Equal(1, LogOf("jobs")!.LogStartOffset);
            await channel.CallAsync("basic.recover", true);
            Assert.Equal(["held", "unread"], await channel.DrainAsync("jobs"));
            await _broker.Delay(2 * Moment);
            Assert.Equal(4, LogOf("jobs")!.LogStartOffset);
        });

    [Fact]
    public void A_queue_over_a_topic_neither_trims_nor_deletes_it()
    {
        _broker.Run(kafka => kafka.CreateTopicAsync("events"));
        _broker.RunAmqp(async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("view", new() { ["x-topic"] = "events" }), "read", "purged");
            await channel.GetAsync("view", noAck: true);
            Assert.Equal(1, (await channel.CallAsync("queue.purge", "view")).Number("messages"));
            await _broker.Delay(6 * Moment);
            await channel.CallAsync("queue.delete", "view");
            await channel.DeclareAsync("view", new() { ["x-topic"] = "events" });
            Assert.Equal(["read", "purged"], await channel.DrainAsync("view"));
        });
    }

    [Fact]
    public void No_count_of_attempts_no_lock_and_no_retention_takes_a_message()
    {
        AmqpChannel holder = null!;
        _broker.RunAmqp(async channel =>
        {
            holder = channel;
            await channel.FillAsync(await channel.DeclareAsync("jobs"), "held", "unread");
            await channel.ConsumeAsync("jobs", prefetch: 1);
            for (var attempt = 0; attempt < 30; attempt++)
                channel.Reject(await channel.NextAsync(), requeue: true);
            Assert.Equal("held", (await channel.NextAsync())["body"]);
        });
        _broker.World.RunFor(TimeSpan.FromHours(2));
        _broker.RunAmqp(async channel =>
        {
            Assert.Equal(["unread"], await channel.DrainAsync("jobs"));
            await holder.CloseAsync();
            Assert.Equal(["held"], await channel.DrainAsync("jobs"));
        });
    }

    [Fact]
    public void A_queue_expires_only_while_it_is_unused() =>
        _broker.RunAmqp(async channel =>
        {
            var consumer = await channel.ConsumeAsync(await channel.DeclareAsync("jobs", new() { ["x-expires"] = 8_000 }));
            await _broker.Delay(3 * Moment);
            await channel.CallAsync("basic.cancel", consumer);
            for (var i = 0; i < 3; i++)
            {
                await _broker.Delay(Moment);
                Assert.Null(await channel.GetAsync("jobs"));
            }

            await _broker.Delay(2 * Moment);
            Assert.Null(LogOf("jobs"));
            Assert.Equal(404, await channel.CountAsync("jobs").RefusalAsync());
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void An_auto_delete_queue_goes_with_its_last_consumer(bool isDurable) =>
        _broker.RunAmqp(async channel =>
        {
            await channel.CallAsync("queue.declare", "jobs", false, isDurable, false, true);
            await _broker.Delay(3 * Moment);
            Assert.Equal(isDurable, LogOf("jobs") is not null);
            foreach (var consumer in new[] { await channel.ConsumeAsync("jobs"), await channel.ConsumeAsync("jobs") })
            {
                Assert.Equal(0, await channel.CountAsync("jobs"));
                await channel.CallAsync("basic.cancel", consumer);
            }

            Assert.Equal(404, await channel.CountAsync("jobs").RefusalAsync());
        });

    [Fact]
    public void Exclusive_queues_and_consumers_keep_others_out_until_their_connection_dies() =>
        _broker.RunAmqp(async owner =>
        {
            await owner.DeclareAsync("mine", exclusive: true);
            await owner.ConsumeAsync(await owner.DeclareAsync("jobs"), exclusive: true);
            Assert.Equal(405, await (await _broker.OpenAmqpAsync()).GetAsync("mine").RefusalAsync());
            Assert.Equal(403, await (await _broker.OpenAmqpAsync()).ConsumeAsync("jobs").RefusalAsync());
            owner.Client.Dispose();
            await _broker.Delay(Moment);
            var other = await _broker.OpenAmqpAsync();
            await other.ConsumeAsync("jobs");
            Assert.Equal(404, await other.GetAsync("mine").RefusalAsync());
        });

    [Fact]
    public void The_next_single_active_consumer_begins_where_the_first_has_stopped() =>
        _broker.RunAmqp(async first =>
        {
            var second = await _broker.OpenAmqpAsync();
            await first.ConsumeAsync(await first.DeclareAsync("jobs", new() { ["x-single-active-consumer"] = true }), prefetch: 1);
            await second.ConsumeAsync("jobs");
            await first.FillAsync("jobs", "a", "b", "c");
            first.Ack(await first.NextAsync());
            Assert.Null(await second.NextAsync(Moment));
            first.Client.Dispose();
            await _broker.Delay(Moment);
            Assert.Equal([("b", true), ("c", false)], second.Pushes.Select(push => (push["body"], push.Has("redelivered"))));
        });

    [Fact]
    public void Consumers_that_were_all_full_line_up_in_the_order_in_which_they_get_room() =>
        _broker.RunAmqp(async first =>
        {
            var second = await _broker.OpenAmqpAsync();
            await first.ConsumeAsync(await first.DeclareAsync("jobs"), prefetch: 1);
            await second.ConsumeAsync("jobs", prefetch: 1);
            await _broker.Delay(Moment);
            await first.FillAsync("jobs", "a", "b", "passes both");
            Assert.Equal(["passes both"], await first.DrainAsync("jobs"));
            foreach (var channel in new[] { second, first })
            {
                channel.Ack(await channel.NextAsync());
                await _broker.Delay(Moment);
            }

            await first.FillAsync("jobs", "c");
            Assert.Equal("c", (await second.NextAsync())["body"]);
        });

    [Theory]
    [InlineData("tx.commit", "new")]
    [InlineData("tx.rollback", "old")]
    [InlineData("basic.qos", "old")]
    public void Publishes_and_acknowledgements_of_a_transaction_count_only_after_its_commit(string lastMethod, string left) =>
        _broker.RunAmqp(async observer =>
        {
            await observer.FillAsync(await observer.DeclareAsync("jobs"), "old");
            var channel = await observer.Client.OpenAsync(confirms: false);
            await channel.CallAsync("tx.select");
            channel.Ack((await channel.GetAsync("jobs"))!);
            _ = channel.PublishAsync("", "jobs", "new");
            Assert.Equal(0, await channel.CountAsync("jobs"));
            await channel.CallAsync(lastMethod);
            await channel.CloseAsync();
            Assert.Equal([left], await observer.DrainAsync("jobs"));
        });

    [Fact]
    public void The_queue_depth_counts_no_transaction_marker()
    {
        _broker.Run(kafka => kafka.CreateTopicAsync("orders"));
        _broker.RunAmqp(channel => channel.DeclareAsync("jobs", new() { ["x-topic"] = "orders" }));
        _broker.Run(async kafka =>
        {
            var producer = await kafka.InitAsync("writer");
            for (var i = 0; i < 5; i++)
            {
                await kafka.CallAsync(TransactionRequests.Produce(12, producer, "orders", default, "v"), 12);
                var ended = await kafka.CallAsync(TransactionRequests.End(producer), TransactionRequests.EndVersion);
                producer = producer with { ProducerEpoch = ended.ProducerEpoch };
            }
        });
        _broker.RunAmqp(async channel => Assert.Equal(5, await channel.CountAsync("jobs")));
    }

    [Fact]
    public void A_transaction_for_one_queue_publishes_all_its_messages_or_none()
    {
        _broker.Run(kafka => kafka.CreateTopicAsync("narrow", configs: ("max.message.bytes", "500")));
        _broker.RunAmqp(async observer =>
        {
            await observer.DeclareAsync("jobs", new() { ["x-topic"] = "narrow" });
            var channel = await observer.Client.OpenAsync(confirms: false);
            await channel.CallAsync("tx.select");

            await CommitAsync("a", "b");
            Assert.Equal(406, await CommitAsync("c", new string('x', 1_000)).RefusalAsync());

            Assert.Equal(["a", "b"], await observer.DrainAsync("jobs"));

            Task CommitAsync(params string[] bodies)
            {
                Array.ForEach(bodies, body => _ = channel.PublishAsync("", "jobs", body));
                return channel.CallAsync("tx.commit");
            }
        });
    }

    private PartitionLog? LogOf(string queue) => _broker.Node.Replicas!.Partitions.Find($"{queue}-queue", 0)?.Log;
}
