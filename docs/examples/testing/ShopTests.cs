using System.Collections.Concurrent;
using Confluent.Kafka;
using Confluent.SchemaRegistry;
using LogCluster.Testing;
using Microsoft.Extensions.Hosting;
using RabbitMQ.Client;
using Streamiz.Kafka.Net;
using Streamiz.Kafka.Net.SerDes;
using Wolverine;
using Wolverine.Kafka;
using Wolverine.Tracking;
using Xunit;
using Xunit.Abstractions;

namespace Shop.Tests;

public sealed class ShopTests(ITestOutputHelper output)
{
    [Fact]
    public async Task A_reminder_arrives_after_half_an_hour()
    {
        await using var kafka = await TestCluster.StartAsync(new() { UseTls = true, Users = { ["shop"] = "secret" } }, output.WriteLine);
        await kafka.CreateTopicAsync("reminders");
        await kafka.CreateTopicAsync("later", config: new() { ["exchange.type"] = "fanout", ["exchange.bindings"] = "reminders" });
        using var producer = new ProducerBuilder<string, string>(kafka.ClientConfig()).Build();
        await producer.ProduceAsync("later", new() { Value = "pay order 17", Headers = [new Header("x-delay-ms", "1800000"u8.ToArray())] });

        kafka.AdvanceClock(TimeSpan.FromMinutes(30));

        Assert.Equal("pay order 17", FirstValue(kafka, "reminders"));
    }

    [Fact]
    public async Task Wolverine_handles_an_order()
    {
        await using var kafka = await TestCluster.StartAsync(log: output.WriteLine);
        await kafka.CreateTopicAsync("orders");
        using var host = await new HostBuilder()
            .UseWolverine(options =>
            {
                options.Discovery.IncludeType(typeof(Billing));
                options.UseKafka(kafka.BootstrapServers);
                options.PublishMessage<OrderPlaced>().ToKafkaTopic("orders").SendInline();
                options
                    .ListenToKafkaTopic("orders")
                    .ConfigureConsumer(consumer =>
                    {
                        consumer.GroupId = "billing";
                        consumer.AutoOffsetReset = AutoOffsetReset.Latest;
                        consumer.AutoCommitIntervalMs = 100;
                    })
                    .ProcessInline();
            })
            .StartAsync();
        await kafka.WaitForConsumersAsync("billing", "orders");

        await host.MessageBus().PublishAsync(new OrderPlaced(17));
        await kafka.WaitForGroupAsync("billing", "orders");

        Assert.Equal([17], Billing.Billed);
        await host.StopAsync();
    }

    [Fact]
    public async Task Streamiz_goes_on_without_a_node()
    {
        await using var kafka = await TestCluster.StartAsync(new() { NodeCount = 3 }, output.WriteLine);
        await kafka.CreateTopicAsync("words");
        await kafka.CreateTopicAsync("shouts");
        var topology = new StreamBuilder();
        topology.Stream<string, string>("words").MapValues((word, _) => word.ToUpperInvariant()).To("shouts");
        using var stream = new KafkaStream(
            topology.Build(),
            new StreamConfig<StringSerDes, StringSerDes>
            {
                ApplicationId = "shouter",
                BootstrapServers = kafka.BootstrapServers,
                AutoOffsetReset = AutoOffsetReset.Earliest,
                CommitIntervalMs = 100,
            }
        );
        await stream.StartAsync();

        var leader = await kafka.WaitForLeaderAsync("words");
        await leader.KillAsync();
        using var producer = new ProducerBuilder<string, string>(kafka.ClientConfig()).Build();
        await producer.ProduceAsync("words", new() { Key = "greeting", Value = "hello" });
        await kafka.WaitForGroupAsync("shouter", "words");

        Assert.Equal("HELLO", FirstValue(kafka, "shouts"));
    }

    [Fact]
    public async Task A_message_of_RabbitMQs_client_reaches_a_Kafka_consumer()
    {
        await using var kafka = await TestCluster.StartAsync(log: output.WriteLine);
        await using var connection = await new ConnectionFactory { Uri = kafka.AmqpUri() }.CreateConnectionAsync();
        await using var channel = await connection.CreateChannelAsync();
        await channel.QueueDeclareAsync("parcels", durable: true, exclusive: false, autoDelete: false);

        await channel.BasicPublishAsync(exchange: "", routingKey: "parcels", "ship order 17"u8.ToArray());

        Assert.Equal("ship order 17", FirstValue(kafka, "parcels-queue"));
    }

    [Theory]
    [InlineData(SchemaType.Avro, """{"type": "record", "name": "Order", "fields": [{"name": "item", "type": "string"}]}""")]
    [InlineData(SchemaType.Json, """{"properties": {"item": {"type": "string"}}}""")]
    [InlineData(SchemaType.Protobuf, """syntax = "proto3"; message Order { string item = 1; }""")]
    public async Task The_registry_takes_the_schema_of_an_order(SchemaType type, string schema)
    {
        await using var kafka = await TestCluster.StartAsync(new() { UseSchemaRegistry = true }, output.WriteLine);
        using var registry = new CachedSchemaRegistryClient(new SchemaRegistryConfig { Url = kafka.SchemaRegistryUrl });

        var id = await registry.RegisterSchemaAsync("orders-value", new Schema(schema, type));

        Assert.Equal(id, (await registry.GetLatestSchemaAsync("orders-value")).Id);
    }

    private static string? FirstValue(TestCluster kafka, string topic)
    {
        var config = new ConsumerConfig(kafka.ClientConfig()) { GroupId = "test", AutoOffsetReset = AutoOffsetReset.Earliest };
        using var consumer = new ConsumerBuilder<Ignore, string>(config).Build();
        consumer.Subscribe(topic);
        return consumer.Consume(TimeSpan.FromSeconds(30))?.Message.Value;
    }
}

public sealed record OrderPlaced(int Number);

public static class Billing
{
    public static ConcurrentQueue<int> Billed { get; } = new();

    public static void Handle(OrderPlaced order) => Billed.Enqueue(order.Number);
}
