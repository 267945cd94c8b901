namespace LogCluster.Testing.Tests;

/// <summary>Confluent.Kafka on a test cluster.</summary>
internal static class Clients
{
    public static IProducer<Null, string> Producer(this TestCluster kafka, Action<ProducerConfig>? change = null, string? user = null)
    {
        var config = new ProducerConfig(kafka.ClientConfig(user))
        {
            EnableIdempotence = true,
            MessageTimeoutMs = 60_000,
            ReconnectBackoffMaxMs = 200,
            RequestTimeoutMs = 3_000,
            TopicMetadataRefreshIntervalMs = 1_000,
            MetadataMaxAgeMs = 60_000,
        };
        change?.Invoke(config);
        return new ProducerBuilder<Null, string>(config).SetLogHandler((_, _) => { }).Build();
    }

    public static Task SendAsync(this IProducer<Null, string> producer, string topic, params IEnumerable<string> values) =>
        Task.WhenAll(values.Select(value => producer.ProduceAsync(topic, new() { Value = value })));

    public static IConsumer<Ignore, string> Consumer(this TestCluster kafka, string topic)
    {
        var config = new ConsumerConfig(kafka.ClientConfig())
        {
            GroupId = "readers",
            AutoOffsetReset = AutoOffsetReset.Earliest,
            EnableAutoCommit = false,
        };
        var consumer = new ConsumerBuilder<Ignore, string>(config).SetLogHandler((_, _) => { }).Build();
        consumer.Subscribe(topic);
        return consumer;
    }

    public static List<string> Take(this IConsumer<Ignore, string> consumer, int count) =>
        [
            .. Enumerable
                .Range(0, count)
                .Select(_ => (consumer.Consume(Wait.DefaultTimeout) ?? throw new TimeoutException("No record arrived.")).Message.Value),
        ];

    /// <summary>Numbered values of 1 KB.</summary>
    public static List<string> Values(int count) =>
        [.. Enumerable.Range(0, count).Select(number => $"{number} {Guid.NewGuid()}".PadRight(1_000))];
}
