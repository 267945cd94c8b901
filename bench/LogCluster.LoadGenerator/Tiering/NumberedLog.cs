using System.Buffers.Binary;
using Confluent.Kafka;

namespace LogCluster.LoadGenerator.Tiering;

/// <summary>A partition whose records follow from their offsets, so that any reader can check each byte. Thread-safe.</summary>
internal sealed class NumberedLog(string bootstrap, long sizeBytes)
{
    public const string Topic = "numbered";
    public const int RecordBytes = 20_000;

    private const int QueuedKilobytesMax = 16_384;

    private readonly byte[][] _payload = Payload.Of(RecordBytes);
    private long _acknowledgedCount;

    public long Count => sizeBytes / RecordBytes;

    public long AcknowledgedCount => Interlocked.Read(ref _acknowledgedCount);

    /// <summary>Writes all records with an idempotent producer, which outlasts kills and a full disk.</summary>
    public void Write()
    {
        var config = new ProducerConfig
        {
            BootstrapServers = bootstrap,
            EnableIdempotence = true,
            MessageTimeoutMs = 0,
            ReconnectBackoffMaxMs = 200,
            QueueBufferingMaxKbytes = QueuedKilobytesMax,
            DeliveryReportFields = "none",
        };
        using var producer = new ProducerBuilder<Null, byte[]>(config).SetLogHandler((_, _) => { }).Build();
        var message = new Message<Null, byte[]> { Value = new byte[RecordBytes] };
        for (var offset = 0L; offset < Count; offset++)
        {
            _payload[offset % _payload.Length].CopyTo(message.Value, 0);
            BinaryPrimitives.WriteInt64LittleEndian(message.Value, offset);
            while (!TryProduce(producer, message))
                Thread.Sleep(1);
        }

        producer.Flush(Wait.LongTimeout);
        if (AcknowledgedCount != Count)
            throw new InvalidOperationException($"only {AcknowledgedCount} of {Count} records were acknowledged");
    }

    private bool TryProduce(IProducer<Null, byte[]> producer, Message<Null, byte[]> message)
    {
        try
        {
            producer.Produce(new TopicPartition(Topic, 0), message, report =>
                Interlocked.Add(ref _acknowledgedCount, report.Error.IsError ? 0 : 1)
            );
            return true;
        }
        catch (ProduceException<Null, byte[]> e) when (e.Error.Code == ErrorCode.Local_QueueFull)
        {
            return false;
        }
    }

    /// <summary>Reads records with a new consumer. Throws if one is missing or differs.</summary>
    public void Read(long from, long count)
    {
        var config = new ConsumerConfig
        {
            BootstrapServers = bootstrap,
            GroupId = "none",
            EnableAutoCommit = false,
            AutoOffsetReset = AutoOffsetReset.Error,
            QueuedMaxMessagesKbytes = QueuedKilobytesMax,
            // By default a consumer with a full queue pauses for a second.
            FetchQueueBackoffMs = 1,
        };
        using var consumer = new ConsumerBuilder<Ignore, byte[]>(config).SetLogHandler((_, _) => { }).Build();
        consumer.Assign(new TopicPartitionOffset(Topic, 0, from));
        for (var offset = from; offset < from + count; offset++)
        {
            var value = (consumer.Consume(Wait.LongTimeout) ?? throw new TimeoutException($"record {offset} did not arrive")).Message.Value;
            var expected = _payload[offset % _payload.Length].AsSpan(sizeof(long));
            if (BinaryPrimitives.ReadInt64LittleEndian(value) != offset || !value.AsSpan(sizeof(long)).SequenceEqual(expected))
                throw new InvalidDataException($"record {offset} is not the one that was written");
        }
    }
}
