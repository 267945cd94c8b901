using LogCluster.Broker.Tests.Support;

namespace LogCluster.Broker.Tests.Amqp;

public sealed class AmqpRoutingTests : IDisposable
{
    private readonly TestBroker _broker = AmqpNodes.One(("amqp.virtual.hosts", "/,shop"));

    public void Dispose() => _broker.Dispose();

    [Theory]
    [InlineData("direct", "a.b", "a.b")]
    [InlineData("direct", "a.*")]
    [InlineData("fanout", "x", "", "a", "a.b", "a.b.c", "c")]
    [InlineData("topic", "a.*", "a.b")]
    [InlineData("topic", "a.#", "a", "a.b", "a.b.c")]
    [InlineData("topic", "#.#.c", "a.b.c", "c")]
    public void A_key_reaches_the_queue_or_comes_back(string type, string pattern, params string[] routed) =>
        _broker.RunAmqp(async channel =>
        {
            string[] keys = ["", "a", "a.b", "a.b.c", "c"];
            var queue = await channel.DeclareAsync("", exclusive: true);
            await channel.BindAsync(queue, $"amq.{type}", pattern);
            foreach (var key in keys)
                Assert.True(await channel.PublishAsync($"amq.{type}", key, key, mandatory: true));
            Assert.Equal(routed, await channel.DrainAsync(queue));
            Assert.Equal(keys.Except(routed), channel.Pushes.Select(returned => returned["key"]));
        });

    [Theory]
    [InlineData("all", "red 1")]
    [InlineData("any", "red 1", "red 2", "blue 1")]
    public void Headers_match_all_or_any(string match, params string[] routed) =>
        _broker.RunAmqp(async channel =>
        {
            var queue = await channel.DeclareAsync("", exclusive: true);
            await channel.BindAsync(
                queue,
                "amq.headers",
                "",
                new()
                {
                    ["x-match"] = match,
                    ["colour"] = "red",
                    ["size"] = 1,
                }
            );
            foreach (var (colour, size) in new[] { ("red", 1), ("red", 2), ("blue", 1), ("blue", 2) })
            {
                var headers = new Table { ["colour"] = colour, ["size"] = size };
                await channel.PublishAsync("amq.headers", "", $"{colour} {size}", new() { ["headers"] = headers });
            }

            Assert.Equal(routed, await channel.DrainAsync(queue));
        });

    [Fact]
    [Trait("Category", "Long")]
    public void A_hundred_thousand_bindings_route_after_a_restart_and_go_with_their_queue()
    {
        const int ChannelCount = 100;
        string[] exchanges = ["amq.direct", "amq.topic", "amq.headers"];
        _broker.RunAmqp(async first =>
        {
            await first.DeclareAsync("jobs");
            await Task.WhenAll(
                Enumerable
                    .Range(0, ChannelCount)
                    .Select(async start =>
                    {
                        var channel = await first.Client.OpenAsync();
                        for (var i = start; i < 100_000; i += ChannelCount)
                            await channel.BindAsync("jobs", exchanges[i % 3], $"user.{i}", new() { ["user"] = i });
                    })
            );
        });
        _broker.Stop();
        _broker.Start();
        _broker.RunAmqp(async channel =>
        {
            foreach (var i in Enumerable.Range(99_997, 6))
                await channel.PublishAsync(exchanges[i % 3], $"user.{i}", $"{i}", new() { ["headers"] = new Table { ["user"] = i } });
            Assert.Equal(["99997", "99998", "99999"], await channel.DrainAsync("jobs"));
            await channel.CallAsync("queue.delete", "jobs");
            Assert.InRange(_broker.Node.Budgets!.AmqpObjects.UsedBytes, 1, 20_000);
        });
    }

    [Fact]
    public void Many_ways_and_a_cycle_give_one_copy_and_the_alternate_exchange_gets_the_rest() =>
        _broker.RunAmqp(async channel =>
        {
            await channel.DeclareExchangeAsync("front", "topic", new() { ["alternate-exchange"] = "amq.fanout" });
            await channel.DeclareExchangeAsync("back", "fanout");
            await channel.CallAsync("exchange.bind", "back", "front", "a.*");
            await channel.CallAsync("exchange.bind", "front", "back");
            await channel.BindAsync(await channel.DeclareAsync("rest"), "amq.fanout");
            await channel.BindAsync(await channel.DeclareAsync("jobs"), "back");
            await channel.BindAsync("jobs", "front", "*.b");
            await channel.PublishAsync("front", "a.b", "bound");
            await channel.PublishAsync("front", "z", "unbound", mandatory: true);
            Assert.Equal(["bound"], await channel.DrainAsync("jobs"));
            Assert.Equal(["unbound"], await channel.DrainAsync("rest"));
            Assert.Empty(channel.Pushes);
        });

    [Fact]
    public void Costly_routing_slows_only_its_sender_and_is_refused_beyond_a_limit() =>
        _broker.RunAmqp(async channel =>
        {
            var other = await _broker.OpenAmqpAsync();
            await channel.BindAsync(await channel.DeclareAsync("jobs", exclusive: true), "amq.topic", Words("#", 100));
            var startedAt = _broker.ClientTime.GetTimestamp();
            var costly = Task.WhenAll(Enumerable.Range(0, 20).Select(_ => channel.PublishAsync("amq.topic", "a", "", Copy(5_000))));
            Assert.True(await other.PublishAsync("amq.topic", "a", ""));
            Assert.False(costly.IsCompleted);
            Assert.DoesNotContain(false, await costly);
            Assert.InRange(_broker.ClientTime.GetElapsedTime(startedAt).TotalSeconds, 1.5, 5);
            Assert.Equal(406, await other.PublishAsync("amq.topic", "a", "", Copy(20_000)).RefusalAsync());
            Assert.Equal(21, await channel.CountAsync("jobs"));
        });

    [Fact]
    public void A_dead_letter_that_is_too_costly_to_route_waits_for_other_bindings() =>
        _broker.RunAmqp(async channel =>
        {
            await channel.BindAsync(await channel.DeclareAsync("dead"), "amq.topic", Words("#", 100));
            await channel.BindAsync("dead", "amq.topic", "work");
            await channel.ConsumeAsync("dead");
            await channel.DeclareAsync("work", new() { ["x-dead-letter-exchange"] = "amq.topic", ["x-message-ttl"] = 1 });
            await channel.PublishAsync("", "work", "kept", Copy(20_000));
            Assert.Null(await channel.NextAsync(TimeSpan.FromSeconds(5)));
            await channel.CallAsync("queue.unbind", "dead", "amq.topic", Words("#", 100));
            Assert.Equal("kept", (await channel.NextAsync())["body"]);
        });

    private static string Words(string word, int count) => string.Join('.', Enumerable.Repeat(word, count));

    private static Table Copy(int wordCount) => new() { ["headers"] = new Table { ["CC"] = new object[] { Words("a", wordCount) } } };

    [Fact]
    public void Similar_names_share_no_messages_and_none_reaches_an_internal_topic() =>
        _broker.RunAmqp(async root =>
        {
            var shop = await _broker.OpenAmqpAsync(new(VirtualHost: "shop"));
            string[] names = ["a_b", "a.b", "a:b", "a-b", "shop.a_b", "..", "__consumer_offsets", "__amqp_topology", new('x', 255)];
            var queues = names.SelectMany(name => new[] { (root, name), (shop, name) }).Index().ToList();
            foreach (var (index, (channel, name)) in queues)
                await channel.FillAsync(await channel.DeclareAsync(name), $"{index}");
            foreach (var (index, (channel, name)) in queues)
                Assert.Equal([$"{index}"], await channel.DrainAsync(name));
            Assert.InRange(await root.DeclareAsync("spy", new() { ["x-topic"] = "__amqp_topology" }).RefusalAsync(), 403, 406);
            Assert.Equal(530, await _broker.OpenAmqpAsync(new(VirtualHost: "unknown")).RefusalAsync());
        });
}
