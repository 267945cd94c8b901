using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Broker.Tests.Amqp10;

/// <summary>Selectors, browsers and message groups on queues.</summary>
[Trait("Category", "Slow")]
public sealed class CursorTests
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Acknowledgements_and_failures_beyond_the_window_survive_a_crash(bool hasPriorities) =>
        WithSmallWindow(() => SelectAndCrash(hasPriorities));

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_purge_keeps_unacknowledged_messages_beyond_the_window(bool hasPriorities) =>
        WithSmallWindow(() =>
        {
            using var broker = AmqpNodes.One();
            broker.RunAmqp(async channel =>
            {
                var client = await broker.OpenAmqp10Async();
                await (await client.SenderAsync(hasPriorities ? "jobs" : await channel.DeclareAsync("jobs"))).SendNumbersAsync(1_000);
                var holder = await client.AttachAsync(JmsSource("jobs", "n % 400 = 5"));
                await holder.FlowAsync(10, drains: true);

                Assert.Equal(997, (await channel.CallAsync("queue.purge", "jobs")).Number("messages"));

                holder.Settle(holder.Deliveries.ElementAt(1), Descriptor.Accepted);
                await holder.DetachAsync();
                Assert.Equal(2, await channel.CountAsync("jobs"));
            });
            broker.Kill();
            broker.Start();
            broker.RunAmqp(async channel => Assert.Equal(["5", "805"], await channel.DrainAsync("jobs")));
        });

    [Fact]
    public void A_long_selector_is_charged_until_its_link_closes() =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                var budgets = broker.Node.Budgets!;
                var link = await client.AttachAsync(JmsSource("jobs", $"n = {string.Join('+', new int[15_000])}"));
                Assert.Empty(await link.TakeAsync());
                Assert.All([budgets.AmqpObjects, budgets.Queues], budget => Assert.InRange(budget.UsedBytes, 3_000_000, 4_000_000));

                await link.DetachAsync();
                await broker.Delay(Amqp10Nodes.Moment);

                Assert.All([budgets.AmqpObjects, budgets.Queues], budget => Assert.InRange(budget.UsedBytes, 0, 500_000));
            }
        );

    private static void WithSmallWindow(Action test) =>
        Knob.With((name, _, real) => name.EndsWith("OpenRecordsMax", StringComparison.Ordinal) ? 200 : real, test);

    private static void SelectAndCrash(bool hasPriorities)
    {
        const int Count = 2_000;
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            var client = await broker.OpenAmqp10Async();
            await (
                await client.SenderAsync(hasPriorities ? "jobs" : await channel.DeclareAsync("jobs", new() { ["x-queue-type"] = "quorum" }))
            ).SendNumbersAsync(Count);
            Assert.Equal(500, (await (await client.AttachAsync(JmsSource("jobs", "n >= 1000 AND n % 2 = 0"))).TakeAsync()).Count);
            var failing = await client.AttachAsync(JmsSource("jobs", "n = 1501"));
            failing.Grant(3);
            for (var i = 0; i < 3; i++)
                failing.Settle(await failing.NextAsync(), Descriptor.Modified, true);
            await client.CloseAsync();
        });
        broker.Kill();
        broker.Start();
        broker.Run(async () =>
        {
            var rest = await (await broker.OpenAmqp10Async()).ReceiverAsync("jobs", credit: 0);
            await rest.FlowAsync(Count, drains: true);
            Assert.Equal(
                Enumerable.Range(0, Count).Where(n => n < 1_000 || n % 2 == 1),
                rest.Deliveries.Select(delivery => int.Parse(delivery.Body))
            );
            Assert.Equal(3, rest.Deliveries.Single(delivery => delivery.Body == "1501").FailureCount);
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Replies_are_found_behind_stale_ones_before_or_after_they_arrive(bool isTemporary) =>
        Amqp10Nodes.Run(
            async (_, client, _) =>
            {
                var sender = await client.AttachAsync(
                    Composite(Descriptor.Target, isTemporary ? null : "replies", null, null, null, isTemporary)
                );
                await sender.SendNumbersAsync(1_500, With(PropertyField.CorrelationId, "stale"));
                for (var id = 0; id < 4; id++)
                {
                    await sender.SendAsync("before", With(PropertyField.CorrelationId, $"{id}"));
                    var requester = await client.AttachAsync(JmsSource(sender.Terminus[0].Text!, $"JMSCorrelationID = '{id}'"));
                    Assert.Equal(["before"], await requester.TakeAsync());
                    requester.Grant(1);
                    await sender.SendAsync("after", With(PropertyField.CorrelationId, $"{id}"));
                    Assert.Equal("after", (await requester.NextAsync(Amqp10Nodes.Moment))?.Body);
                }
            }
        );

    [Fact]
    public void An_invalid_or_too_costly_selector_detaches_only_its_link() =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                Assert.Equal("Detach amqp:invalid-field", await client.AttachAsync(JmsSource("jobs", "n =")).ErrorAsync());
                var costly = await client.AttachAsync(JmsSource("jobs", $"s LIKE '%{new string('a', 9_000)}_b%'"));

                await (await client.SenderAsync("jobs")).SendAsync(
                    "job",
                    Described(Descriptor.ApplicationProperties, new Table { ["s"] = new string('a', 50_000) })
                );

                Assert.Equal("Detach amqp:resource-deleted", await costly.ErrorAsync());
                Assert.Equal(["job"], await channel.DrainAsync("jobs"));
            }
        );

    [Fact]
    public void A_browser_sees_the_delivery_order_once_across_a_failover()
    {
        using var cluster = AmqpNodes.Three();
        var (leader, browser) = (CreateQueue(cluster), (Amqp10Link)null!);
        cluster.Run(async () =>
        {
            var client = await cluster.OpenAmqp10Async((leader % 3) + 1);
            var sender = await client.SenderAsync("jobs");
            foreach (var body in "1a 7a 4a 7b 4b 1b".Split(' '))
                await sender.SendAsync(body, Composite(Descriptor.Header, true, body[0] - '0'));
            browser = await client.AttachAsync(JmsSource("jobs", copies: true));
            Assert.Equal(["7a", "7b", "4a"], await browser.TakeAsync(3));
        });
        cluster.Kill(leader);
        cluster.RunAmqp((leader % 3) + 1, async channel =>
        {
            Assert.Equal(["4b", "1a", "1b"], await browser.TakeAsync());
            Assert.Equal(6, await channel.CountAsync("jobs"));
        });
    }

    [Fact]
    public void A_busy_group_blocks_no_other_and_keeps_its_consumer_across_a_failover()
    {
        using var cluster = AmqpNodes.Three();
        var (leader, busy, other) = (CreateQueue(cluster), (Amqp10Link)null!, (Amqp10Link)null!);
        cluster.Run(async () =>
        {
            var client = await cluster.OpenAmqp10Async((leader % 3) + 1);
            var sender = await client.SenderAsync("jobs");
            await sender.SendNumbersAsync(2_000, With(PropertyField.GroupId, "large"));
            await sender.SendAsync("small", With(PropertyField.GroupId, "small"));
            (busy, other) = (
                await client.ReceiverAsync("jobs", 0),
                await (await cluster.OpenAmqp10Async(((leader + 1) % 3) + 1)).ReceiverAsync("jobs", 0)
            );
            Assert.Equal(["0"], await busy.TakeAsync(1));
            Assert.Equal(["small"], await other.TakeAsync());
        });
        cluster.Kill(leader);
        cluster.Run(async () =>
        {
            await cluster.Delay(TimeSpan.FromSeconds(20));
            Assert.Empty(await other.TakeAsync());
            await busy.FlowAsync(2, drains: true);
            await busy.DetachAsync();
            Assert.Equal(Enumerable.Range(1, 1_999), (await other.TakeAsync()).Select(int.Parse));
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_browser_gets_settled_copies_only_on_request(bool isPreSettled) =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                var browser = await client.AttachAsync(JmsSource("jobs", copies: true), isPreSettled);
                await channel.FillAsync("jobs", "tea");
                browser.Grant(1);
                var copy = await browser.NextAsync();
                browser.Settle(copy, Descriptor.Accepted);
                await browser.DetachAsync();
                Assert.Equal((isPreSettled, 1), (copy.IsSettled, await channel.CountAsync("jobs")));
            }
        );

    [Fact]
    public void A_redelivery_delay_pauses_only_its_own_group() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                await channel.DeclareAsync(
                    "jobs",
                    new()
                    {
                        ["x-queue-type"] = "quorum",
                        ["x-delayed-retry-type"] = "failed",
                        ["x-delayed-retry-min"] = 1_000,
                    }
                );
                var (sender, receiver) = (await client.SenderAsync("jobs"), await client.ReceiverAsync("jobs", credit: 1));
                await sender.SendNumbersAsync(3, With(PropertyField.GroupId, "a"));
                await sender.SendAsync("other", With(PropertyField.GroupId, "b"));
                receiver.Settle(await receiver.NextAsync(), Descriptor.Modified, true);
                Assert.Equal(["other"], await receiver.TakeAsync());
                await broker.Delay(Amqp10Nodes.Moment);
                Assert.Equal(["0", "1", "2"], await receiver.TakeAsync());
            },
            ("amqp.quorum.queue.behavior", "4.3")
        );

    [Fact]
    public void Messages_with_one_delivery_time_retain_their_order_even_after_that_time() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                var (sender, delay) = (await client.SenderAsync("jobs"), broker.ClientTime.DeliveryDelayOf(seconds: 1));
                for (var n = 0; n < 300; n++)
                {
                    sender.Transfer(Message($"{n}", delay));
                    await broker.Delay(TimeSpan.FromMilliseconds(4));
                }

                await broker.Delay(Amqp10Nodes.Moment);
                Assert.Equal(Enumerable.Range(0, 300), (await channel.DrainAsync("jobs")).Select(int.Parse));
            }
        );

    [Theory]
    [InlineData("jobs", null)]
    [InlineData("jobs", "JMSPriority < 9")]
    [InlineData("topic://prices", null)]
    public void Priorities_apply_to_the_whole_backlog_with_groups_and_selectors(string address, string? selector) =>
        WithSmallWindow(() =>
            Amqp10Nodes.Run(
                async (_, client, _) =>
                {
                    var (receiver, sender) = (await client.AttachAsync(JmsSource(address, selector)), await client.SenderAsync(address));
                    await sender.SendAsync("grouped", With(PropertyField.GroupId, "a"));
                    Assert.Equal(["grouped"], await receiver.TakeAsync());
                    foreach (var priority in new[] { 1, 5, 8 })
                        await sender.SendNumbersAsync(500, Composite(Descriptor.Header, true, priority));
                    receiver.Grant(1);
                    receiver.Settle(await receiver.NextAsync(), Descriptor.Released);

                    await receiver.FlowAsync(2_000, drains: true);
                    var order = receiver.Deliveries.Select(one => (-one.Sections.Priority, int.Parse(one.Body))).ToList();
                    Assert.Equal(1_500, order.Count);
                    Assert.Equal(order.Order(), order);
                }
            )
        );

    [Theory]
    [InlineData(1)]
    [InlineData(40)]
    public void Consumers_with_and_without_a_selector_share_the_messages(int burst) =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                var (plain, selective) = (await client.ReceiverAsync("jobs"), await client.AttachAsync(JmsSource("jobs", "n >= 0")));
                selective.Grant(100);
                var sender = await client.SenderAsync("jobs");
                for (var sent = 0; sent < 40; sent += burst)
                    await sender.SendNumbersAsync(burst);
                await broker.Delay(Amqp10Nodes.Moment);
                Assert.All([plain, selective], link => Assert.InRange(link.Deliveries.Count, 15, 25));
            }
        );

    private static TypedValue With(PropertyField field, string value) =>
        Composite(Descriptor.Properties, [.. new object?[(int)field], value]);

    /// <summary>Creates the queue jobs, and returns its leader.</summary>
    private static int CreateQueue(TestCluster cluster)
    {
        cluster.Run(async () => await (await cluster.OpenAmqp10Async(1)).SenderAsync("jobs"));
        return cluster.Image.FindTopic("jobs-queue")!.Partitions[0].Leader.Value;
    }
}
