using Confluent.Kafka;

namespace LogCluster.LoadGenerator;

/// <summary>
/// A producer and a consumer of Confluent.Kafka with default settings, except for the codec and larger batches. With the file of an
/// authority they use TLS.
/// </summary>
internal static class StockClient
{
    public static void Produce(
        string bootstrap,
        string topic,
        byte[][] payload,
        long count,
        string codec,
        Acks acks = Acks.All,
        string? authority = null,
        int? batchRecords = null,
        Func<Headers>? headers = null,
        int partitionIndex = 0
    )
    {
        var config = new ProducerConfig
        {
            BootstrapServers = bootstrap,
            SecurityProtocol = authority is null ? SecurityProtocol.Plaintext : SecurityProtocol.Ssl,
            SslCaLocation = authority,
            Acks = acks,
            CompressionType = Enum.Parse<CompressionType>(codec, ignoreCase: true),
            LingerMs = 5,
            BatchSize = 1_000_000,
            BatchNumMessages = batchRecords,
            QueueBufferingMaxMessages = 500_000,
            EnableDeliveryReports = true,
            DeliveryReportFields = "none",
        };
        using var producer = new ProducerBuilder<Null, byte[]>(config).Build();
        var failed = 0L;
        var partition = new TopicPartition(topic, partitionIndex);
        var message = new Message<Null, byte[]>();
        for (var i = 0L; i < count; i++)
        {
            message.Value = payload[i % payload.Length];
            message.Headers = headers?.Invoke();
            while (true)
            {
                try
                {
                    producer.Produce(partition, message, report => failed += report.Error.IsError ? 1 : 0);
                    break;
                }
                catch (ProduceException<Null, byte[]> e) when (e.Error.Code == ErrorCode.Local_QueueFull)
                {
                    Thread.Sleep(1);
                }
            }
        }

        producer.Flush(Wait.LongTimeout);
        if (failed > 0)
            throw new InvalidOperationException($"{failed} of {count} records were not acknowledged");
    }

    public static void Consume(string bootstrap, string topic, long count, string? authority = null)
    {
        var config = new ConsumerConfig
        {
            BootstrapServers = bootstrap,
            SecurityProtocol = authority is null ? SecurityProtocol.Plaintext : SecurityProtocol.Ssl,
            SslCaLocation = authority,
            GroupId = "bench",
            EnableAutoCommit = false,
            QueuedMaxMessagesKbytes = 262_144,
            FetchMaxBytes = 50 * 1024 * 1024,
            MaxPartitionFetchBytes = 10 * 1024 * 1024,
            CheckCrcs = false,

            // By default librdkafka sleeps for a second whenever its queue is full, which a faster broker causes more often.
            FetchQueueBackoffMs = 10,
        };
        using var consumer = new ConsumerBuilder<Ignore, byte[]>(config).Build();

        // To look up the beginning, it may wait half a second for the leader.
        consumer.Assign(new TopicPartitionOffset(topic, 0, 0));
        for (var i = 0L; i < count; i++)
        {
            if (consumer.Consume(Wait.LongTimeout) is null)
                throw new InvalidOperationException($"only {i} of {count} records arrived");
        }
    }
}
