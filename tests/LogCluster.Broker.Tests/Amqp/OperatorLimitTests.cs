using LogCluster.Admin.Queues;
using LogCluster.Broker.Tests.Amqp10;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Forwarding;
using LogCluster.QueueService.Leaders;
using LogCluster.QueueService.Publishing;
using LogCluster.Simulation.Amqp;
using LogCluster.Wording;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>The length limit of an operator policy applies to dead letters and delayed messages, and loses none.</summary>
[Trait("Category", "Slow")]
public sealed class OperatorLimitTests : RabbitUserFixture
{
    private const int Limit = 5;

    private static readonly string[] Bodies = [.. Enumerable.Range(10, 40).Select(n => $"{n}")];
    private static readonly Table Delayed = new() { ["headers"] = new Table { ["x-delay"] = 2_000 } };

    public OperatorLimitTests()
    {
        Expect(201, "admin", "PUT permissions/bank/shop", All);
        Cap($"\"max-length\":{Limit}");
    }

    [Theory]
    [InlineData(false, "\"max-length\":5")]
    [InlineData(true, "\"max-length\":5")]
    [InlineData(false, "\"max-length-bytes\":10")]
    public void Dead_letters_wait_at_their_source_which_rejects_publishers(bool isTemporary, string limit)
    {
        Cap(limit);
        Run(async shop =>
        {
            await shop.DeclareAsync("capped", exclusive: isTemporary);
            await shop.DeclareAsync("second", To("capped", ttlMs: 0));
            await shop.FillAsync(await shop.DeclareAsync("first", To("second", ttlMs: 500)), Bodies);
            await WaitAsync(5);

            Assert.Equal(Limit, await shop.CountAsync("capped"));
            Assert.False(await shop.PublishAsync("", "second", "no"));
            Assert.False(await shop.PublishAsync("", "first", "no"));
            var client = await Node.Broker.OpenAmqp10Async(new("shop", "p", "bank"));
            var transaction = await Amqp10Transaction.DeclareAsync(client);
            await transaction.SendAsync(await client.SenderAsync("first"), "no");
            Assert.Contains("operator policy", await transaction.DischargeAsync(), StringComparison.Ordinal);

            Assert.Equal(Bodies, await DrainSlowlyAsync(shop));
            Assert.True(await shop.PublishAsync("", "first", "ok"));
        });
        Assert.Contains(Node.Broker.Log, line => line.Message.Contains("limit of its operator policy", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Waiting_dead_letters_survive_a_restart_and_move_when_the_limit_is_removed(bool isClean)
    {
        string[] many = [.. Enumerable.Range(0, 3_000).Select(n => $"{n}")];
        Run(async shop =>
        {
            await shop.DeclareAsync("capped", new() { ["x-max-length"] = 2, ["x-overflow"] = "reject-publish" });
            await shop.FillAsync(await shop.DeclareAsync("source", To("capped", ttlMs: 5_000)), many);
            await WaitAsync(10);
        });
        Node.Restart(isClean);
        Node.Wait(5);
        Run(async shop => Assert.Equal((Limit, false), (await shop.CountAsync("capped"), await shop.PublishAsync("", "source", "no"))));
        Expect(204, "admin", "DELETE operator-policies/bank/cap");
        Node.Wait(5);
        Run(async shop => Assert.Equal(many, await shop.DrainAsync("capped")));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_retry_cycle_of_full_queues_drains(bool isTemporary) =>
        Run(async shop =>
        {
            await shop.DeclareAsync("capped", To("capped-retry", ttlMs: null), exclusive: isTemporary);
            await shop.DeclareAsync("capped-retry", To("capped", ttlMs: 2_000), exclusive: isTemporary);
            await shop.FillAsync(await shop.DeclareAsync("feed", To("capped", ttlMs: 500)), Bodies);
            var attempts = Bodies.ToDictionary(body => body, _ => 0);
            for (var round = 0; round < 1_000 && attempts.Values.Sum() < 3 * Bodies.Length; round++)
            {
                // The worker pauses now and then, so that both queues have waiting messages at once.
                await WaitAsync(round % 20 == 0 ? 3 : 0.05);
                if (await shop.GetAsync("capped") is not { } delivery)
                    continue;
                if (++attempts[delivery["body"]] < 3)
                    shop.Reject(delivery, requeue: false);
                else
                    shop.Ack(delivery);
            }

            Assert.All(attempts.Values, count => Assert.Equal(3, count));
            Assert.Empty(await DrainSlowlyAsync(shop));
            Assert.True(await shop.PublishAsync("", "capped", "ok"));
        });

    [Fact]
    public void A_delayed_exchange_waits_and_rejects_publishers() =>
        Run(async shop =>
        {
            await shop.DeclareExchangeAsync("later", "x-delayed-message", new() { ["x-delayed-type"] = "fanout" });
            await shop.BindAsync(await shop.DeclareAsync("capped"), "later");
            await Task.WhenAll(Bodies.Select(body => shop.PublishAsync("later", "", body, Delayed)));
            await WaitAsync(5);
            Assert.False(await shop.PublishAsync("later", "", "no", Delayed));
            Assert.Equal(Bodies, (await DrainSlowlyAsync(shop)).Order(StringComparer.Ordinal));
        });

    [Fact]
    public void A_delivery_delay_is_rejected_only_for_the_full_queue() =>
        Run(async shop =>
        {
            var (client, time) = (await Node.Broker.OpenAmqp10Async(new("shop", "p", "bank")), Node.Broker.ClientTime);
            var sender = await client.SenderAsync("capped");
            await sender.SendNumbersAsync(20, time.DeliveryDelayOf(5));
            await WaitAsync(10);
            Assert.Equal(Descriptor.Rejected, await sender.SendAsync("no", time.DeliveryDelayOf(1)));
            Assert.Equal(Descriptor.Accepted, await (await client.SenderAsync("other")).SendAsync("ok", time.DeliveryDelayOf(1)));
            Assert.Equal(20, (await DrainSlowlyAsync(shop)).Count);
            Assert.Equal(1, await shop.CountAsync("other"));
        });

    [Fact]
    public void A_delayed_exchange_accepts_messages_for_other_queues_and_is_flushed_before_its_deletion() =>
        Run(async shop =>
        {
            await DeclareRetryExchangeAsync(shop, isDelayed: true);
            await shop.BindAsync(await shop.DeclareAsync("other"), "retry", "other");
            await Task.WhenAll(Bodies.Select(body => shop.PublishAsync("retry", "", body, Delayed)));
            await WaitAsync(5);
            Assert.False(await shop.PublishAsync("retry", "", "no", Delayed));
            Assert.True(await shop.PublishAsync("retry", "other", "ok", Delayed));
            await WaitAsync(5);
            await shop.CallAsync("exchange.delete", "retry");
            Assert.Equal((Bodies.Length, 1), (await shop.CountAsync("capped"), await shop.CountAsync("other")));
        });

    [Fact]
    public void Purging_and_deleting_a_source_lose_no_dead_letters()
    {
        Run(shop => BlockSourceAsync(shop, Bodies));
        Expect(204, "admin", "DELETE queues/bank/source/contents");
        Expect(400, "admin", "DELETE queues/bank/source?if-empty=true");
        Run(shop => Assert.ThrowsAnyAsync<Exception>(() => shop.CallAsync("queue.delete", "source", false, true)));
        Run(async shop => Assert.Equal(Limit, await shop.CountAsync("capped")));
        Expect(204, "admin", "DELETE queues/bank/source");
        Run(async shop => Assert.Equal(Bodies, await shop.DrainAsync("capped")));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_dead_letters_of_an_exclusive_source_outlive_its_connection(bool byShutdown)
    {
        Run(async shop =>
        {
            await BlockSourceAsync(shop, Bodies, isExclusive: true);
            if (!byShutdown)
                await shop.Client.CloseAsync();
        });
        if (byShutdown)
            Node.Restart(true);
        Node.Wait(5);
        Run(async shop => Assert.Equal(Bodies, await DrainSlowlyAsync(shop)));
        Expect(404, "admin", "GET queues/bank/source");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_source_remains_while_its_dead_letters_exceed_the_flush_reserve(bool isExclusive)
    {
        string[] many = [.. Enumerable.Range(0, 1_200).Select(n => $"{n}")];
        Run(async shop =>
        {
            // Dead letters wait in an exclusive source only for a temporary target on the same node.
            await shop.DeclareAsync("capped", autoDelete: isExclusive);
            await shop.FillAsync(await shop.DeclareAsync("source", To("capped", ttlMs: 5_000), isExclusive), many);
            await WaitAsync(10);
            var error = await Assert.ThrowsAnyAsync<Exception>(() => shop.CallAsync("queue.delete", "source"));
            Assert.Contains("operator policy", error.Message, StringComparison.Ordinal);
            await shop.Client.CloseAsync();
        });
        Run(shop => shop.DeclareAsync("starts-maintenance"));
        Node.Wait(10);
        Run(async shop => Assert.Equal(Limit + QueueCapacityCheck.FlushReserve.Messages, await shop.CountAsync("capped")));
        Expect(204, "admin", "DELETE operator-policies/bank/cap");
        Node.Wait(5);
        Run(async shop => Assert.Equal(many, await shop.DrainAsync("capped")));
        Expect(isExclusive ? 404 : 204, "admin", "DELETE queues/bank/source");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_worker_can_republish_before_it_acknowledges_but_the_cycle_stays_bounded(bool isDelayed) =>
        Run(async shop =>
        {
            var publisher = await OpenAsync("bank");
            await DeclareRetryExchangeAsync(shop, isDelayed);
            await Task.WhenAll(Bodies.Select(RetryAsync));
            await WaitAsync(5);
            var first = (await shop.GetAsync("capped"))!;
            var confirms = await Task.WhenAll(Enumerable.Repeat("flood", 2 * RetryAllowance.Slack).Select(RetryAsync));
            Assert.Equal(RetryAllowance.Slack + 1, confirms.Count(isAccepted => isAccepted));
            shop.Ack(first);
            for (var round = 0; round < 50; round++)
            {
                await WaitAsync(0.3);
                var delivery = (await shop.GetAsync("capped"))!;
                Assert.False(await publisher.PublishAsync("", "capped", "new"));
                Assert.True(await RetryAsync(delivery["body"]));
                Assert.False(await RetryAsync("extra"));
                shop.Ack(delivery);
            }

            Task<bool> RetryAsync(string body) => publisher.PublishAsync("retry", "", body, Delayed);
        });

    [Fact]
    public void A_relayed_dead_letter_keeps_its_history_and_the_largest_headers() =>
        Run(async shop =>
        {
            await shop.FillAsync(await shop.DeclareAsync("capped"), Bodies[..Limit]);
            await shop.DeclareExchangeAsync("dead", "fanout");
            await shop.BindAsync("capped", "dead");
            await shop.BindAsync(await shop.DeclareAsync("control"), "dead");
            await shop.DeclareAsync("source", new() { ["x-dead-letter-exchange"] = "dead", ["x-message-ttl"] = 5_000 }, exclusive: true);
            for (var bytes = 130_400; bytes < 130_900; bytes += 50)
                Assert.True(
                    await shop.PublishAsync("", "source", "big", new() { ["headers"] = new Table { ["h"] = new string('x', bytes) } })
                );
            await WaitAsync(20);
            for (var i = 0; i < Limit; i++)
                await shop.GetAsync("capped", noAck: true);
            for (var i = 0; i < 10; i++)
            {
                await WaitAsync(1);
                var (direct, relayed) = ((await shop.GetAsync("control", noAck: true))!, (await shop.GetAsync("capped", noAck: true))!);
                Assert.Equal(("big", "dead", direct["headers"].Length), (relayed["body"], relayed["exchange"], relayed["headers"].Length));
            }
        });

    [Fact]
    public void An_auto_delete_delayed_exchange_outlives_its_last_binding_until_its_messages_have_moved()
    {
        Run(async shop =>
        {
            Table type = new() { ["x-delayed-type"] = "fanout" };
            await shop.CallAsync("exchange.declare", "later", "x-delayed-message", false, true, true, false, false, type);
            await shop.BindAsync(await shop.DeclareAsync("capped"), "later");
            Assert.DoesNotContain(
                false,
                await Task.WhenAll(Enumerable.Range(0, 1_200).Select(_ => shop.PublishAsync("later", "", "m", Delayed)))
            );
            await WaitAsync(5);
            await shop.CallAsync("queue.unbind", "capped", "later", "");
            await WaitAsync(10);
        });
        Node.Restart();
        Node.Wait(10);
        Expect(200, "admin", "GET exchanges/bank/later");
        var deletion = Node.Call(new DeleteTopicsRequest { TopicNames = ["bank.later-delayed"] }, version: 5);
        Assert.Equal(ErrorCode.PolicyViolation, deletion.Responses[0].ErrorCode);
        Cap("\"max-length\":500");
        Node.Wait(10);
        Run(async shop => Assert.Equal(1_200, await shop.CountAsync("capped")));
        Expect(404, "admin", "GET exchanges/bank/later");
    }

    [Fact]
    public void Kafka_producers_are_rejected_at_the_limit_and_by_a_blocked_source()
    {
        Run(shop => BlockSourceAsync(shop, Bodies));
        Run(shop => shop.DeclareAsync("capped2"));
        Assert.Equal(ErrorCode.PolicyViolation, Produce("source", Batches.Of("no")));
        Assert.Equal(ErrorCode.PolicyViolation, Produce("capped2", Batches.Of(Bodies)));
        var end = Node.Begin("bank.capped2-queue", "open");
        for (var attempt = 0; attempt < 2; attempt++)
            Assert.Equal(ErrorCode.None, Produce("capped2", Batches.Idempotent(999, 0, 0, Bodies[..(Limit - 1)])));
        Assert.Equal(ErrorCode.PolicyViolation, Produce("capped2", Batches.Of("no")));
        end(true);
        Node.Wait(1);
        Run(async shop => Assert.Equal(Limit, (await shop.DrainAsync("capped2")).Count));
        Assert.Equal(ErrorCode.None, Produce("capped2", Batches.Of("ok")));

        ErrorCode Produce(string queue, byte[] batch) =>
            Node.Use(connection => connection.ProduceAsync($"bank.{queue}-queue", batch)).ErrorCode;
    }

    [Fact]
    public void An_exchange_topic_waits_for_a_full_queue()
    {
        Run(async shop => await shop.FillAsync(await shop.DeclareAsync("capped"), Bodies[..Limit]));
        Node.Create("detour", ("exchange.type", "fanout"), ("exchange.bindings", "bank.capped-queue"));
        Node.Use(connection => connection.ProduceAsync("detour", Batches.Of(Bodies[Limit])));
        Run(async shop => Assert.Equal(Bodies[..(Limit + 1)], await DrainSlowlyAsync(shop)));
    }

    [Fact]
    public void A_cycle_that_multiplies_messages_stops_until_it_is_unbound_and_loses_none() =>
        Run(async shop =>
        {
            string[] queues = ["capped", "capped2"];
            await DeclareFanoutCycleAsync(shop, queues);
            var rejectedCount = await SettleAllAsync(queues, rejects: true);
            Assert.InRange(rejectedCount, CycleBreaker.BacklogMax, 8 * CycleBreaker.BacklogMax);
            Assert.False(await shop.PublishAsync("", "capped", "no"));
            Assert.Contains("dead-letter cycle", await DescribeAsync("capped"), StringComparison.Ordinal);

            // One message and two copies per routed letter were rejected, so half of the rejected letters are paused.
            await shop.CallAsync("queue.unbind", "capped2", "dead", "");
            Assert.Equal((rejectedCount + 1) / 2, await SettleAllAsync(queues, rejects: false));
            Assert.True(await shop.PublishAsync("", "capped", "ok"));
        });

    [Fact]
    public void A_cycle_that_copies_messages_to_a_full_queue_resumes_when_that_queue_is_consumed() =>
        Run(async shop =>
        {
            await DeclareFanoutCycleAsync(shop, ["work", "capped"]);
            var rejectedCount = await SettleAllAsync(["work"], rejects: true);
            Assert.InRange(rejectedCount, CycleBreaker.BacklogMax, 2 * CycleBreaker.BacklogMax);
            Assert.Equal(rejectedCount, await SettleAllAsync(["capped"], rejects: false));
            Assert.Equal(1, await shop.CountAsync("work"));
        });

    [Fact]
    public void The_status_of_a_blocked_source_names_its_full_target() =>
        Run(async shop =>
        {
            await BlockSourceAsync(shop, Bodies);
            await WaitAsync(35);
            Assert.Contains(
                "cannot forward its dead letters: target bank.capped-queue",
                await DescribeAsync("source"),
                StringComparison.Ordinal
            );
        });

    private async Task<string> DescribeAsync(string queue)
    {
        using var admin = Node.Broker.OpenAdmin("admin");
        return QueueText.DiagnosisOf(await new QueueSurvey(admin, default).RequireAsync(queue, "bank")).Sentence;
    }

    /// <summary>Declares queues that dead-letter to all of them, and publishes one message to the first.</summary>
    private static async Task DeclareFanoutCycleAsync(AmqpChannel shop, string[] queues)
    {
        await shop.DeclareExchangeAsync("dead", "fanout");
        foreach (var queue in queues)
            await shop.BindAsync(await shop.DeclareAsync(queue, new() { ["x-dead-letter-exchange"] = "dead" }), "dead");
        await shop.FillAsync(queues[0], "poison");
    }

    /// <summary>Rejects or acknowledges deliveries until no more arrive, and returns their number.</summary>
    private async Task<int> SettleAllAsync(string[] queues, bool rejects)
    {
        var (worker, count) = (await OpenAsync("bank"), 0);
        foreach (var queue in queues)
            await worker.ConsumeAsync(queue, prefetch: 20);
        for (; count < 10_000 && await worker.NextAsync(TimeSpan.FromSeconds(5)) is { } delivery; count++)
        {
            if (rejects)
                worker.Reject(delivery, requeue: false);
            else
                worker.Ack(delivery);
        }

        await worker.CloseAsync();
        return count;
    }

    /// <summary>Declares the exchange "retry", whose messages reach the queue "capped" after two seconds.</summary>
    private static async Task DeclareRetryExchangeAsync(AmqpChannel shop, bool isDelayed)
    {
        await shop.DeclareAsync("capped");
        await shop.DeclareExchangeAsync("retry", isDelayed ? "x-delayed-message" : "direct", new() { ["x-delayed-type"] = "direct" });
        await shop.BindAsync(isDelayed ? "capped" : await shop.DeclareAsync("source", To("capped", ttlMs: 2_000)), "retry");
    }

    private async Task BlockSourceAsync(AmqpChannel shop, string[] bodies, bool isExclusive = false)
    {
        await shop.DeclareAsync("capped");
        await shop.FillAsync(await shop.DeclareAsync("source", To("capped", ttlMs: 5_000), isExclusive), bodies);
        await WaitAsync(10);
    }

    internal static Table To(string queue, int? ttlMs)
    {
        Table arguments = new() { ["x-dead-letter-exchange"] = "", ["x-dead-letter-routing-key"] = queue };
        return ttlMs is null ? arguments : new(arguments) { ["x-message-ttl"] = ttlMs };
    }

    /// <summary>Consumes all messages, and checks the limit after each pause.</summary>
    private async Task<List<string>> DrainSlowlyAsync(AmqpChannel shop)
    {
        List<string> bodies = [];
        await WaitAsync(3);
        for (; await shop.CountAsync("capped") is > 0 and var count; await WaitAsync(0.5))
        {
            Assert.InRange(count, 1, Limit);
            bodies.Add((await shop.GetAsync("capped", noAck: true))!["body"]);
        }

        return bodies;
    }

    private void Cap(string limit)
    {
        var policy = $$"""{"pattern":"^capped","definition":{ {{limit}},"overflow":"reject-publish"} }""";
        Assert.InRange(Call("admin", "PUT operator-policies/bank/cap", policy).Status, 201, 204);
    }

    private void Run(Func<AmqpChannel, Task> scenario) => Node.Broker.Run(async () => await scenario(await OpenAsync("bank")));

    private Task WaitAsync(double seconds) => Node.Broker.Delay(TimeSpan.FromSeconds(seconds));
}
