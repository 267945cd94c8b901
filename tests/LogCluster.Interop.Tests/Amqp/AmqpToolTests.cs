using System.Text.Json.Nodes;
using RabbitMQ.Client;
using RabbitMQ.Client.Events;

namespace LogCluster.Interop.Amqp;

/// <summary><c>logctl</c> on the queues of AMQP.</summary>
public sealed class AmqpToolTests(AmqpFixture node) : IClassFixture<AmqpFixture>
{
    [Fact]
    public async Task A_queue_shows_its_figures_and_a_look_changes_nothing()
    {
        await using var client = await AmqpClient.ConnectAsync($"{node.Uri}/shop", factory => factory.ClientProvidedName = "till");
        await client.DeclareAsync("orders");
        await client.Channel.QueueBindAsync("orders", "amq.topic", "order.*");
        await client.PublishAsync("orders", "held");
        await client.PublishAsync("orders", "next");
        await HoldOneAsync(client, "orders");

        await UntilAsync("orders 1 1 1", "queues list --vhost shop", "queue", "ready", "unacked", "consumers");
        Assert.Matches("shop.orders-queue +amq.topic:order", await Logctl("queues describe orders").OutputAsync());
        await UntilAsync("1", "queues consumers orders", "prefetch");
        await UntilAsync("till", "queues connections --vhost shop", "client");
        await UntilAsync("held; next", "queues peek orders --vhost shop", "value");
        await UntilAsync("1", "search orders --text next", "offset");
        Assert.False((await client.Channel.BasicGetAsync("orders", autoAck: true))!.Redelivered);
        await Wait.UntilAsync(async () =>
        {
            await client.PublishAsync("orders", "more");
            return await ReadAsync("queues list --vhost shop", "publishRate") is not ("0" or "");
        });

        await Logctl("queues close till").RunAsync();
        Assert.True(client.Connection.IsOpen);
        await Logctl("queues close till --execute").RunAsync();
        await Wait.UntilAsync(() => !client.Connection.IsOpen);
    }

    [Fact]
    public async Task A_quota_for_a_connection_name_warns_that_it_misses_the_client()
    {
        await using var client = await AmqpClient.ConnectAsync(node.Uri, factory => factory.ClientProvidedName = "mailer");
        await UntilAsync("mailer", "clients list --client mailer", "client");

        var (_, _, errors) = await Logctl("quotas set client-id/mailer --produce 10KB --dry-run").TryAsync();

        Assert.Contains("or for client-id/amqp", errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Verdicts_know_consumers_that_are_no_members_and_queues_that_only_delay()
    {
        await using var client = await AmqpClient.ConnectAsync(node.Uri);
        await client.DeclareAsync("jobs");
        await client.DeclareAsync("pause", new() { ["x-message-ttl"] = 3_600_000, ["x-dead-letter-exchange"] = "nowhere" });
        var consumer = await HoldOneAsync(client, "jobs");
        await UntilAsync("Healthy", "groups diagnose jobs", "verdict");

        await client.PublishAsync("jobs", "never done");
        await client.PublishAsync("pause", "later");
        await UntilAsync("jobs-queue Stuck; pause-queue Waiting", "groups diagnose jobs pause", "group", "verdict");
        Assert.Matches("^jobs is stuck .* a consumer hangs", await ReadAsync("queues describe jobs", "sentence"));
        await client.Channel.BasicCancelAsync(consumer);
        await Wait.ForAsync(() => ReadAsync("groups diagnose jobs", "verdict"), verdict => verdict is "NoMembers" or "Stopped");
    }

    [Fact]
    public async Task A_loop_of_requeues_is_named_and_its_message_is_parked_and_sent_back()
    {
        await using var client = await AmqpClient.ConnectAsync(node.Uri);
        await client.DeclareAsync("kept");
        await client.DeclareAsync("prints");
        Dictionary<string, object?> headers = new()
        {
            ["pages"] = 3,
            ["trays"] = new List<object?> { "upper", true },
        };
        await client.PublishAsync("prints", "poison", properties: new() { ContentType = "text/plain", Headers = headers });
        var worker = new AsyncEventingBasicConsumer(client.Channel);
        worker.ReceivedAsync += async (_, delivery) =>
        {
            await RealTime.PassAsync(TimeSpan.FromMilliseconds(100));
            await client.Channel.BasicNackAsync(delivery.DeliveryTag, multiple: false, requeue: true);
        };
        var tag = await client.Channel.BasicConsumeAsync("prints", autoAck: false, worker);

        await UntilAsync("logctl queues skip prints", "queues describe prints", "next");
        Assert.Matches(@"groups?, [1-9]\d* with consumers", (await Logctl("health").TryAsync()).Output);
        await Logctl("queues skip prints --dead-letter kept --execute").RunAsync();
        await UntilAsync("0 0", "queues describe prints", "ready", "unacked");
        Assert.Contains(
            """amqp.content_type=text/plain,pages=3,trays=["upper",true]""",
            await Logctl("queues peek kept -o table").OutputAsync()
        );
        await client.Channel.BasicCancelAsync(tag);
        Assert.Equal("prints 1", await ReadAsync("queues redrive kept --execute", "origin", "messages"));
        await UntilAsync("0", "queues describe kept", "ready");
        Assert.Equal("text/plain", (await client.Channel.BasicGetAsync("prints", autoAck: true))!.BasicProperties.ContentType);
    }

    [Fact]
    public async Task Messages_that_have_overtaken_others_are_no_lag()
    {
        await using var client = await AmqpClient.ConnectAsync(node.Uri);
        await client.DeclareAsync("ranked", new() { ["x-max-priority"] = 5 });
        await client.PublishAsync("ranked", "low");
        await client.PublishAsync("ranked", "high", properties: new() { Priority = 5 });

        Assert.Equal("high", await client.GetAsync("ranked"));
        await UntilAsync("2 1", "groups diagnose ranked --partitions", "end", "lag");
        await client.DeclareAsync("unranked");
        await Logctl("queues move ranked unranked --execute").RunAsync();
        await UntilAsync("low", "queues peek unranked", "value");
    }

    [Fact]
    public async Task A_dead_letter_is_traced_and_redriven_once_unless_it_was_purged()
    {
        await using var client = await AmqpClient.ConnectAsync(node.Uri);
        await client.DeclareAsync("parked");
        await client.Channel.QueueBindAsync("parked", "amq.fanout", "");
        await client.DeclareAsync("mails", new() { ["x-dead-letter-exchange"] = "amq.fanout" });
        foreach (var text in new[] { "purged", "poison" })
        {
            await client.Channel.QueuePurgeAsync("parked");
            await client.PublishAsync("mails", text);
            await client.Channel.BasicRejectAsync(
                (await client.Channel.BasicGetAsync("mails", autoAck: false))!.DeliveryTag,
                requeue: false
            );
            await Wait.UntilAsync(async () => await client.Channel.MessageCountAsync("parked") == 1);
        }

        Assert.Contains("Rejected", await Logctl("deadletters list").OutputAsync());
        Assert.Matches(
            """x-death=.{"count":1,"reason":"rejected","queue":"mails","time":"20""",
            await Logctl("queues peek parked").OutputAsync()
        );
        await UntilAsync("parked holds 1 dead letter.", "queues describe parked", "sentence");
        await Logctl("deadletters redrive parked --execute").RunAsync();
        await Logctl("deadletters redrive parked-queue --execute").RunAsync();

        Assert.Equal("poison", await client.GetAsync("mails"));
        Assert.Null(await client.GetAsync("mails"));
        Assert.Matches("parked-queue:0:1 failed.*mails-queue:0:2 redriven", await ReadAsync("trace mails:0:1", "record", "event"));
    }

    [Fact]
    public async Task A_delayed_exchange_names_the_topic_of_its_pending_messages()
    {
        await using var client = await AmqpClient.ConnectAsync(node.Uri);
        await client.Channel.ExchangeDeclareAsync(
            "later",
            "x-delayed-message",
            arguments: new Dictionary<string, object?> { ["x-delayed-type"] = "direct" }
        );
        await client.Channel.BasicPublishAsync(
            "later",
            "reminder",
            mandatory: false,
            new BasicProperties { Headers = new Dictionary<string, object?> { ["x-delay"] = 3_600_000 } },
            default(ReadOnlyMemory<byte>)
        );

        Assert.Equal("later / x-delayed-message", await ReadAsync("exchanges list later", "exchange", "vhost", "type"));
        Assert.DoesNotContain("later-delayed", await ReadAsync("exchanges list", "exchange"));
        Assert.DoesNotContain("later", await ReadAsync("queues list", "queue"));
        await UntilAsync("reminder", "exchanges pending later", "key");
    }

    [Fact]
    public async Task The_name_of_a_queue_stands_for_its_group_and_topic_until_a_group_has_it()
    {
        await using var client = await AmqpClient.ConnectAsync(node.Uri);
        await client.PublishAsync(await client.DeclareAsync("billing"), "job");
        await StockClient.CreateAsync(node.Bootstrap, "payments");

        Assert.Equal("-1", await ReadAsync("config describe topic/billing --key retention.ms", "value"));
        Assert.Contains("AMQP queue", (await Logctl("config alter topic/billing --set retention.ms=1s").TryAsync()).Errors);
        Assert.Contains("AMQP queue", (await Logctl("topics trim billing-queue --to latest --execute").TryAsync()).Errors);
        Assert.Contains("also deletes the AMQP queue billing", (await Logctl("topics delete billing-queue").TryAsync()).Errors);
        await Logctl("offsets reset billing --topic billing --to latest --execute").OutputAsync();
        Assert.Equal("billing-queue billing-queue 1", await ReadAsync("offsets list billing", "group", "topic", "offset"));

        await Logctl("offsets reset billing --topic payments:0 --to latest --execute").OutputAsync();
        Assert.Equal("billing payments 0", await ReadAsync("offsets list billing", "group", "topic", "offset"));
    }

    private static async Task<string> HoldOneAsync(AmqpClient client, string queue)
    {
        await client.Channel.BasicQosAsync(prefetchSize: 0, prefetchCount: 1, global: false);
        return await client.Channel.BasicConsumeAsync(queue, autoAck: false, new AsyncEventingBasicConsumer(client.Channel));
    }

    private Tool Logctl(string command) => new(Executables.Logctl, ["-b", node.Bootstrap, .. command.Split(' ')]);

    private async Task<string> ReadAsync(string command, params string[] columns)
    {
        var (_, output, errors) = await Logctl($"{command} -o json").TryAsync();
        Assert.True(output.Length > 0, errors);
        return ApiClient.Columns(JsonNode.Parse(output), columns);
    }

    private Task<string> UntilAsync(string expected, string command, params string[] columns) =>
        Wait.ForAsync(() => ReadAsync(command, columns), seen => seen == expected, goal: $"{command}: {expected}");
}
