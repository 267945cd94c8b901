using System.Text;
using RabbitMQ.Client;

namespace LogCluster.Interop.Amqp;

/// <summary>Clients of Kafka and of RabbitMQ see the same messages.</summary>
public sealed class BothWorldsTests(AmqpFixture node) : IClassFixture<AmqpFixture>
{
    [Fact]
    public async Task Kcat_reads_key_headers_and_body_of_a_message_that_has_left_its_queue()
    {
        await using var client = await AmqpClient.ConnectAsync(node.Uri);
        await client.DeclareAsync("orders");
        await client.Channel.QueueBindAsync("orders", "amq.topic", "order.#");
        await client.PublishAsync(
            "order.paid",
            "tea",
            "amq.topic",
            new() { Headers = new Dictionary<string, object?> { ["city"] = "Oslo" } }
        );
        Assert.Equal("tea", await client.GetAsync("orders"));

        var record = await new Tool("kcat", "-b", node.Bootstrap, "-C", "-t", "orders-queue", "-c", "1", "-f", "%k %s %h").OutputAsync();

        Assert.StartsWith("order.paid tea ", record);
        Assert.Contains("city=Oslo", record);
    }

    [Fact]
    public async Task A_record_of_a_Kafka_producer_arrives_as_a_persistent_message()
    {
        await using var client = await AmqpClient.ConnectAsync(node.Uri);
        await client.DeclareAsync("invoices");
        await client.ConsumeAsync("invoices");
        using var producer = StockClient.Producer(node.Bootstrap);

        await producer.ProduceAsync(
            "invoices-queue",
            new()
            {
                Key = "customer-1",
                Value = "tea",
                Headers = StockClient.HeadersOf(("city", "Oslo")),
            }
        );

        await client.ReceiveUntilAsync("tea");
        var (_, delivery) = Assert.Single(client.Received);
        Assert.Equal(("", "customer-1", true), (delivery.Exchange, delivery.RoutingKey, delivery.BasicProperties.Persistent));
        Assert.Equal("Oslo"u8.ToArray(), delivery.BasicProperties.Headers!["city"]);
    }

    [Fact]
    public async Task Each_queue_over_a_topic_gets_its_compressed_records_and_leaves_them_there()
    {
        string[] clicks = [.. Enumerable.Range(0, 100).Select(i => $"click-{i}")];
        await StockClient.CreateAsync(node.Bootstrap, "clicks");
        await new Tool("kcat", "-b", node.Bootstrap, "-P", "-t", "clicks", "-z", "zstd").RunAsync(input =>
            input.WriteAsync(Encoding.UTF8.GetBytes(string.Join('\n', clicks) + '\n')).AsTask()
        );

        foreach (var queue in new[] { "audit", "statistics" })
        {
            await using var client = await AmqpClient.ConnectAsync(node.Uri);
            await client.DeclareAsync(queue, new() { ["x-topic"] = "clicks" });
            await client.ConsumeAsync(queue);
            Assert.Equal(clicks, await client.ReceiveUntilAsync(clicks[^1]));
            await client.Channel.QueueDeleteAsync(queue);
        }

        Assert.Equal(clicks, StockClient.Values(node.Bootstrap, "clicks", clicks.Length));
    }

    [Fact]
    public async Task A_queue_and_a_topic_of_one_name_stay_apart()
    {
        await StockClient.CreateAsync(node.Bootstrap, "ledger");
        await using var client = await AmqpClient.ConnectAsync(node.Uri);

        await client.PublishAsync(await client.DeclareAsync("ledger"), "job");
        using var producer = StockClient.Producer(node.Bootstrap);
        await producer.ProduceAsync("ledger", new() { Value = "event" });

        Assert.Equal("job", await client.GetAsync("ledger"));
        Assert.Null(await client.GetAsync("ledger"));
        Assert.Equal(["event"], StockClient.Values(node.Bootstrap, "ledger", 1));
    }

    [Fact]
    public async Task Queues_of_two_virtual_hosts_never_share_a_topic()
    {
        await using var root = await AmqpClient.ConnectAsync(node.Uri);
        await using var shop = await AmqpClient.ConnectAsync($"{node.Uri}/shop");
        await root.DeclareAsync("carts");
        await root.DeclareAsync("shop.carts");
        await shop.DeclareAsync("carts");

        await shop.PublishAsync("carts", "tea");

        Assert.Null(await root.GetAsync("carts"));
        Assert.Null(await root.GetAsync("shop.carts"));
        Assert.Equal("tea", await shop.GetAsync("carts"));
        Assert.Equal(["tea"], StockClient.Values(node.Bootstrap, "shop.carts-queue", 1));
    }
}
