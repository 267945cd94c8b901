using System.Buffers.Binary;
using System.Globalization;
using System.Text;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;
using LogCluster.Records;

namespace LogCluster.QueueService.Messages;

/// <summary>Finds the head of a message in its record, and the facts by which its queue treats it.</summary>
internal sealed class MessageFormat(bool isDelayed, byte defaultPriority = 0) : IMessageFormat
{
    /// <summary>Has the head of the message, so a consumer of AMQP gets exactly what was published.</summary>
    public const string HeadHeader = AmqpMessage.HeadHeader;

    /// <summary>When a delayed message is due, on the wall clock.</summary>
    public const string DueHeader = "amqp.due";

    public static MessageFormat Published { get; } = new(isDelayed: false);

    /// <summary>A message without a priority has 4, as in a quorum queue of RabbitMQ 4.3.</summary>
    public static MessageFormat WithMiddlePriority { get; } = new(isDelayed: false, defaultPriority: 4);

    /// <summary>The time of such a message is that at which it is due; 0 if it does not say.</summary>
    public static MessageFormat Delayed { get; } = new(isDelayed: true);

    /// <summary>Null if the record has no valid head.</summary>
    public static AmqpMessage? FindPublished(in RecordView record, ReadOnlySpan<byte> body)
    {
        foreach (var header in record.Headers)
        {
            if (Ascii.Equals(header.KeyUtf8, HeadHeader) && AmqpMessage.TryJoin(header.Value.Span, body) is { } published)
                return published;
        }

        return null;
    }

    public MessageFacts FactsOf(in RecordView record)
    {
        if (isDelayed)
            return new(DueMsOf(record));
        return MayHaveTtlOrPriority(record) && FindPublished(record, body: [])?.Properties is { } properties
            ? new(record.TimestampMs) { TtlMs = properties.TtlMs ?? long.MaxValue, Priority = properties.Priority ?? defaultPriority }
            : new(record.TimestampMs) { Priority = defaultPriority };
    }

    /// <summary>Most messages have neither. Their flags show that without a copy of the head.</summary>
    private static bool MayHaveTtlOrPriority(in RecordView record)
    {
        foreach (var header in record.Headers)
        {
            if (!Ascii.Equals(header.KeyUtf8, HeadHeader) || header.Value.Span is not [var exchangeBytes, .. var rest])
                continue;
            var flagsAt = exchangeBytes < rest.Length ? exchangeBytes + 1 + rest[exchangeBytes] + sizeof(int) : rest.Length;
            if (BinaryPrimitives.TryReadUInt16BigEndian(rest[Math.Min(flagsAt, rest.Length)..], out var flags))
            {
                if ((flags & MessageProperties.TtlAndPriorityFlags) != 0)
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
