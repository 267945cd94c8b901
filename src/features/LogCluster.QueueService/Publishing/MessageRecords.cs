using System.Globalization;
using System.Text;
using System.Text.Unicode;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Messages;
using LogCluster.QueueService.Topologies;
using LogCluster.Records;
using LogCluster.Rules;

namespace LogCluster.QueueService.Publishing;

/// <summary>
/// Converts between AMQP messages and Kafka records. The body maps to the value, the routing key to the key, and simple headers to
/// record headers. An extra header stores the message head, so that AMQP consumers receive exactly what was published.
/// </summary>
internal static class MessageRecords
{
    /// <summary>Appends a message to a batch as a record.</summary>
    /// <param name="headers">A reusable scratch list.</param>
    public static void Append(
        RecordBatchBuilder batch,
        Publication publication,
        AmqpQueue queue,
        long wallClockMs,
        List<RecordHeader> headers
    )
    {
        var message = publication.Message;
        headers.Clear();
        AddHeaders(message, queue, wallClockMs, headers);
        if (BodyPool.IsPooled(message.Bytes))
            batch.AppendDeferred(wallClockMs, KeyOf(message), message.Body, publication.BodyCrc, headers);
        else
            batch.Append(wallClockMs, KeyOf(message), message.Body.Span, headers);
    }

    /// <summary>Appends a message to a batch as a record, copying the body immediately.</summary>
    public static void AppendCopy(
        RecordBatchBuilder batch,
        AmqpMessage message,
        AmqpQueue queue,
        long wallClockMs,
        List<RecordHeader> headers
    )
    {
        headers.Clear();
        AddHeaders(message, queue, wallClockMs, headers);
        batch.Append(wallClockMs, KeyOf(message), message.Body.Span, headers);
    }

    public static OutgoingRecord ToRecord(AmqpMessage message, AmqpQueue queue, long wallClockMs, List<RecordHeader> origin)
    {
        var headers = new List<RecordHeader>();
        AddHeaders(message, queue, wallClockMs, headers);
        return new(KeyOf(message).ToMemory(), message.Body, [.. headers, .. origin]);
    }

    /// <summary>
    /// Converts a record to a message. The record of a Kafka producer becomes a persistent message from the default exchange.
    /// </summary>
    /// <param name="queue">The fallback routing key, used if the record's key is not a valid routing key.</param>
    /// <param name="body">The record's value, or empty to convert only the message head.</param>
    public static AmqpMessage ToMessage(in RecordView record, string queue, ReadOnlySpan<byte> body)
    {
        if (MessageFormat.FindPublished(record, body) is { } published && WithOverrides(published, record) is { } message)
            return message;

        var key = record.Key.HasValue && IsShortString(record.Key.Span) ? record.Key.Span : Encoding.UTF8.GetBytes(queue);
        var properties = record.Headers.Count == 0 ? BasicProperties.Persistent : BasicProperties.Persistent.WithHeaders(HeadersOf(record));
        return AmqpMessage.Of([0, (byte)key.Length, .. key], new(properties.Bytes), body);
    }

    private static NullableBytes KeyOf(AmqpMessage message) => message.RoutingKey.IsEmpty ? NullableBytes.Null : new(message.RoutingKey);

    /// <summary>
    /// Adds a message's record headers. Publisher headers are omitted for an exchange topic, which would interpret them as instructions.
    /// </summary>
    private static void AddHeaders(AmqpMessage message, AmqpQueue queue, long wallClockMs, List<RecordHeader> headers)
    {
        if (queue.HasEnvelopes)
        {
            // An absolute time and a constant lead preserve the order of messages with equal delivery times.
            var (dueMs, id) = DeliveryDelays.InstructionsOf(message);
            if (dueMs > 0)
                headers.Add(RecordHeader.OfText(QueueHeaders.DeliverAt, $"{dueMs - DelayedExchanges.LeadMsMax}"));
            if (!id.IsEmpty)
                headers.Add(new(QueueHeaders.MessageId, id));
            headers.Add(RecordHeader.OfText(MessageFormat.DueHeader, $"{Math.Max(dueMs, wallClockMs)}"));
        }
        else if (queue.IsDelayQueue)
        {
            var delayMs = DelayedExchanges.DelayMsOf(message.Properties);
            headers.Add(RecordHeader.OfText(QueueHeaders.DelayMs, $"{delayMs - DelayedExchanges.LeadMsOf(delayMs)}"));
            headers.Add(RecordHeader.OfText(MessageFormat.DueHeader, $"{wallClockMs + delayMs}"));
            DelayInstructions.AddHeaders(message, queue, headers);
        }

        foreach (var field in queue.IsDelayQueue ? [] : RecordOverrides.HeadersOf(message.Properties))
            headers.Add(new(field.Name, field.Value));

        headers.Add(new(MessageFormat.HeadHeader, message.Head));
    }

    /// <summary>
    /// Converts record headers to a field table, omitting those that cannot fit a frame. The last duplicate wins, as in Kafka clients.
    /// </summary>
    private static FieldTable HeadersOf(in RecordView record)
    {
        const int FieldOverheadBytes = 6;
        var fields = new Dictionary<string, Field>(StringComparer.Ordinal);
        var room = MessageProperties.BytesMax;
        foreach (var header in record.Headers)
        {
            var value = header.Value.Span;
            var bytes = header.KeyUtf8.Length + value.Length + FieldOverheadBytes;
            if (bytes > room || !IsShortString(header.KeyUtf8))
                continue;
            room -= bytes;
            fields[header.Key] = FieldOf(header.KeyUtf8, header.Value);
        }

        return FieldTable.Of(fields.Values);
    }

    private static Field FieldOf(ReadOnlySpan<byte> name, NullableBytes value) =>
        new(
            name.ToArray(),
            value.IsNull ? 'V'
                : Utf8.IsValid(value.Span) ? 'S'
                : 'x',
            value.Span.ToArray()
        );

    /// <summary>Applies the changes that a Kafka application has made to a record. Returns null if its headers are too large.</summary>
    private static AmqpMessage? WithOverrides(AmqpMessage published, in RecordView record)
    {
        var properties = published.Properties;
        if (!HasOriginalHeaders(properties, record))
        {
            List<Field> headers = [];
            foreach (var header in record.Headers)
            {
                // The record of a delay queue has instructions instead of the publisher's headers.
                if (Ascii.Equals(header.KeyUtf8, MessageFormat.DueHeader))
                    return DelayInstructions.WithCheckAttempt(published, CheckAttemptOf(record));
                if (header.KeyUtf8.Length <= byte.MaxValue)
                    headers.Add(FieldOf(header.KeyUtf8, header.Value));
            }

            properties = RecordOverrides.WithHeaders(properties, headers);
        }

        properties = RecordOverrides.WithValue(properties, record.Value.Span);
        return properties == published.Properties ? published
            : properties.AreDeliverable ? published.With(properties)
            : null;
    }

    private static int? CheckAttemptOf(in RecordView record)
    {
        foreach (var header in record.Headers)
        {
            if (
                Ascii.Equals(header.KeyUtf8, QueueHeaders.CheckAttempt)
                && int.TryParse(header.Value.Span, CultureInfo.InvariantCulture, out var attempt)
            )
                return attempt;
        }

        return null;
    }

    private static bool HasOriginalHeaders(MessageProperties properties, in RecordView record)
    {
        using var written = RecordOverrides.HeadersOf(properties).GetEnumerator();
        foreach (var header in record.Headers)
        {
            if (Ascii.Equals(header.KeyUtf8, MessageFormat.HeadHeader))
                continue;
            if (!written.MoveNext())
                return false;
            if (
                !header.KeyUtf8.SequenceEqual(written.Current.NameUtf8.Span) || !header.Value.Span.SequenceEqual(written.Current.Value.Span)
            )
                return false;
        }

        return !written.MoveNext();
    }

    private static bool IsShortString(ReadOnlySpan<byte> text) => text.Length <= byte.MaxValue && Utf8.IsValid(text);
}
