using LogCluster.Broker.Tests.Support;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Records;
using LogCluster.Simulation.Amqp;

namespace LogCluster.Broker.Tests.Amqp;

[Trait("Category", "Slow")]
public sealed class AmqpExchangeTypeTests
{
    private static Table Fanout => new() { ["x-delayed-type"] = "fanout" };

    [Fact]
    public void A_delayed_message_takes_the_bindings_of_its_due_time_and_ends_with_its_exchange()
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, async channel =>
        {
            await channel.DeclareExchangeAsync("later", "x-delayed-message", Fanout);
            var startedAt = cluster.ClientTime.GetTimestamp();
            await channel.PublishAsync("later", "k", "20000", Delayed("20000"));
            await channel.PublishAsync("later", "k", "10000", Delayed(10_000));
            await channel.DeclareAsync("jobs");
            await channel.BindAsync("jobs", "later");
            await channel.ConsumeAsync("jobs");
            await channel.PublishAsync("later", "k", "now");
            Assert.Equal("now", (await channel.NextAsync())["body"]);
            foreach (var delayMs in (int[])[10_000, 20_000])
            {
                var due = await channel.NextAsync();
                Assert.Equal(("later", "k", $"{{x-action=S:cancel,x-delay=l:-{delayMs}}}"), (due["exchange"], due["key"], due["headers"]));
                Assert.InRange(cluster.ClientTime.GetElapsedTime(startedAt).TotalMilliseconds, delayMs, delayMs + 500);
            }

            await channel.PublishAsync("later", "k", "never", Delayed(10_000));
            await channel.CallAsync("exchange.delete", "later");
            await channel.DeclareExchangeAsync("later", "x-delayed-message", Fanout);
            await channel.BindAsync("jobs", "later");
            Assert.Null(await channel.NextAsync(TimeSpan.FromSeconds(15)));
            Assert.Equal(404, await (await channel.Client.OpenAsync()).GetAsync("amq.delayed.later").RefusalAsync());
            await channel.CallAsync("exchange.delete", "later");
            await cluster.Delay(TimeSpan.FromSeconds(3));
            Assert.DoesNotContain(cluster.Image.Topics.Keys, name => name.StartsWith("later", StringComparison.Ordinal));
        });
    }

    [Fact]
    public void A_message_that_has_left_the_exchange_topic_early_waits_for_its_time()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareExchangeAsync("later", "x-delayed-message", Fanout);
            await channel.BindAsync(await channel.DeclareAsync("jobs"), "later");
            await channel.ConsumeAsync("jobs");
            foreach (var delayMs in (int[])[5_000, 1_000, 200, 30])
            {
                var startedAt = broker.ClientTime.GetTimestamp();
                await channel.PublishAsync("later", "", "job", Delayed(delayMs));
                await channel.NextAsync();
                Assert.InRange(broker.ClientTime.GetElapsedTime(startedAt).TotalMilliseconds, delayMs, delayMs + 100);
            }
        });
    }

    /// <summary>Work takes no time here, so a large batch of a Kafka producer stands in for a burst.</summary>
    [Fact]
    public void Confirms_wait_until_a_delayed_exchange_has_caught_up()
    {
        const int Allowance = 4_096;
        const int Backlog = 12_000;
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, async channel =>
        {
            await channel.DeclareExchangeAsync("later", "x-delayed-message", Fanout);
            await Task.WhenAll(Enumerable.Range(1, Allowance - 1).Select(_ => channel.PublishAsync("later", "", "", Delayed(3_600_000))));
            using var leader = await cluster.ConnectAsync(cluster.Image.Topics["later-delayed"].Partitions[0].Leader.Value);
            using var burst = new RecordBatchBuilder();
            for (var i = 0; i < Backlog; i++)
                burst.Append(0, NullableBytes.Null, new NullableBytes(new byte[800]), [RecordHeader.OfText("x-delay-ms", "3600000")]);
            var produce = new ProduceRequest
            {
                Acks = -1,
                TimeoutMs = 30_000,
                TopicData = [new() { Name = "later-delayed", PartitionData = [new() { Records = new(burst.Build()) }] }],
            };
            await leader.CallAsync(produce, 9);

            await channel.PublishAsync("later", "", "", Delayed(3_600_000));

            var describe = new DescribeExchangeRequest { Topic = "later-delayed", Partitions = [0] };
            var report = (await new TestRpc(leader).CallAsync(RpcCalls.DescribeExchange, describe)).Response!.Partitions[0].Report;
            Assert.InRange(VersionPrefix.Decode<ExchangeReport>(report)!.Delayed, Backlog - 1, Backlog + Allowance);
        });
    }

    /// <summary>Each message is delayed, expires in a queue with priorities, is rejected in the next, and ends in two queues.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    public void Delays_and_dead_letters_lose_and_double_nothing_while_nodes_are_killed(int seed)
    {
        var random = new Random(seed);
        using var cluster = TestCluster.Seeded(seed, 3, AmqpNodes.Listener);
        string[] ends = ["left", "right"];
        var bodies = Enumerable.Range(0, 1_500).Select(number => $"{number:0000}").ToList();
        cluster.RunAmqp(1, async channel =>
        {
            await channel.DeclareExchangeAsync("later", "x-delayed-message", Fanout);
            await channel.DeclareAsync("wait", AmqpDeadLetterTests.Into("work", ("x-message-ttl", 500), ("x-max-priority", 2)));
            await channel.DeclareAsync("work", new() { ["x-dead-letter-exchange"] = "amq.fanout" });
            await channel.BindAsync("wait", "later");
            foreach (var end in ends)
                await channel.BindAsync(await channel.DeclareAsync(end), "amq.fanout");
            await Task.WhenAll(
                bodies.Select(body =>
                    channel.PublishAsync("later", "", body, new(Delayed(random.Next(40_000))) { ["priority"] = random.Next(3) })
                )
            );
        });
        for (var round = 0; round <= 8; round++)
        {
            cluster.RunAmqp(random.Next(1, 4), async channel =>
            {
                await channel.ConsumeAsync("work", prefetch: 20);
                _ = RejectAllAsync(channel);
            });
            cluster.World.RunFor(TimeSpan.FromMilliseconds(round < 8 ? random.Next(2_000, 4_000) : 60_000));
            var victim = random.Next(1, 4);
            cluster.Kill(victim);
            cluster.Start(victim);
        }

        foreach (var end in ends)
            cluster.RunAmqp(1, async channel => Assert.Equal(bodies, (await channel.DrainAsync(end)).Order(StringComparer.Ordinal)));
    }

    [Fact]
    public void A_consistent_hash_follows_the_weights_and_moves_only_the_keys_of_a_new_queue()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareExchangeAsync("hash", "x-consistent-hash");
            await AddAsync("one", weight: 1);
            Assert.InRange((await AddAsync("three", weight: 3)).Count, 700, 800);
            var before = await channel.DrainAsync("one");
            Assert.InRange((await AddAsync("four", weight: 4)).Count, 440, 560);
            Assert.ProperSubset(before.ToHashSet(), (await channel.DrainAsync("one")).ToHashSet());
            Assert.Equal(406, await channel.BindAsync("one", "hash", "heavy").RefusalAsync());

            async Task<List<string>> AddAsync(string queue, int weight)
            {
                await channel.BindAsync(await channel.DeclareAsync(queue, exclusive: true), "hash", $"{weight}");
                await Task.WhenAll(Enumerable.Range(0, 1_000).Select(key => channel.PublishAsync("hash", $"{key}", $"{key}")));
                return await channel.DrainAsync(queue);
            }
        });
    }

    private static Table Delayed(object delayMs) =>
        new()
        {
            ["headers"] = new Table { ["x-delay"] = delayMs, ["x-action"] = "cancel" },
        };

    private static async Task RejectAllAsync(AmqpChannel channel)
    {
        while (await channel.NextAsync(TimeSpan.FromMinutes(1)) is { } job)
            channel.Reject(job, requeue: false);
    }
}
