using System.Text;
using Confluent.Kafka;
using RabbitMQ.Client;
using RabbitMQ.Client.Exceptions;
using Arguments = System.Collections.Generic.Dictionary<string, object?>;

namespace LogCluster.Interop.Amqp;

/// <summary>The arguments of queues and the further types of exchange, with RabbitMQ.Client.</summary>
public sealed class QueueArgumentTests(AmqpFixture node) : IClassFixture<AmqpFixture>, IAsyncLifetime
{
    private AmqpClient _client = null!;

    public async Task InitializeAsync() => _client = await AmqpClient.ConnectAsync(node.Uri);

    public async Task DisposeAsync() => await _client.DisposeAsync();

    [Theory]
    [InlineData("message-ttl", "expired")]
    [InlineData("max-length", "maxlen")]
    [InlineData("max-length-bytes", "maxlen")]
    [InlineData("delivery-limit", "delivery_limit")]
    public async Task A_new_policy_makes_a_dead_letter_of_a_message_that_waits(string key, string reason)
    {
        using var api = new ApiClient(node.ApiPort);
        await _client.DeclareAsync(key, new() { ["x-queue-type"] = "quorum" });
        await _client.ConsumeAsync(await _client.DeclareAsync($"{key}.dead"));
        await _client.PublishAsync(key, "job");
        await _client.GetAsync(key, autoAck: false);
        await _client.Channel.BasicRejectAsync(1, requeue: true);

        var definition = new Arguments
        {
            [key] = 0,
            ["dead-letter-exchange"] = "",
            ["dead-letter-routing-key"] = $"{key}.dead",
        };
        await api.ExpectAsync(201, $"PUT policies/%2F/{key}", new { pattern = $"^{key}$", definition });

        await _client.ReceiveUntilAsync("job");
        var history = Assert.IsType<List<object>>(Assert.Single(_client.Received).Delivery.BasicProperties.Headers!["x-death"]);
        Assert.Equal(reason, Encoding.UTF8.GetString((byte[])Assert.IsType<Arguments>(Assert.Single(history))["reason"]!));
    }

    [Fact]
    public async Task A_full_queue_with_priorities_refuses_more_and_delivers_the_urgent_message_first()
    {
        await _client.DeclareAsync(
            "ranked",
            new()
            {
                ["x-max-priority"] = 9,
                ["x-max-length"] = 2,
                ["x-overflow"] = "reject-publish",
            }
        );
        await _client.PublishAsync("ranked", "usual");
        await _client.PublishAsync("ranked", "urgent", properties: new() { Priority = 5 });
        await Assert.ThrowsAnyAsync<PublishException>(() => _client.PublishAsync("ranked", "surplus"));
        await _client.ConsumeAsync("ranked");
        Assert.Equal(["urgent", "usual"], await _client.ReceiveUntilAsync("usual"));
    }

    [Fact]
    public async Task A_refused_message_becomes_a_dead_letter_with_reject_publish_dlx()
    {
        await _client.ConsumeAsync(await _client.DeclareAsync("overflow"));
        await _client.DeclareAsync(
            "short",
            new()
            {
                ["x-max-length"] = 1,
                ["x-overflow"] = "reject-publish-dlx",
                ["x-dead-letter-exchange"] = "",
                ["x-dead-letter-routing-key"] = "overflow",
            }
        );
        await _client.PublishAsync("short", "first");
        await Assert.ThrowsAnyAsync<PublishException>(() => _client.PublishAsync("short", "surplus"));
        Assert.Equal(["surplus"], await _client.ReceiveUntilAsync("surplus"));
        Assert.Equal("first", await _client.GetAsync("short"));
    }

    [Fact]
    public async Task A_consumer_of_a_lower_priority_gets_only_what_the_higher_one_has_no_room_for()
    {
        await _client.ConsumeAsync(await _client.DeclareAsync("preferred"));
        await using var favourite = await _client.Connection.CreateChannelAsync();
        await favourite.BasicQosAsync(prefetchSize: 0, prefetchCount: 3, global: false);
        await favourite.BasicConsumeAsync(
            "preferred",
            autoAck: false,
            "",
            new Arguments { ["x-priority"] = 5 },
            new AsyncDefaultBasicConsumer(favourite)
        );
        for (var number = 1; number <= 5; number++)
            await _client.PublishAsync("preferred", $"{number}");
        Assert.Equal(["4", "5"], await _client.ReceiveUntilAsync("5"));
    }

    [Fact]
    public async Task An_unused_queue_expires()
    {
        using var api = new ApiClient(node.ApiPort);
        await _client.DeclareAsync("fleeting", new() { ["x-expires"] = 50 });
        await Wait.UntilAsync(async () => !(await api.ReadAsync("queues", "name")).Contains("fleeting", StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_delayed_exchange_may_route_by_a_consistent_hash()
    {
        await _client.Channel.ExchangeDeclareAsync(
            "later",
            "x-delayed-message",
            arguments: new Arguments { ["x-delayed-type"] = "x-consistent-hash" }
        );
        await _client.Channel.QueueBindAsync(await _client.DeclareAsync("shard"), "later", "1");
        await _client.ConsumeAsync("shard");
        foreach (var delayMs in (int[])[3_600_000, 50])
            await _client.PublishAsync("any", $"{delayMs}", "later", new() { Headers = new Arguments { ["x-delay"] = delayMs } });
        Assert.Equal(["50"], await _client.ReceiveUntilAsync("50"));
    }

    [Fact]
    public async Task A_consumer_timeout_closes_the_channel()
    {
        await _client.PublishAsync(await _client.DeclareAsync("hasty", new() { ["x-consumer-timeout"] = 50 }), "job");
        await _client.GetAsync("hasty", autoAck: false);
        await Wait.UntilAsync(() => _client.Channel.CloseReason?.ReplyCode == 406);
    }

    [Fact]
    public async Task A_TTL_does_not_count_from_the_timestamp_of_a_Kafka_producer()
    {
        await _client.DeclareAsync("fresh", new() { ["x-message-ttl"] = 3_600_000 });
        using var producer = new ProducerBuilder<Null, string>(new ProducerConfig { BootstrapServers = node.Bootstrap }).Build();
        await producer.ProduceAsync("fresh-queue", new() { Value = "old", Timestamp = new(DateTime.UtcNow.AddDays(-1)) });
        Assert.Equal("old", await _client.GetAsync("fresh"));
    }

    [Fact]
    public async Task An_operator_can_hold_a_queue_but_not_take_it_apart()
    {
        await _client.PublishAsync(await _client.DeclareAsync("held"), "job");
        Assert.Contains("has one partition", (await Logctl("topics alter held-queue --partitions 2").TryAsync()).Errors);
        Assert.Matches("NON_EMPTY_GROUP|members", (await Logctl("groups delete held --execute").TryAsync()).Errors);
        await Logctl("groups pause held").OutputAsync();
        await _client.ConsumeAsync("held");
        Assert.Null(await _client.GetAsync("held"));
        Assert.Equal(1u, await _client.Channel.MessageCountAsync("held"));
        await Logctl("groups resume held").OutputAsync();
        await _client.ReceiveUntilAsync("job");

        Tool Logctl(string words) => new(Executables.Logctl, [.. words.Split(' '), "-b", node.Bootstrap]);
    }
}
