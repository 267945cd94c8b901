using Confluent.Kafka;

namespace LogCluster.Chaos.Clients;

/// <summary>
/// Writes to topics that come and go, and reads them, with librdkafka. Its records vanish with the topics, so it notes nothing. It is there
/// because nodes must stand it.
/// </summary>
internal sealed class Bystander : IAsyncDisposable
{
    private static readonly TimeSpan Pace = TimeSpan.FromMilliseconds(25);

    private readonly CancellationTokenSource _stop = new();
    private readonly Task _run;

    public Bystander(string bootstrap, string[] topics) =>
        _run = Task.Factory.StartNew(() => Run(bootstrap, topics), TaskCreationOptions.LongRunning);

    private void Run(string bootstrap, string[] topics)
    {
        using var producer = StockClient.Producer(bootstrap);
        var consumer = new ConsumerBuilder<Ignore, string>(
            new ConsumerConfig(StockClient.Reaching(bootstrap))
            {
                GroupId = "none",
                EnableAutoCommit = false,
                AutoOffsetReset = AutoOffsetReset.Earliest,
            }
        ).SetLogHandler((_, _) => { }).Build();
        consumer.Assign(topics.Select(topic => new TopicPartitionOffset(topic, 0, Offset.Beginning)));
        for (var number = 0; !_stop.IsCancellationRequested; number++)
        {
            try
            {
                producer.Produce(topics[number % topics.Length], new() { Value = $"{number}" });
                consumer.Consume(Pace);
            }
            catch (KafkaException)
            {
                // There is no such topic at the moment, or it is a new one with fewer records.
            }
        }

        HungClient.Dispose(consumer.Dispose);
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _run;
        _stop.Dispose();
    }
}
