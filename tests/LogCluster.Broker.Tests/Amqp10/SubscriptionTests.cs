using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Backups;
using LogCluster.Broker.Tests.Support;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Broker.Tests.Amqp10;

/// <summary>Topic subscriptions, client ids and delivery delays.</summary>
[Trait("Category", "Slow")]
public sealed class SubscriptionTests
{
    private const string Prices = "/exchanges/amq.topic/prices";

    [Fact]
    public void A_durable_subscription_collects_until_it_is_replaced_or_unsubscribed() =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                var (shop, sender) = (await broker.OpenAmqp10Async(clientId: "shop"), await TopicAsync(client));
                await (await DurableAsync(shop, "n > 0")).DetachAsync(closes: false);
                await sender.SendNumbersAsync(3);

                var resumed = await DurableAsync(shop, "n > 0");
                Assert.Equal(["1"], await resumed.TakeAsync(1));
                Assert.Equal("Detach amqp:resource-locked", await DurableAsync(shop, "n > 0").ErrorAsync());
                Assert.Equal("Detach amqp:resource-locked", await DurableAsync(shop, "n > 1").ErrorAsync());
                await resumed.DetachAsync(closes: false);
                var replaced = await DurableAsync(shop, "n > 1");
                Assert.Empty(await replaced.TakeAsync());
                await replaced.DetachAsync(closes: false);

                var found = await shop.AttachAsync(default, name: "audit");
                Assert.Equal(("prices", "n > 1"), (found.Terminus[0].Text, found.Terminus[7]["jms-selector"].Text));
                await found.DetachAsync();
                Assert.Equal("Detach amqp:not-found", await shop.AttachAsync(default, name: "audit").ErrorAsync());
            }
        );

    [Fact]
    public void A_subscription_cannot_be_unbound_from_its_topic() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                const string Queue = "amq.sub.shop.audit";
                var link = await DurableAsync(await broker.OpenAmqp10Async(clientId: "shop"));
                await channel.BindAsync(Queue, "amq.topic", "other");
                await channel.CallAsync("queue.unbind", Queue, "amq.topic", "other");

                Assert.Equal(406, await channel.CallAsync("queue.unbind", Queue, "amq.topic", "prices").RefusalAsync());

                await (await TopicAsync(client)).SendAsync("price");
                Assert.Equal(["price"], await link.TakeAsync());
            }
        );

    [Fact]
    public void Similar_names_are_different_subscriptions_with_their_own_dead_letter_queues() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                List<Amqp10Link> links = [];
                foreach (
                    var (id, name) in new[]
                    {
                        ("x", "a.b"),
                        ("x.a", "b"),
                        ("y", "DLQ"),
                        ($"{new string('é', 300)}1", "n"),
                        ($"{new string('é', 300)}2", "n"),
                    }
                )
                    links.Add(await DurableAsync(await broker.OpenAmqp10Async(clientId: id), name: name));

                await (await TopicAsync(client)).SendAsync("poison");
                foreach (var link in links)
                {
                    link.Grant(1);
                    link.Settle(await link.NextAsync(), Descriptor.Rejected);
                }

                await broker.Delay(Amqp10Nodes.Moment);
                Assert.Equal(["poison"], await channel.DrainAsync("amq.sub.x.a%2Eb.DLQ"));
                Assert.Equal(["poison"], await channel.DrainAsync("amq.sub.y.%44LQ.DLQ"));
                Assert.Equal(403, await channel.DeclareAsync("amq.sub.z.z").RefusalAsync());
            }
        );

    [Fact]
    public void A_shared_subscription_outlives_the_node_of_its_first_consumer_and_ends_with_its_last()
    {
        using var cluster = AmqpNodes.Three();
        var (source, second) = (JmsSource("prices", capabilities: ["topic", "shared", "global"]), (Amqp10Link)null!);
        cluster.Run(async () =>
        {
            var first = await cluster.OpenAmqp10Async(1, "a");
            await first.AttachAsync(source, name: "s|global-volatile1");
            await (await TopicAsync(first)).SendNumbersAsync(2);
            second = await (await cluster.OpenAmqp10Async(2, "b")).AttachAsync(source, name: "s|global-volatile2");
        });
        cluster.Kill(1);
        cluster.Run(async () =>
        {
            await cluster.Delay(TimeSpan.FromSeconds(20));
            Assert.Equal(["0"], await second.TakeAsync(1));
            await second.DetachAsync();
            Assert.Empty(await (await (await cluster.OpenAmqp10Async(3)).AttachAsync(source, name: "s|global-volatile1")).TakeAsync());
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void No_local_omits_only_the_own_messages(bool isDurable) =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                var shop = await broker.OpenAmqp10Async(clientId: "shop");
                var link = await shop.AttachAsync(JmsSource("prices", isDurable: isDurable, noLocal: true, capabilities: "topic"));

                await (await TopicAsync(shop)).SendAsync("own");
                await (await TopicAsync(client)).SendAsync("other");

                Assert.Equal(["other"], await link.TakeAsync());
            }
        );

    [Fact]
    public void A_full_subscriber_stops_its_publisher_and_loses_nothing()
    {
        const int Count = 8_000;
        using var broker = AmqpNodes.One();
        broker.Run(async () =>
        {
            var client = await broker.OpenAmqp10Async();
            var link = await client.AttachAsync(JmsSource("prices", capabilities: "topic"));
            var memory = broker.Node.Budgets!.AmqpTemporary;
            memory.Charge(memory.FreeBytes - 100_000);
            var sending = (await TopicAsync(client)).SendNumbersAsync(Count);
            await broker.Delay(TimeSpan.FromSeconds(10));
            Assert.False(sending.IsCompleted);

            link.Grant(Count);
            for (var n = 0; n < Count; n++)
            {
                var delivery = await link.NextAsync();
                Assert.Equal($"{n}", delivery.Body);
                link.Settle(delivery, Descriptor.Accepted);
            }
        });
    }

    [Fact]
    public void A_client_id_is_unique_in_the_cluster_until_its_connection_or_node_ends()
    {
        using var cluster = AmqpNodes.Three();
        cluster.Run(async () =>
        {
            var rivals = Enumerable.Range(0, 6).Select(index => cluster.OpenAmqp10Async((index % 3) + 1, "shop")).ToList();
            await Task.WhenAny(Task.WhenAll(rivals));
            Assert.Equal("Close amqp:invalid-field", await rivals.First(rival => rival.IsFaulted).ErrorAsync());
            await (await Assert.Single(rivals, rival => rival.IsCompletedSuccessfully)).CloseAsync();
            await cluster.OpenAmqp10Async(1, "shop");
        });
        cluster.Kill(1);
        cluster.Run(() => cluster.OpenAmqp10Async(2, "shop"));
    }

    [Fact]
    public void A_delayed_message_survives_a_crash_and_reaches_the_subscriptions_of_its_send_time()
    {
        using var broker = AmqpNodes.One();
        var due = broker.ClientTime.GetUtcNow().AddSeconds(40);
        broker.Run(async () =>
        {
            var shop = await broker.OpenAmqp10Async(clientId: "shop");
            await DurableAsync(shop, name: "kept");
            var recreated = await DurableAsync(shop, name: "recreated");
            await (await shop.SenderAsync(Prices)).SendNumbersAsync(
                1,
                Described(Descriptor.MessageAnnotations, new Table { ["x-opt-delivery-time"] = due.ToUnixTimeMilliseconds() })
            );
            await recreated.DetachAsync();
            Assert.Equal("Detach amqp:unauthorized-access", await shop.SenderAsync("/exchanges/amq.delay").ErrorAsync());
        });
        broker.Kill();
        broker.Start();
        broker.Run(async () =>
        {
            var shop = await broker.OpenAmqp10Async(clientId: "shop");
            var (kept, recreated) = (await DurableAsync(shop, name: "kept"), await DurableAsync(shop, name: "recreated"));
            kept.Grant(1);
            var delivery = await kept.NextAsync();
            Assert.InRange(broker.ClientTime.GetUtcNow(), due.AddMilliseconds(-1), due.AddSeconds(1));
            Assert.Equal(("0", "prices"), (delivery.Body, delivery.Sections.Annotations["x-routing-key"].Text));
            await broker.Delay(Amqp10Nodes.Moment);
            Assert.Empty(await recreated.TakeAsync());
        });
    }

    [Fact]
    public void A_restore_brings_back_a_subscription_with_its_selector_backlog_and_delayed_messages()
    {
        using var source = BackedUpCluster.WithBackup(1);
        source.Run(async () =>
        {
            var shop = await source.OpenAmqp10Async(1, "shop");
            var (link, sender) = (await DurableAsync(shop, "n > 0"), await TopicAsync(shop));
            await sender.SendNumbersAsync(3);
            Assert.Equal(["1"], await link.TakeAsync(1));
            var dueMs = source.ClientTime.GetUtcNow().AddMinutes(1).ToUnixTimeMilliseconds();
            await sender.SendNumbersAsync(2, Described(Descriptor.MessageAnnotations, new Table { ["x-opt-delivery-time"] = dueMs }));
            await shop.CloseAsync();
            await source.BackUpAsync();
        });
        using (var early = source.Successor(1))
        {
            early.Run(async () =>
            {
                var resubscribed = await DurableAsync(await early.OpenAmqp10Async(1, "shop"), "n > 0");
                BackedUpCluster.ExpectSentence((await early.RestoreAsync(BackedUpCluster.Everything())).Differences, "Conflict");
                resubscribed.Grant(1);
                Assert.Equal("1", (await resubscribed.NextAsync(TimeSpan.FromMinutes(2)))?.Body);
            });
        }

        using var target = source.Successor(1);
        target.Run(async () =>
        {
            await target.RestoreAsync(BackedUpCluster.Everything());
            await target.Delay(TimeSpan.FromMinutes(2));
            var shop = await target.OpenAmqp10Async(1, "shop");
            await (await TopicAsync(shop)).SendNumbersAsync(4);
            Assert.Equal(["2", "1", "1", "2", "3"], await (await DurableAsync(shop, "n > 0")).TakeAsync());

            var alone = await target.RestoreAsync(
                new()
                {
                    Scope = RestoreScope.Queue,
                    Name = "amq.sub.shop.audit",
                    NewName = "copy",
                    Address = BackedUpCluster.Everything().Address,
                }
            );
            Assert.Empty(alone.Differences);
            await target.Delay(Amqp10Nodes.Moment);
            Assert.Equal(["2", "1"], await (await target.OpenAmqpAsync(1)).DrainAsync("copy"));
        });
    }

    [Fact]
    public void Oversized_client_ids_names_and_selectors_are_rejected() =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                var text = new string('é', 17_000);
                Assert.Equal("Close amqp:invalid-field", await broker.OpenAmqp10Async(clientId: text).ErrorAsync());
                Assert.Equal("Detach amqp:invalid-field", await DurableAsync(client, name: text).ErrorAsync());
                Assert.Equal("Detach amqp:invalid-field", await DurableAsync(client, $"s = '{text}'").ErrorAsync());
                Assert.Equal("Detach amqp:invalid-field", await client.AttachAsync(JmsSource("jobs", $"s = '{text}'")).ErrorAsync());
            }
        );

    [Theory]
    [InlineData(200, 50)]
    [InlineData(50_000, 1)]
    public void Costly_selectors_neither_fail_nor_throttle_a_publisher_and_miss_no_match(int valueLength, int count) =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                var (shop, value) = (await broker.OpenAmqp10Async(clientId: "shop"), new string('a', valueLength));
                List<Amqp10Link> links =
                [
                    await DurableAsync(shop, name: "all"),
                    await DurableAsync(shop, $"s LIKE '%{new string('a', 9_000)}b%' OR s LIKE '%a'", "literal"),
                    await DurableAsync(shop, $"s LIKE '%{new string('_', 100)}b%' OR s LIKE '%a'", "wildcards"),
                    await DurableAsync(
                        shop,
                        $"{string.Concat(Enumerable.Range(0, 2_000).Select(n => $"p{n} = 1 OR "))}s LIKE '%a'",
                        "names"
                    ),
                ];
                var (sender, start) = (await TopicAsync(client), broker.ClientTime.GetUtcNow());

                for (var i = 0; i < count; i++)
                {
                    var outcome = await sender.SendAsync("price", Described(Descriptor.ApplicationProperties, new Table { ["s"] = value }));
                    Assert.Equal(Descriptor.Accepted, outcome);
                }

                Assert.InRange(broker.ClientTime.GetUtcNow() - start, TimeSpan.Zero, TimeSpan.FromSeconds(1));
                foreach (var link in links)
                    Assert.Equal(count, (await link.TakeAsync()).Count);
            }
        );

    [Fact]
    public void A_selector_beyond_the_budget_of_its_topic_is_rejected_and_replaces_nothing() =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                var (shop, costly) = (await broker.OpenAmqp10Async(clientId: "shop"), $"s LIKE '%{new string('_', 300)}b%'");
                await (await DurableAsync(shop, "n >= 0")).DetachAsync(closes: false);
                await (await TopicAsync(client)).SendNumbersAsync(1);
                var rivals = Enumerable.Range(0, 3).Select(_ => SubscribeAsync("prices", costly)).ToList();
                await Task.WhenAny(Task.WhenAll(rivals));
                var admitted = await Assert.Single(rivals, rival => rival.IsCompletedSuccessfully);

                var replacing = DurableAsync(shop, costly);
                Assert.Equal("Detach amqp:precondition-failed", await replacing.ErrorAsync());
                Assert.Contains("too costly for the topic 'prices'", replacing.Exception!.Message);
                Assert.Equal(["0"], await (await DurableAsync(shop, "n >= 0")).TakeAsync());
                Assert.Equal("Detach amqp:precondition-failed", await SubscribeAsync("#", costly).ErrorAsync());
                await SubscribeAsync("prices", "s LIKE '%a cheap pattern%'");
                await SubscribeAsync("orders", costly);
                await admitted.DetachAsync();
                await SubscribeAsync("prices", costly);

                Task<Amqp10Link> SubscribeAsync(string topic, string selector) =>
                    client.AttachAsync(JmsSource(topic, selector, capabilities: "topic"));
            }
        );

    [Fact]
    public void A_binding_cannot_add_a_costly_selector_to_another_topic() =>
        Amqp10Nodes.Run(
            async (broker, _, channel) =>
            {
                await DurableAsync(await broker.OpenAmqp10Async(clientId: "shop"), "s LIKE '%a_b%'");

                Assert.Equal(406, await channel.BindAsync("amq.sub.shop.audit", "amq.topic", "orders").RefusalAsync());
                var other = await broker.OpenAmqpAsync();
                await other.DeclareExchangeAsync("prices", "fanout");
                Assert.Equal(406, await other.BindAsync("amq.sub.shop.audit", "prices").RefusalAsync());
            }
        );

    private static Task<Amqp10Link> TopicAsync(Amqp10Client client) =>
        client.AttachAsync(Composite(Descriptor.Target, ["prices", .. new object?[5], "topic"]));

    private static Task<Amqp10Link> DurableAsync(Amqp10Client client, string? selector = null, string name = "audit") =>
        client.AttachAsync(JmsSource("prices", selector, copies: true, isDurable: true, capabilities: "topic"), name: name);
}
