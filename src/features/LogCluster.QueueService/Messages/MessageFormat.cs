using System.Buffers.Binary;
using System.Globalization;
using System.Text;
using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;
using LogCluster.Records;

namespace LogCluster.QueueService.Messages;

/// <summary>Extracts the AMQP message head from a record, and the timestamp, TTL and priority that the queue needs.</summary>
internal sealed class MessageFormat(bool isDelayed, byte defaultPriority = 0) : IMessageFormat
{
    /// <summary>The record header that stores the message head, so that AMQP consumers receive exactly what was published.</summary>
    public const string HeadHeader = AmqpMessage.HeadHeader;

    /// <summary>The record header that stores a delayed message's due time, in wall clock milliseconds.</summary>
    public const string DueHeader = RecordOverrides.DueHeader;

    public static MessageFormat Published { get; } = new(isDelayed: false);

    /// <summary>The format with default priority 4, as in a RabbitMQ 4.3 quorum queue.</summary>
    public static MessageFormat WithMiddlePriority { get; } = new(isDelayed: false, JmsFields.DefaultPriority);

    /// <summary>The format of delay queues. A message's timestamp is its due time, or 0 if that header is missing.</summary>
    public static MessageFormat Delayed { get; } = new(isDelayed: true);

    /// <summary>Reconstructs the published message from a record. Returns null if the record has no valid head.</summary>
    public static AmqpMessage? FindPublished(in RecordView record, ReadOnlySpan<byte> body)
    {
        foreach (var header in record.Headers)
        {
            if (Ascii.Equals(header.KeyUtf8, HeadHeader) && AmqpMessage.TryJoin(header.Value.Span, body) is { } published)
                return published;
        }

        return null;
    }

    /// <summary>Extracts a message's TTL, priority and group, given the wall-clock time when it was enqueued. Sizes are not set.</summary>
    public MessageFacts FactsOf(MessageProperties properties, long timestampMs) =>
        new(timestampMs)
        {
            TtlMs = properties.TtlMsFrom(timestampMs) ?? long.MaxValue,
            Priority = properties.Priority ?? defaultPriority,
            GroupHash = Crc32C.Compute(properties.GroupId.Span),
        };

    public MessageFacts FactsOf(in RecordView record)
    {
        if (isDelayed)
            return new(DueMsOf(record));
        return AffectsDelivery(record) && FindPublished(record, body: [])?.Properties is { } properties
            ? FactsOf(properties, record.TimestampMs)
            : new(record.TimestampMs) { Priority = defaultPriority };
    }

    /// <summary>Checks the property flags for a TTL, priority or group without copying the head. Most messages have none.</summary>
    private static bool AffectsDelivery(in RecordView record)
    {
        foreach (var header in record.Headers)
        {
            if (!Ascii.Equals(header.KeyUtf8, HeadHeader) || header.Value.Span is not [var exchangeBytes, .. var rest])
                continue;
            var flagsAt = exchangeBytes < rest.Length ? exchangeBytes + 1 + rest[exchangeBytes] + sizeof(int) : rest.Length;
            if (BinaryPrimitives.TryReadUInt16BigEndian(rest[Math.Min(flagsAt, rest.Length)..], out var flags))
            {
                if (MessageProperties.AffectDelivery(flags))
                    return true;
            }
        }

        return false;
    }

    private static long DueMsOf(in RecordView record)
    {
        foreach (var header in record.Headers)
        {
            if (Ascii.Equals(header.KeyUtf8, DueHeader) && long.TryParse(header.Value.Span, CultureInfo.InvariantCulture, out var dueMs))
                return dueMs;
        }

        return 0;
    }
}
