using LogCluster.Broker.Tests.Amqp;
using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Broker.Tests.Amqp10;

/// <summary>The addresses and annotations of ActiveMQ, Artemis and RabbitMQ 3.</summary>
[Trait("Category", "Slow")]
public sealed class DialectTests
{
    [Theory]
    [InlineData("queue://jobs", "jobs", 1)]
    [InlineData("jobs::jobs", "queue://jobs?consumer.priority=1&consumer.exclusive=true", 1)]
    [InlineData("/amq/queue/a%2Fb", "/queue/a%2Fb", 1)]
    [InlineData("/queue", "subject", 1)]
    [InlineData("/exchange/amq.direct", "/exchange/amq.direct/subject", 2)]
    [InlineData("/exchange/amq.topic/a.b", "/topic/a.*", 2)]
    [InlineData("topic://a.b.c", "topic://a.>", 2)]
    [InlineData("/topic/a.b", "a.#", 2)]
    [InlineData("prices", "topic://prices", 2)]
    [InlineData("prices", "prices::audit", 1)]
    [InlineData("VirtualTopic.a.b", "Consumer.audit.VirtualTopic.a.>", 1)]
    [InlineData("prices", "topic://#", 0)]
    [InlineData("jobs", "jobs?consumer.selector=JMSType%3D'other'", 0)]
    public void A_message_reaches_one_consumer_of_a_queue_or_all_subscribers(string target, string source, int count) =>
        Amqp10Nodes.Run(
            async (_, client, _) =>
            {
                var (first, second) = (await client.ReceiverAsync(source), await client.ReceiverAsync(source));
                var sender = await client.SenderAsync(target);
                Assert.Equal(
                    Descriptor.Accepted,
                    await sender.SendAsync("tea", Composite(Descriptor.Properties, null, null, null, "subject"))
                );
                Assert.Equal(count, (await first.TakeAsync()).Count + (await second.TakeAsync()).Count);
            }
        );

    [Theory]
    [InlineData("queue", "orders", "orders")]
    [InlineData("topic", "VirtualTopic.Shop.Order", "Consumer.orders.VirtualTopic.Shop.Order")]
    [InlineData("topic", "VirtualTopic.Shop.Order", "VirtualTopic.Shop.Order::Consumer.orders.VirtualTopic.Shop.Order")]
    public void MassTransit_endpoints_receive_what_was_sent_or_published_while_they_were_stopped(
        string kind,
        string target,
        string queue
    ) =>
        Amqp10Nodes.Run(
            async (_, client, _) =>
            {
                var source = JmsSource($"{queue}?consumer.prefetchSize=16", capabilities: "queue");
                await (await client.AttachAsync(source)).DetachAsync();
                await (await client.AttachAsync(Composite(Descriptor.Target, [target, .. new object?[5], kind]))).SendAsync("tea");
                Assert.Equal(["tea"], await (await client.AttachAsync(source)).TakeAsync());
            }
        );

    [Fact]
    public void Unsupported_forms_are_rejected_and_literal_names_stay_reachable() =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                const string Names = "a,b queue://a.> amqp://host/a a?consumer.retroactive=true ActiveMQ.Advisory.Queue /temp-queue/a a;{}";
                foreach (var name in Names.Split(' '))
                {
                    await channel.FillAsync(await channel.DeclareAsync(name), "tea");
                    Assert.Equal("Detach amqp:not-implemented", await client.ReceiverAsync(name).ErrorAsync());
                    Assert.Equal(["tea"], await (await client.ReceiverAsync($"/queues/{Uri.EscapeDataString(name)}")).TakeAsync());
                }

                var sender = await client.SenderAsync("jobs");
                foreach (var key in new[] { "AMQ_SCHEDULED_CRON", "AMQ_SCHEDULED_DELAY", "_AMQ_LVQ_NAME", "x-opt-scheduled-enqueue-time" })
                    Assert.Equal(Descriptor.Rejected, await sender.SendAsync("tea", Section(key, "text")));
                Assert.Equal(Descriptor.Accepted, await sender.SendAsync("tea", Section("AMQ_SCHEDULED_REPEAT", "0")));
                await client.ReceiverAsync("prices::audit");
                Assert.Equal("Detach amqp:precondition-failed", await client.ReceiverAsync("orders::audit").ErrorAsync());
                Assert.Equal("Detach amqp:precondition-failed", await client.ReceiverAsync("jobs?consumer.exclusive=true").ErrorAsync());
                Assert.Equal("Detach amqp:invalid-field", await client.AttachAsync(JmsSource("jobs", "AMQSize>1")).ErrorAsync());
                await client.AttachAsync(JmsSource("jobs", "name = 'AMQSize'"));
            }
        );

    [Fact]
    public void A_durable_source_subscribes_and_an_existing_queue_wins_unless_the_routing_type_differs() =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                var source = JmsSource("prices", isDurable: true);
                await (await client.AttachAsync(source, name: "audit")).DetachAsync(closes: false);
                var (anonymous, to) = (await client.SenderAsync(null), Composite(Descriptor.Properties, null, null, "prices"));
                await anonymous.SendAsync("topic", to);
                await anonymous.SendAsync("anycast", Section("x-opt-routing-type", 1), to);
                await anonymous.SendAsync("queue", to);
                await (await client.SenderAsync("prices")).SendAsync("multicast", Section("x-opt-routing-type", 0));

                Assert.Equal(["topic", "multicast"], await (await client.AttachAsync(source, name: "audit")).TakeAsync());
                Assert.Equal(["anycast", "queue"], await channel.DrainAsync("prices"));
            }
        );

    [Theory]
    [InlineData("x-opt-delivery-delay", false)]
    [InlineData("AMQ_SCHEDULED_DELAY", false)]
    [InlineData("_AMQ_SCHED_DELIVERY", true)]
    public void A_scheduled_message_waits(string key, bool isAbsolute) =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                var (sender, receiver) = (await client.SenderAsync("jobs"), await client.ReceiverAsync("jobs"));
                await sender.SendAsync(
                    "tea",
                    Section(key, 10_000 + (isAbsolute ? broker.ClientTime.GetUtcNow().ToUnixTimeMilliseconds() : 0))
                );
                Assert.Null(await receiver.NextAsync(TimeSpan.FromSeconds(9)));
                Assert.NotNull(await receiver.NextAsync(Amqp10Nodes.Moment));
            }
        );

    [Fact]
    public void A_duplicate_id_is_delivered_once_per_address_across_a_crash()
    {
        using var broker = AmqpNodes.One();
        broker.Run(() => SendAsync("a", "b", "a"));
        broker.Kill();
        broker.Start();
        broker.RunAmqp(async channel =>
        {
            await SendAsync("b", "c");
            await broker.Delay(TimeSpan.FromSeconds(10));
            Assert.Equal(["a", "b", "c"], await channel.DrainAsync("plain"));
            Assert.Equal(["a", "b", "c"], await channel.DrainAsync("transacted"));
        });

        async Task SendAsync(params string[] ids)
        {
            var client = await broker.OpenAmqp10Async();
            var transaction = await Amqp10Transaction.DeclareAsync(client);
            foreach (var id in ids)
            {
                Assert.Equal(Descriptor.Accepted, await (await client.SenderAsync("plain")).SendAsync(id, Section("_AMQ_DUPL_ID", id)));
                await transaction.SendAsync(await client.SenderAsync("transacted"), id, Section("_AMQ_DUPL_ID", id));
            }

            Assert.Null(await transaction.DischargeAsync());
        }
    }

    [Fact]
    public void Timestamps_are_distinct_ids_and_ids_do_not_reorder_a_group() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                var (sender, group) = (await client.SenderAsync("jobs"), Composite(Descriptor.Properties, [.. new object?[10], "group"]));
                for (byte number = 0; number < 10; number++)
                {
                    var timestamp = TypedValue.Read(new byte[] { (byte)FormatCode.Timestamp, 0, 0, 0, 0, 0, 0, 0, number });
                    await sender.SendAsync($"{number}", group, Section(number % 2 == 0 ? "_AMQ_DUPL_ID" : "other", timestamp));
                }

                await broker.Delay(TimeSpan.FromSeconds(10));
                Assert.Equal("0123456789", string.Concat(await channel.DrainAsync("jobs")));
            }
        );

    [Fact]
    public void Selectors_see_message_ids_and_annotations_as_in_Artemis() =>
        Amqp10Nodes.Run(
            async (_, client, _) =>
            {
                var receiver = await client.AttachAsync(JmsSource("jobs", "AMQUserID = 'ID:m1' AND \"m.xyz\" = 1"));
                await (await client.SenderAsync("jobs")).SendAsync("tea", Section("xyz", 1), Composite(Descriptor.Properties, "m1"));
                Assert.Equal(["tea"], await receiver.TakeAsync());
            }
        );

    private static TypedValue Section(string key, object value) =>
        Described(key[0] == 'x' ? Descriptor.MessageAnnotations : Descriptor.ApplicationProperties, new Table { [key] = value });
}
