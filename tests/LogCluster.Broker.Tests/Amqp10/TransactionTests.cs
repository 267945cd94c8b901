using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;
using static LogCluster.Simulation.Amqp.Amqp10Client;
using static LogCluster.Simulation.Amqp.Amqp10Transaction;

namespace LogCluster.Broker.Tests.Amqp10;

[Trait("Category", "Slow")]
public sealed class TransactionTests
{
    private const string Prices = "/exchanges/amq.topic/prices";

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Sends_and_settlements_outlive_their_links_and_take_effect_together(bool commits) =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                var source = await client.ReceiverAsync("in");
                var temporary = await client.AttachAsync(Composite(Descriptor.Source, null, null, null, null, true));
                await channel.FillAsync("in", "accepted", "rejected", "prefetched");
                var transaction = await DeclareAsync(client);
                transaction.Settle(source, await source.NextAsync());
                transaction.Settle(source, await source.NextAsync(), Descriptor.Rejected);
                await source.DetachAsync();
                string[] bodies = ["small", new('a', 200_000), new('b', 200_000)];
                foreach (var address in new[] { "out", temporary.Terminus[0].Text })
                {
                    var sender = await client.SenderAsync(address);
                    foreach (var body in bodies)
                        Assert.Equal(Descriptor.Accepted, (await transaction.SendAsync(sender, body))[1].Descriptor);
                    await sender.DetachAsync();
                }

                await broker.Delay(TimeSpan.FromMinutes(2));
                await channel.FillAsync("out", "not blocked");
                Assert.Equal(["not blocked"], await channel.DrainAsync("out"));
                Assert.Equal(["prefetched"], await channel.DrainAsync("in"));

                Assert.Null(await transaction.DischargeAsync(fails: !commits));

                await temporary.FlowAsync(10, drains: true);
                Assert.Equal(commits ? bodies : [], temporary.Deliveries.Select(delivery => delivery.Body));
                Assert.Equal(commits ? bodies : [], await channel.DrainAsync("out"));
                Assert.Equal(commits ? [] : ["accepted", "rejected"], await channel.DrainAsync("in"));
                if (commits)
                    Assert.Equal("rejected", (await (await client.ReceiverAsync("in.DLQ")).NextAsync()).Body);
            }
        );

    [Theory]
    [InlineData("amqp.transaction.bytes.max")]
    [InlineData("user_id")]
    [InlineData("length limit")]
    [InlineData("was deleted")]
    public void One_failed_send_rolls_back_everything_and_names_its_reason(string reason) =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                await channel.DeclareAsync("short", new() { ["x-max-length"] = 1, ["x-overflow"] = "reject-publish" });
                var (source, good, bad) = (
                    await client.ReceiverAsync("in"),
                    await client.SenderAsync("out"),
                    await client.SenderAsync("short")
                );
                await channel.FillAsync("in", "order");
                var transaction = await DeclareAsync(client);
                transaction.Settle(source, await source.NextAsync());
                await transaction.SendAsync(good, "entry");
                await transaction.SendAsync(bad, "first");
                Task failing = reason switch
                {
                    "user_id" => transaction.SendAsync(good, "forged", Composite(Descriptor.Properties, null, "boss"u8.ToArray())),
                    "length limit" => transaction.SendAsync(bad, "second"),
                    "was deleted" => channel.CallAsync("queue.delete", "short"),
                    _ => transaction.SendAsync(good, new('x', 10_000)),
                };
                await failing;

                Assert.Matches($"^amqp:transaction:rollback .*{reason}", await transaction.DischargeAsync());

                Assert.Empty(await channel.DrainAsync("out"));
                Assert.Equal(1, (await source.NextAsync()).FailureCount);
            },
            ("amqp.transaction.bytes.max", "10000")
        );

    [Fact]
    public void A_commit_that_waits_for_a_full_subscriber_blocks_no_other_queue() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                var subscriber = await client.AttachAsync(JmsSource("prices", capabilities: "topic"));
                var (topic, queue) = (await client.SenderAsync(Prices), await client.SenderAsync("out"));
                var memory = broker.Node.Budgets!.AmqpTemporary;
                memory.Charge(memory.FreeBytes - 100_000);
                Task<string?> committing;
                do
                {
                    await channel.DrainAsync("out");
                    var transaction = await DeclareAsync(client);
                    await transaction.SendAsync(queue, "entry");
                    for (var i = 0; i < 20; i++)
                        await transaction.SendAsync(topic, "price");
                    committing = transaction.DischargeAsync();
                    await broker.Delay(Amqp10Nodes.Moment);
                } while (committing.IsCompleted && await committing is null);

                await channel.FillAsync("out", "not blocked");
                Assert.Equal(["not blocked"], await channel.DrainAsync("out"));

                await subscriber.TakeAsync();
                Assert.Null(await committing);
                Assert.Equal(["entry"], await channel.DrainAsync("out"));
            }
        );

    [Fact]
    public void A_send_with_a_delivery_time_arrives_only_after_its_commit_and_its_delay() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                var sender = await client.SenderAsync("out");
                var dueMs = broker.ClientTime.GetUtcNow().ToUnixTimeMilliseconds() + 10_000;
                foreach (var fails in new[] { true, false })
                {
                    var transaction = await DeclareAsync(client);
                    await transaction.SendAsync(
                        sender,
                        "later",
                        Described(Descriptor.MessageAnnotations, new Table { ["x-opt-delivery-time"] = dueMs })
                    );
                    await transaction.SendAsync(sender, "now");
                    Assert.Null(await transaction.DischargeAsync(fails));
                }

                Assert.Equal(["now"], await channel.DrainAsync("out"));
                await broker.Delay(TimeSpan.FromSeconds(12));
                Assert.Equal(["later"], await channel.DrainAsync("out"));
            }
        );

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_commit_reserves_memory_only_for_non_durable_subscribers(bool isDurable) =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                List<Amqp10Link> subscribers = [];
                for (var i = 0; i < 10; i++)
                    subscribers.Add(await client.AttachAsync(JmsSource("prices", isDurable: isDurable, capabilities: "topic")));
                var (memory, transaction) = (broker.Node.Budgets!.AmqpTemporary, await DeclareAsync(client));
                memory.Charge(memory.FreeBytes - 500_000);
                await transaction.SendAsync(await client.SenderAsync(Prices), new('x', 100_000));

                Assert.Matches(isDurable ? "^committed$" : "no memory for its copy", await transaction.DischargeAsync() ?? "committed");

                foreach (var subscriber in subscribers)
                    Assert.Equal(isDurable ? 1 : 0, (await subscriber.TakeAsync()).Count);
            }
        );

    [Fact]
    public void A_fan_out_beyond_the_memory_fails_at_once_and_frees_its_copies() =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                List<Amqp10Link> subscribers = [];
                for (var i = 0; i < 40; i++)
                    subscribers.Add(await client.AttachAsync(JmsSource("prices", capabilities: "topic")));
                var (memory, sender) = (broker.Node.Budgets!.AmqpTemporary, await client.SenderAsync(Prices));
                memory.Charge(memory.FreeBytes - 1_000_000);
                var (large, start) = (await DeclareAsync(client), broker.ClientTime.GetUtcNow());
                await large.SendAsync(sender, new('x', 30_000));

                Assert.Matches("pool 'AMQP temporary queues'.*memory limit", await large.DischargeAsync());

                Assert.InRange(broker.ClientTime.GetUtcNow() - start, TimeSpan.Zero, Amqp10Nodes.Moment);
                var (fitting, body) = (await DeclareAsync(client), new string('y', 20_000));
                await fitting.SendAsync(sender, body);
                Assert.Null(await fitting.DischargeAsync());
                foreach (var subscriber in subscribers)
                    Assert.Equal([body], await subscriber.TakeAsync());
            }
        );

    [Fact]
    public void A_commit_fails_if_another_consumer_has_received_its_message() =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                await channel.FillAsync(await channel.DeclareAsync("in", new() { ["x-consumer-timeout"] = 5_000 }), "order");
                var (slow, transaction) = (await client.ReceiverAsync("in"), await DeclareAsync(client));
                transaction.Settle(slow, await slow.NextAsync());
                await transaction.SendAsync(await client.SenderAsync("out"), "entry");
                await (await client.ReceiverAsync("in")).NextAsync();

                Assert.Matches("^amqp:transaction:rollback .*delivered again", await transaction.DischargeAsync());

                await channel.FillAsync("out", "not blocked");
                Assert.Equal(["not blocked"], await channel.DrainAsync("out"));
            }
        );

    [Fact]
    public void A_commit_includes_pipelined_sends_and_ignores_a_vanished_temporary_queue() =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                var temporary = await client.AttachAsync(Composite(Descriptor.Source, null, null, null, null, true));
                var (sender, transaction) = (await client.SenderAsync(null), await DeclareAsync(client));
                await transaction.SendAsync(sender, "reply", Composite(Descriptor.Properties, null, null, temporary.Terminus[0].Text));
                await temporary.DetachAsync();
                await transaction.SendAsync(sender, "late reply", Composite(Descriptor.Properties, null, null, temporary.Terminus[0].Text));
                var sending = transaction.SendAsync(sender, "entry", Composite(Descriptor.Properties, null, null, "new"));

                Assert.Null(await transaction.DischargeAsync());

                Assert.Equal(["entry"], await channel.DrainAsync("new"));
                await sending;
            }
        );

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void A_commit_ignores_acknowledgements_for_a_deleted_subscription(bool isDurable, bool sends) =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                var subscriber = await client.AttachAsync(JmsSource("prices", isDurable: isDurable, capabilities: ["topic", "shared"]));
                subscriber.Grant(1);
                await (await client.SenderAsync(Prices)).SendAsync("price");
                var (sender, transaction) = (await client.SenderAsync("out"), await DeclareAsync(client));
                transaction.Settle(subscriber, await subscriber.NextAsync());
                if (sends)
                    await transaction.SendAsync(sender, "entry");
                await subscriber.DetachAsync();
                await broker.Delay(Amqp10Nodes.Moment);

                Assert.Null(await transaction.DischargeAsync());

                Assert.Equal(sends ? ["entry"] : [], await channel.DrainAsync("out"));
            }
        );

    [Fact]
    public void Closing_the_coordinator_rolls_back_and_XA_and_unknown_ids_are_rejected() =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                var (source, transaction) = (await client.ReceiverAsync("in"), await DeclareAsync(client));
                await channel.FillAsync("in", "order");
                transaction.Settle(source, await source.NextAsync());
                Assert.Matches("XA", (await CallAsync(transaction.Coordinator, Composite(Descriptor.Declare, "xid")))[0][1].Text);
                Assert.Matches(
                    "^amqp:transaction:unknown-id",
                    await new Amqp10Transaction(transaction.Coordinator, default).DischargeAsync()
                );

                await transaction.Coordinator.DetachAsync();

                Assert.Equal(
                    "amqp:transaction:unknown-id",
                    (await transaction.SendAsync(await client.SenderAsync("in"), "late"))[0][0].Text
                );
                transaction.Settle(source, await source.NextAsync());
                Assert.Equal("End amqp:transaction:unknown-id", await source.ErrorAsync());
            }
        );

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Only_coordinated_commits_have_a_range_limit(bool isCoordinated) =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                const int Count = PreparedSettlements.RangesMax + 1;
                await (await client.SenderAsync(await channel.DeclareAsync("in"))).SendNumbersAsync(Count);
                var (source, transaction) = (await client.ReceiverAsync("in", Count), await DeclareAsync(client));
                await source.UntilAsync(() => source.Deliveries.Count == Count);
                for (var n = 0; n < Count; n++)
                    transaction.Settle(source, source.Deliveries.Dequeue(), n % 2 == 0 ? Descriptor.Accepted : Descriptor.Rejected);
                if (isCoordinated)
                    await transaction.SendAsync(await client.SenderAsync("out"), "entry");

                Assert.Matches(isCoordinated ? "at most 20000 ranges" : "^committed$", await transaction.DischargeAsync() ?? "committed");
            }
        );

    [Fact]
    public void Empty_and_single_write_transactions_need_no_coordinator()
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, async channel =>
        {
            var client = await cluster.OpenAmqp10Async(2);
            var (sender, receiver) = (await client.SenderAsync("jobs"), await client.ReceiverAsync("jobs"));
            for (var round = 0; round < 3; round++)
            {
                var (empty, sending, receiving) = (await DeclareAsync(client), await DeclareAsync(client), await DeclareAsync(client));
                await Task.WhenAll(sending.SendAsync(sender, "a"), sending.SendAsync(sender, "b"));
                Assert.Null(await empty.DischargeAsync() ?? await sending.DischargeAsync());
                receiving.Settle(receiver, await receiver.NextAsync());
                receiving.Settle(receiver, await receiver.NextAsync());
                Assert.Null(await receiving.DischargeAsync());
            }

            await client.CloseAsync();
            Assert.Empty(await channel.DrainAsync("jobs"));
        });
        Assert.Null(cluster.Image.FindTopic("__transaction_state"));
    }
}
