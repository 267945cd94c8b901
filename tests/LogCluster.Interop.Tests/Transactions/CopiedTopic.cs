using System.Globalization;
using System.Text;
using Confluent.Kafka;

namespace LogCluster.Interop.Transactions;

/// <summary>A topic that an idempotent producer fills while copiers read it. Every copy must be its exact image.</summary>
internal sealed class CopiedTopic : IAsyncDisposable
{
    public const string Name = "original";
    public const int Partitions = 3;

    private static readonly TimeSpan Pace = TimeSpan.FromMilliseconds(5);

    private readonly string _bootstrap;
    private readonly CancellationTokenSource _stop = new();
    private readonly Task _sending;

    private CopiedTopic(string bootstrap) => (_bootstrap, _sending) = (bootstrap, Task.Run(() => SendAsync(bootstrap)));

    /// <summary>Creates the topic and those of its copies, and starts the producer.</summary>
    public static async Task<CopiedTopic> StartAsync(string bootstrap, IEnumerable<string> copies)
    {
        string[] topics = [Name, .. copies];
        using var admin = StockClient.Admin(bootstrap);
        await admin.CreateTopicsAsync(
            topics.Select(topic => new Confluent.Kafka.Admin.TopicSpecification
            {
                Name = topic,
                NumPartitions = Partitions,
                ReplicationFactor = 3,
            })
        );
        foreach (var topic in topics)
            await WaitForLeadersAsync(bootstrap, topic);
        return new CopiedTopic(bootstrap);
    }

    /// <summary>A leader may learn of a new topic after the client does, and a librdkafka consumer does not retry that error.</summary>
    private static async Task WaitForLeadersAsync(string bootstrap, string topic)
    {
        using var consumer = StockClient.Consumer(bootstrap, topic);
        foreach (var partition in Enumerable.Range(0, Partitions).Select(index => new TopicPartition(topic, index)))
            await Wait.RetryAsync(
                () => Task.Run(() => consumer.QueryWatermarkOffsets(partition, Wait.DefaultTimeout)),
                e => e is KafkaException
            );
    }

    private async Task SendAsync(string bootstrap)
    {
        using var producer = StockClient.Producer(bootstrap, idempotent: true);
        for (var number = 0; !_stop.IsCancellationRequested; number++)
        {
            producer.Produce(
                new TopicPartition(Name, number % Partitions),
                new() { Value = number.ToString(CultureInfo.InvariantCulture) }
            );
            await RealTime.PassAsync(Pace);
        }

        Assert.Equal(0, producer.Flush(Wait.DefaultTimeout));
    }

    public async Task StopSendingAsync()
    {
        await _stop.CancelAsync();
        await _sending;
    }

    /// <summary>
    /// The committed values of a topic by partition: up to the end of each, or until <paramref name="countMin"/> values have arrived. If
    /// they do not arrive, the test fails with what <paramref name="otherwise"/> returns.
    /// </summary>
    public IReadOnlyList<IReadOnlyList<string>> Read(
        string topic,
        int partitions = Partitions,
        int countMin = 0,
        Func<string>? otherwise = null
    )
    {
        using var consumer = StockClient.Consumer(_bootstrap, topic, reportsEnds: true);
        consumer.Assign(Enumerable.Range(0, partitions).Select(partition => new TopicPartitionOffset(topic, partition, Offset.Beginning)));
        List<string>[] values = [.. Enumerable.Range(0, partitions).Select(_ => new List<string>())];
        var ended = new HashSet<int>();
        while (countMin > 0 ? values.Sum(partition => partition.Count) < countMin : ended.Count < partitions)
        {
            var read = consumer.Consume(Wait.DefaultTimeout);
            Assert.True(
                read is not null,
                $"{values.Sum(partition => partition.Count)} of {countMin} records of {topic} arrived. {otherwise?.Invoke()}"
            );
            if (read.IsPartitionEOF)
                ended.Add(read.Partition);
            else
                values[read.Partition].Add(Encoding.UTF8.GetString(read.Message.Value));
        }

        return values;
    }

    public async ValueTask DisposeAsync()
    {
        await StopSendingAsync();
        _stop.Dispose();
    }
}
