using LogCluster.Amqp.Wire;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core.Security;
using LogCluster.Simulation.Amqp;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>The user shop may do everything with topics and groups, until a test denies something.</summary>
[Trait("Category", "Slow")]
public sealed class AmqpAuthorizationTests : IDisposable
{
    private static readonly (string, string) Listener = ("amqp.listeners", $"SASL_PLAINTEXT://:{AmqpClient.Port}");

    private readonly TestBroker _broker = new([.. WithLogins, Listener]);

    public void Dispose() => _broker.Dispose();

    [Theory]
    [InlineData("guest", "guest")]
    [InlineData("shop", "wrong")]
    public void Wrong_credentials_are_refused(string user, string password) =>
        _broker.Run(async () => Assert.Equal(403, await _broker.OpenAmqpAsync(new(user, password)).RefusalAsync()));

    [Theory]
    [InlineData("p")]
    [InlineData("wrong")]
    public void A_throttled_login_gets_a_retriable_close_whatever_its_password(string password) =>
        _broker.Run(async () =>
        {
            var guesses = Enumerable.Range(0, 40).Select(_ => _broker.OpenAmqpAsync(new("shop", "old")).RefusalAsync()).ToList();
            await Task.WhenAny(guesses);
            Assert.Equal(320, await _broker.OpenAmqpAsync(new("shop", password)).RefusalAsync());
            Assert.Equal([320, 403], (await Task.WhenAll(guesses)).Distinct().Order());
        });

    [Fact]
    public void Guesses_at_unknown_names_do_not_delay_a_first_connection() =>
        _broker.Run(async () =>
        {
            var guesses = Enumerable.Range(0, 40).Select(i => _broker.OpenAmqpAsync(new($"stranger{i}", "p")).RefusalAsync()).ToList();
            await Task.WhenAny(guesses);
            await _broker.OpenAmqpAsync(new("admin", "p"));
            Assert.Contains(320, await Task.WhenAll(guesses));
        });

    [Fact]
    public void A_message_names_no_other_user() =>
        Run(
            async (shop, _) =>
            {
                Assert.True(await shop.PublishAsync("events", "", "", new() { ["user-id"] = "shop" }));
                Assert.Equal(406, await shop.PublishAsync("events", "", "", new() { ["user-id"] = "admin" }).RefusalAsync());
            }
        );

    [Theory]
    [InlineData("", 12)]
    [InlineData("010000000F4240CE", 1)] // It announces a megabyte.
    [InlineData("010001000000050014000A00CE", 1)] // It opens a channel.
    public void A_stranger_gets_little_time_and_nothing_but_the_login(string frame, int secondsMax) =>
        _broker.Run(async () =>
        {
            using var client = new AmqpClient(await _broker.OpenChannelAsync(AmqpClient.Port), _broker.ClientTime);
            client.Send([.. AmqpFraming.ProtocolHeader, .. Convert.FromHexString(frame)]);
            await client.Control.ReplyAsync();
            await _broker.Delay(TimeSpan.FromSeconds(secondsMax));
            Assert.IsAssignableFrom<IOException>(client.Control.End);
            Assert.Equal(0, _broker.Node.Budgets!.AmqpObjects.UsedBytes);
        });

    [Theory]
    [InlineData(AclOperation.Create, "new", "queue.declare", "new")]
    [InlineData(AclOperation.Create, "new", "exchange.declare", "new", "topic")]
    [InlineData(AclOperation.Read, "jobs", "basic.get", "jobs")]
    [InlineData(AclOperation.Read, "jobs", "basic.consume", "jobs")]
    [InlineData(AclOperation.Read, "jobs", "queue.purge", "jobs")]
    [InlineData(AclOperation.Read, "events", "queue.bind", "jobs", "events")]
    [InlineData(AclOperation.Write, "jobs", "queue.unbind", "jobs", "events")]
    [InlineData(AclOperation.Delete, "jobs", "queue.delete", "jobs")]
    [InlineData(AclOperation.Delete, "events", "exchange.delete", "events")]
    public void A_method_needs_its_right_and_the_denial_is_audited(
        AclOperation right,
        string topic,
        string method,
        params string[] names
    ) =>
        Run(
            async (shop, _) =>
            {
                await DenyAsync(right, Resource.Topic(topic));
                _broker.Log.Clear();
                Assert.Equal(403, await shop.CallAsync(method, [.. names]).RefusalAsync());
                AssertAudited(topic);
            }
        );

    [Theory]
    [InlineData("", "jobs")]
    [InlineData("events", "events")]
    public void A_revoked_right_ends_a_publisher(string exchange, string topic) =>
        Run(
            async (shop, admin) =>
            {
                await shop.PublishAsync(exchange, "jobs", "allowed");
                await DenyAsync(AclOperation.Write, Resource.Topic(topic));
                Assert.Equal(403, await shop.PublishAsync(exchange, "jobs", "denied").RefusalAsync());
                Assert.Equal(["allowed"], await admin.DrainAsync("jobs"));
            }
        );

    [Fact]
    public void A_revoked_right_ends_a_consumer_and_its_message_stays() =>
        Run(
            async (shop, admin) =>
            {
                await shop.ConsumeAsync("jobs", noAck: true);
                await DenyAsync(AclOperation.Read, Resource.Group("jobs"));
                await admin.FillAsync("jobs", "secret");
                Assert.Equal(403, await shop.NextAsync().RefusalAsync());
                Assert.Equal(["secret"], await admin.DrainAsync("jobs"));
            }
        );

    [Fact]
    public void A_binding_is_audited_and_ends_with_the_rights_of_its_maker() =>
        Run(
            async (_, admin) =>
            {
                AssertAudited("bound queue 'jobs'");
                await admin.PublishAsync("events", "", "allowed");
                await DenyAsync(AclOperation.Read, Resource.Topic("events"));
                Assert.False(await admin.PublishAsync("events", "", "secret"));
                Assert.Equal(["allowed"], await admin.DrainAsync("jobs"));
            }
        );

    [Fact]
    public void A_quota_holds_back_publishes_but_no_heartbeats_or_acknowledgements() =>
        Run(
            async (shop, admin) =>
            {
                await admin.FillAsync(await admin.DeclareAsync("inbox"), "first", "second");
                await shop.ConsumeAsync("inbox", prefetch: 1);
                await AsAdminAsync(kafka => kafka.CallAsync(QuotaOfUser("shop", "producer_byte_rate", 1_000), 1));
                var publishing = shop.FillAsync("jobs", Enumerable.Repeat(new string('x', 5_000), 12));
                await _broker.Delay(TimeSpan.FromSeconds(20));
                shop.Ack(await shop.NextAsync());
                Assert.Equal("second", (await shop.NextAsync(TimeSpan.FromSeconds(1)))?["body"]);
                Assert.InRange(await admin.CountAsync("jobs"), 3, 9);
                Assert.True(shop.Client.HeartbeatCount >= 19);
                await publishing;
            }
        );

    [Fact]
    public void A_quota_holds_back_deliveries() =>
        Run(
            async (shop, admin) =>
            {
                await AsAdminAsync(kafka => kafka.CallAsync(QuotaOfUser("shop", "consumer_byte_rate", 1_000), 1));
                await admin.FillAsync("jobs", Enumerable.Repeat(new string('x', 1_000), 80));
                await shop.ConsumeAsync("jobs", noAck: true);
                await _broker.Delay(TimeSpan.FromSeconds(20));
                Assert.InRange(shop.Pushes.Count, 15, 50);
                await _broker.Delay(TimeSpan.FromSeconds(80));
                Assert.Equal(80, shop.Pushes.Count);
            }
        );

    [Theory]
    [InlineData("x-max-length", 5, 100, 60)]
    [InlineData("x-max-length", 5, 0, 60)]
    [InlineData("x-max-length", 5, 30, 35)]
    [InlineData("x-max-length-bytes", 5_000, 100, 60)]
    [InlineData("x-max-length-bytes", 5_000, 30, 35)]
    public void A_length_limit_spares_what_a_slowed_consumer_has_room_for(string limit, int value, int prefetch, int keptCount) =>
        Run(
            async (shop, admin) =>
            {
                await AsAdminAsync(kafka => kafka.CallAsync(QuotaOfUser("shop", "consumer_byte_rate", 1_000), 1));
                await shop.ConsumeAsync(await admin.DeclareAsync("short", new() { [limit] = value }), prefetch);
                await _broker.Delay(TimeSpan.FromSeconds(1));
                await admin.FillAsync("short", Enumerable.Repeat(new string('x', 1_000), 60));
                await _broker.Delay(TimeSpan.FromSeconds(100));
                Assert.Equal(keptCount, shop.Pushes.Count + await admin.CountAsync("short"));
            }
        );

    [Theory]
    [InlineData(100, 60, false)]
    [InlineData(30, 30, false)]
    [InlineData(30, 30, true)]
    public void A_TTL_spares_only_the_messages_that_fit_the_prefetch_of_a_slowed_consumer(int prefetch, int expected, bool isTemporary) =>
        Run(
            async (shop, admin) =>
            {
                await AsAdminAsync(kafka => kafka.CallAsync(QuotaOfUser("shop", "consumer_byte_rate", 1_000), 1));
                await shop.ConsumeAsync(
                    await admin.DeclareAsync("now", new() { ["x-message-ttl"] = 0 }, autoDelete: isTemporary),
                    prefetch
                );
                await _broker.Delay(TimeSpan.FromSeconds(1));
                await admin.FillAsync("now", Enumerable.Repeat(new string('x', 1_000), 60));
                await _broker.Delay(TimeSpan.FromSeconds(2));
                // These acknowledgements make room only after the other messages have expired.
                var count = 0;
                for (; await shop.NextAsync(TimeSpan.FromSeconds(30)) is { } delivery; count++)
                    shop.Ack(delivery);
                Assert.Equal((expected, 0), (count, await admin.CountAsync("now")));
            }
        );

    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void Messages_reserved_for_a_slowed_consumer_survive_other_readers_and_do_not_halt_expiry(bool consumes, bool isTemporary) =>
        Run(
            async (shop, admin) =>
            {
                await AsAdminAsync(kafka => kafka.CallAsync(QuotaOfUser("shop", "consumer_byte_rate", 10_000), 1));
                await shop.ConsumeAsync(await admin.DeclareAsync("now", new() { ["x-message-ttl"] = 0 }, autoDelete: isTemporary), 60);
                await _broker.Delay(TimeSpan.FromSeconds(1));
                await admin.FillAsync("now", Enumerable.Repeat(new string('x', 10_000), 100));
                await _broker.Delay(TimeSpan.FromSeconds(2));
                Assert.Equal(0, await admin.CountAsync("now"));
                if (consumes)
                    await admin.ConsumeAsync("now", 1);
                else
                    Assert.Null(await admin.GetAsync("now"));
                var count = 0;
                for (; await shop.NextAsync(TimeSpan.FromSeconds(60)) is { } delivery; count++)
                    shop.Ack(delivery);
                Assert.Equal(60, count);
            }
        );

    [Fact]
    public void A_dead_letter_waits_until_its_revoked_way_is_declared_again() =>
        Run(
            async (shop, admin) =>
            {
                var alternate = new Table { ["alternate-exchange"] = "events" };
                await shop.DeclareExchangeAsync("first", "direct", alternate);
                await admin.DeclareAsync("wait", new() { ["x-dead-letter-exchange"] = "first", ["x-message-ttl"] = 1 });
                await DenyAsync(AclOperation.All, Resource.Topic("events"));
                await admin.ConsumeAsync("jobs");
                await admin.FillAsync("wait", "kept");
                Assert.Null(await admin.NextAsync(TimeSpan.FromSeconds(5)));
                await admin.DeclareExchangeAsync("first", "direct", alternate);
                Assert.Null(await admin.NextAsync(TimeSpan.FromSeconds(5)));
                await admin.BindAsync("jobs", "events");
                Assert.Equal("kept", (await admin.NextAsync())["body"]);
            }
        );

    [Fact]
    public void Delayed_messages_for_a_former_subscriber_hold_up_no_others_and_stay() =>
        Run(
            async (shop, admin) =>
            {
                var later = new Table { ["headers"] = new Table { ["x-delay"] = 100 } };
                await admin.DeclareExchangeAsync("later", "x-delayed-message", new() { ["x-delayed-type"] = "direct" });
                await admin.BindAsync(await admin.DeclareAsync("mine"), "later", "mine");
                await shop.BindAsync("jobs", "later", "theirs");
                await DenyAsync(AclOperation.Read, Resource.Topic("later"));
                await Task.WhenAll(Enumerable.Range(0, 300).Select(number => admin.PublishAsync("later", "theirs", $"{number}", later)));
                await admin.ConsumeAsync("mine");
                await admin.PublishAsync("later", "mine", "passes", later);
                Assert.Equal("passes", (await admin.NextAsync())["body"]);
                Assert.Contains(_broker.Log, entry => entry.ToString().Contains("route to queue 'jobs'", StringComparison.Ordinal));
                await admin.BindAsync("jobs", "later", "theirs");
                await _broker.Delay(TimeSpan.FromSeconds(3));
                Assert.Equal(Enumerable.Range(0, 300).Select(number => $"{number}"), await admin.DrainAsync("jobs"));
            }
        );

    [Fact]
    public void A_tenant_leaves_memory_for_the_queues_of_others()
    {
        _broker.Stop();
        _broker.Limits = _broker.Limits with { MemoryBytes = 64 << 20 };
        _broker.Start();
        _broker.Machine.Disk.Faults.Full = path => path.Contains("/spill-", StringComparison.Ordinal);
        Run(
            async (shop, admin) =>
            {
                var large = new string('x', 20_000);
                for (var i = 0; i < 12; i++)
                {
                    var (queue, isTaken) = (await shop.DeclareAsync("", exclusive: true), true);
                    while (isTaken)
                        isTaken = await shop.PublishAsync("", queue, large);
                }

                Assert.Equal(
                    406,
                    await Task.WhenAll(
                            Enumerable.Range(0, 50).Select(key => shop.BindAsync("jobs", "events", $"{key}", new() { ["a"] = large }))
                        )
                        .RefusalAsync()
                );
                await admin.FillAsync(await admin.DeclareAsync("", exclusive: true), large, large);
            }
        );
    }

    [Fact]
    public void The_copies_of_delayed_messages_count_in_a_quota() =>
        Run(
            async (shop, admin) =>
            {
                await shop.DeclareExchangeAsync("later", "x-delayed-message", new() { ["x-delayed-type"] = "fanout" });
                for (var i = 0; i < 20; i++)
                    await admin.BindAsync(await admin.DeclareAsync($"copy{i}", exclusive: true), "later");
                await AsAdminAsync(kafka => kafka.CallAsync(QuotaOfUser("shop", "producer_byte_rate", 1_000), 1));
                foreach (var delayMs in (int[])[1_000, 5_000])
                    await shop.PublishAsync("later", "", new('x', 2_000), new() { ["headers"] = new Table { ["x-delay"] = delayMs } });
                await admin.ConsumeAsync("copy0");
                await admin.NextAsync();
                Assert.Null(await admin.NextAsync(TimeSpan.FromSeconds(10)));
                await admin.NextAsync();
            }
        );

    /// <summary>Runs with channels of shop and of admin, after shop has bound the queue jobs to the exchange events.</summary>
    private void Run(Func<AmqpChannel, AmqpChannel, Task> scenario) =>
        _broker.Run(async () =>
        {
            await AsAdminAsync(kafka =>
                kafka.AddAclsAsync(
                    Allow(AclOperation.All, Resource.Topic("*"), "shop"),
                    Allow(AclOperation.All, Resource.Group("*"), "shop")
                )
            );
            var shop = await _broker.OpenAmqpAsync(new("shop", "p", HeartbeatSeconds: 2));
            await shop.DeclareExchangeAsync("events", "fanout");
            await shop.BindAsync(await shop.DeclareAsync("jobs"), "events");
            await scenario(shop, await _broker.OpenAmqpAsync(new("admin", "p")));
        });

    private Task DenyAsync(AclOperation operation, Resource resource) =>
        AsAdminAsync(kafka => kafka.AddAclsAsync(Deny(operation, resource) with { Principal = "User:shop" }));

    private async Task AsAdminAsync(Func<TestConnection, Task> call)
    {
        using var kafka = await _broker.ConnectAsync();
        await kafka.LogInAsync("admin");
        await call(kafka);
    }

    private void AssertAudited(string text) =>
        Assert.Matches($"User:shop .*{text}", string.Join('\n', _broker.Log.Where(entry => entry.Area == "audit")));
}
