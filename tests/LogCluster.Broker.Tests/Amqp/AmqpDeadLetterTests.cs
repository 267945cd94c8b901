using LogCluster.Broker.Tests.Support;
using LogCluster.Core.Security;

namespace LogCluster.Broker.Tests.Amqp;

[Trait("Category", "Slow")]
public sealed class AmqpDeadLetterTests : IDisposable
{
    private readonly TestBroker _broker = AmqpNodes.One();

    /// <summary>The arguments of a queue whose dead letters go straight to another one.</summary>
    internal static Table Into(string queue, params (string Key, object Value)[] more)
    {
        var table = new Table { ["x-dead-letter-exchange"] = "", ["x-dead-letter-routing-key"] = queue };
        Array.ForEach(more, argument => table[argument.Key] = argument.Value);
        return table;
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_retry_loop_counts_its_rounds(bool isTemporary) =>
        _broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("work", Into("wait"), isTemporary);
            await channel.DeclareAsync("wait", Into("work", ("x-message-ttl", 5_000)), isTemporary);
            await channel.ConsumeAsync("work");
            await channel.PublishAsync("", "work", "job", new() { ["expiration"] = "600" });
            var job = await channel.NextAsync();
            for (var round = 1; round <= 3; round++)
            {
                var rejectedAt = _broker.ClientTime.GetTimestamp();
                channel.Reject(job, requeue: false);
                job = await channel.NextAsync();
                Assert.InRange(_broker.ClientTime.GetElapsedTime(rejectedAt).TotalMilliseconds, 5_000, 5_100);
                Assert.Matches(
                    $"count=l:{round},.*queue=S:wait,reason=S:expired.*count=l:{round},.*original-expiration=S:600,queue=S:work",
                    job["headers"]
                );
            }

            Assert.Matches("x-first-death-queue=S:work.*x-last-death-reason=S:expired", job["headers"]);
            Assert.False(job.Has("expiration"));
        });

    [Fact]
    public void A_chain_runs_without_any_client_and_across_a_crash()
    {
        _broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("first", Into("second"));
            await channel.DeclareAsync("second", Into("last", ("x-message-ttl", 60_000)));
            await channel.DeclareAsync("last");
            await channel.PublishAsync("", "first", "job", new() { ["expiration"] = "60000" });
        });
        _broker.Kill();
        _broker.Start();
        _broker.World.RunFor(TimeSpan.FromSeconds(100));
        _broker.RunAmqp(async channel =>
        {
            Assert.Empty(await channel.DrainAsync("last"));
            await _broker.Delay(TimeSpan.FromSeconds(21));
            Assert.Equal(["job"], await channel.DrainAsync("last"));
        });
    }

    [Fact]
    public void A_circle_ends_but_a_published_history_does_not_count() =>
        _broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("a", Into("b", ("x-message-ttl", 10)));
            await channel.DeclareAsync("b", new() { ["x-dead-letter-exchange"] = "amq.fanout", ["x-message-ttl"] = 10 });
            await channel.DeclareAsync("witness");
            await channel.BindAsync("a", "amq.fanout");
            await channel.BindAsync("witness", "amq.fanout");
            object[] history = [new Table { ["queue"] = "b", ["reason"] = "expired" }];
            await channel.PublishAsync("", "a", "job", new() { ["headers"] = new Table { ["x-death"] = history } });
            await _broker.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal(["job"], await channel.DrainAsync("witness"));
        });

    [Fact]
    public void A_TTL_of_zero_means_now_or_never() =>
        _broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("dead");
            await channel.DeclareAsync("now", Into("dead", ("x-message-ttl", 0)));
            await channel.ConsumeAsync("now", prefetch: 1);
            await channel.FillAsync("now", "wanted", "surplus");
            Assert.Equal("wanted", (await channel.NextAsync())["body"]);
            Assert.Equal(0, await channel.CountAsync("now"));
            Assert.Equal(["surplus"], await channel.DrainAsync("dead"));
        });

    [Fact]
    public void More_expiries_than_a_window_holds_arrive_in_their_order() =>
        _broker.RunAmqp(async channel =>
        {
            var bodies = Enumerable.Range(0, 25_000).Select(number => $"{number}").ToList();
            await channel.DeclareAsync("dead");
            await channel.DeclareAsync("wait", Into("dead", ("x-message-ttl", 20_000)));
            await channel.FillAsync("wait", bodies);
            await channel.ConsumeAsync("dead", noAck: true);
            foreach (var body in bodies)
                Assert.Equal(body, (await channel.NextAsync())["body"]);
        });

    [Theory]
    [InlineData(2, 3)]
    [InlineData(null, 21)]
    [InlineData(-1, 30)]
    public void A_quorum_queue_counts_deliveries_up_to_its_limit(int? limit, int expected) =>
        _broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("dead");
            await channel.DeclareAsync(
                "work",
                Into("dead", ("x-queue-type", "quorum"), (limit is null ? "other" : "x-delivery-limit", limit ?? 0))
            );
            await channel.FillAsync("work", "job");
            var count = 0;
            for (; count < 30 && await channel.GetAsync("work") is { } job; count++)
            {
                Assert.Equal(count == 0 ? "" : $"{{x-delivery-count=l:{count}}}", job["headers"]);
                channel.Reject(job, requeue: true);
            }

            Assert.Equal((expected, limit < 0 ? 1 : 0), (count, await channel.CountAsync("work")));
            Assert.Equal(
                limit < 0 ? null : true,
                (await channel.GetAsync("dead"))?["headers"].Contains("delivery_limit", StringComparison.Ordinal)
            );
        });

    [Fact]
    public void A_requeue_just_before_a_close_counts_as_one_return()
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, async channel =>
        {
            await channel.DeclareAsync("work", new() { ["x-queue-type"] = "quorum", ["x-delivery-limit"] = -1 });
            await channel.FillAsync("work", "job");
            var seenCount = 0;
            // With some of these gaps, the message is on its way to the channel again when that closes.
            for (var round = 0; round < 30; round++)
            {
                var worker = await cluster.OpenAmqpAsync(1 + (round % 3));
                await worker.ConsumeAsync("work", prefetch: 1);
                worker.Reject(await worker.NextAsync(), requeue: true);
                await Task.Delay(TimeSpan.FromMilliseconds(round % 2), cluster.ClientTime);
                await worker.CloseAsync();
                seenCount += 1 + worker.Pushes.Count;
            }

            Assert.Equal($"{{x-delivery-count=l:{seenCount}}}", (await channel.GetAsync("work"))!["headers"]);
        });
    }

    [Theory]
    [InlineData("drop-head", "cc dd", "aa bb")]
    [InlineData("reject-publish", "aa bb", "")]
    [InlineData("reject-publish-dlx", "aa bb", "cc dd")]
    public void Each_kind_of_queue_keeps_to_its_length(string overflow, string kept, string dead) =>
        _broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("dead");
            (string, object)[] limits = [("x-max-length", 2), ("x-max-length-bytes", 5)];
            foreach (var (limit, kind) in limits.SelectMany(_ => Enumerable.Range(0, 3), (limit, kind) => (limit, kind)))
            {
                var queue = await channel.DeclareAsync(
                    "",
                    Into("dead", limit, ("x-overflow", overflow), ("x-max-priority", kind)),
                    exclusive: kind == 2
                );
                await channel.FillAsync(queue, "held");
                Assert.NotNull(await channel.GetAsync(queue));
                var confirms = await Task.WhenAll("abcd".Select(letter => channel.PublishAsync("", queue, new(letter, 2))));
                Assert.Equal([true, true, overflow == "drop-head", overflow == "drop-head"], confirms);
                Assert.Equal(2, await channel.CountAsync(queue));
                Assert.Equal(
                    (kept, dead),
                    (string.Join(' ', await channel.DrainAsync(queue)), string.Join(' ', await channel.DrainAsync("dead")))
                );
            }
        });

    [Fact]
    public void The_letters_of_an_exclusive_queue_outlast_its_connection() =>
        _broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("dead");
            await channel.DeclareAsync("mine", Into("dead"), exclusive: true);
            await channel.PublishAsync("", "mine", "job", new() { ["headers"] = new Table { ["huge"] = new string('x', 130_900) } });
            channel.Reject((await channel.GetAsync("mine"))!, requeue: false);
            await channel.Client.CloseAsync();
            Assert.StartsWith("{x-death=", (await (await _broker.OpenAmqpAsync()).GetAsync("dead"))!["headers"]);
        });

    [Fact]
    public void A_consumer_timeout_closes_the_channel_and_frees_its_message() =>
        _broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("work", new() { ["x-consumer-timeout"] = 10_000 });
            await channel.FillAsync("work", "quick", "slow");
            await channel.ConsumeAsync("work", prefetch: 1);
            await _broker.Delay(TimeSpan.FromSeconds(9));
            channel.Ack(await channel.NextAsync());
            await channel.NextAsync();
            Assert.Null(await channel.NextAsync(TimeSpan.FromSeconds(9)));
            Assert.Equal(406, await channel.NextAsync(TimeSpan.FromSeconds(2)).RefusalAsync());
            Assert.Equal(["slow"], await (await channel.Client.OpenAsync()).DrainAsync("work"));
        });

    [Fact]
    public void Letters_wait_while_their_owner_lacks_a_right_until_another_user_declares_the_queue()
    {
        using var node = new MessageBroker([
            .. AclRequests.WithLogins,
            ("allow.everyone.if.no.acl.found", "true"),
            ("amqp.listeners", "SASL_PLAINTEXT://:5672"),
        ])
        {
            User = "admin",
        };
        var arguments = Into("dead", ("x-message-ttl", 10));
        node.Broker.Run(async () => await (await node.Broker.OpenAmqpAsync(new("shop", "p"))).DeclareAsync("work", arguments));
        node.Grant(AclRequests.Allow(AclOperation.All, Resource.Topic("dead"), "other"));
        node.Broker.Run(async () =>
        {
            Assert.Equal(403, await (await node.Broker.OpenAmqpAsync(new("shop", "p"))).DeclareAsync("more", arguments).RefusalAsync());
            var admin = await node.Broker.OpenAmqpAsync(new("admin", "p"));
            await admin.DeclareAsync("dead");
            await admin.ConsumeAsync("dead");
            await admin.FillAsync("work", "job");
            Assert.Null(await admin.NextAsync(TimeSpan.FromSeconds(10)));
            await admin.DeclareAsync("work", arguments);
            Assert.Equal("job", (await admin.NextAsync())["body"]);
        });
    }

    public void Dispose() => _broker.Dispose();
}
