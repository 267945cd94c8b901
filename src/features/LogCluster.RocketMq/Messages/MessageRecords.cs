using System.Globalization;
using System.Text;
using System.Text.Unicode;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Records;

namespace LogCluster.RocketMq.Messages;

/// <summary>
/// Converts between messages and Kafka records. The body is the value, and each property is a header. The key is the message group of
/// an ordered message, and otherwise <c>KEYS</c>. The first header contains the remaining fields. A property whose name the cluster would
/// interpret or reject is escaped.
/// </summary>
internal static class MessageRecords
{
    /// <summary>The header of a half message that names the user who sent it.</summary>
    public const string ProducerHeader = "rocketmq-producer";

    /// <summary>The header with the flag, born time, born host and attempt count, as decimal numbers that spaces separate.</summary>
    private const string FieldsHeader = "rocketmq-fields";

    /// <summary>The header of an escaped property. Its value is the name, the byte 1, and the property's value.</summary>
    private const string EscapedHeader = "rocketmq-property";

    /// <summary>The longest header name that an exchange accepts.</summary>
    private const int NameLengthMax = 255;

    /// <summary>Builds the record of a message.</summary>
    /// <param name="instructions">Additional headers for an exchange or for a redrive.</param>
    public static OutgoingRecord ToRecord(Message message, params IEnumerable<(string Name, string Value)> instructions)
    {
        var headers = new List<RecordHeader>(message.Properties.Count + 1)
        {
            RecordHeader.OfText(FieldsHeader, $"{message.Flag} {message.BornMs} {message.BornHost} {message.Attempts}"),
        };
        foreach (var (name, value) in message.Properties)
        {
            var isEscaped = IsReserved(name) || name.Length > NameLengthMax;
            headers.Add(isEscaped ? RecordHeader.OfText(EscapedHeader, $"{name}\u0001{value}") : RecordHeader.OfText(name, value));
        }

        foreach (var (name, value) in instructions)
            headers.Add(RecordHeader.OfText(name, value));
        var keyText = message[PropertyNames.MessageGroup] ?? message[PropertyNames.Keys];
        var key = keyText is not null ? Encoding.UTF8.GetBytes(keyText) : default(ReadOnlyMemory<byte>?);
        return new(key, message.Body, headers, null);
    }

    /// <summary>Converts any record. Omits the headers that are not text, or that exceed the size limit of the properties.</summary>
    public static Message From(in RecordView record, TopicIdPartition partition)
    {
        var reader = new HeaderReader(
            new()
            {
                // A body that fills a frame is never delivered, so the rest is not worth its memory.
                Body = record.Value.Span[..Math.Min(record.Value.Span.Length, Message.BodyBytesMax)].ToArray(),
                Offset = record.Offset,
                StoredMs = record.TimestampMs,
                BornMs = record.SentTimestampMs,
            }
        );
        foreach (var header in record.Headers)
            reader.Read(header.Key, header.Value.Span);
        var message = reader.Message;
        if (message[PropertyNames.Keys] is null && message[PropertyNames.MessageGroup] is null)
            reader.Read(PropertyNames.Keys, record.Key.Span);
        if (message[PropertyNames.UniqueKey] is null)
            message.Properties[PropertyNames.UniqueKey] = $"{(uint)partition.TopicId.Low:X8}{partition.Partition:X8}{record.Offset:X16}";
        return message;
    }

    /// <summary>Converts a message that is pending in an exchange. The result shares its body.</summary>
    public static Message From(ExchangeMessage pending)
    {
        var reader = new HeaderReader(
            new()
            {
                Body = pending.Value ?? default,
                Offset = pending.Offset,
                StoredMs = pending.DueMs,
            }
        );
        foreach (var header in pending.Headers)
            reader.Read(header.Name, (header.Value ?? default).Span);
        return reader.Message;
    }

    private static bool IsReserved(string name) =>
        name is FieldsHeader or EscapedHeader or ProducerHeader
        || name is QueueHeaders.Action or QueueHeaders.MessageId or QueueHeaders.Partition or QueueHeaders.FirstCheckMs
        || QueueHeaders.IsTiming(name)
        || QueueHeaders.IsSetByCluster(name);

    private struct HeaderReader(Message message)
    {
        private bool _isFromRocketMq;
        private int _propertyBytes;

        public readonly Message Message => message;

        public void Read(string name, ReadOnlySpan<byte> bytes)
        {
            if (bytes.Length is 0 or > Message.RetriedPropertyBytesMax || !Utf8.IsValid(bytes))
                return;
            var value = Encoding.UTF8.GetString(bytes);
            if (name == FieldsHeader)
                ReadFields(value);
            else if (name == EscapedHeader && value.Split('\u0001', 2) is [var escapedName, var escapedValue])
                Add(escapedName, escapedValue);
            else if (name == QueueHeaders.RedriveOf)
                message.Attempts = 0;
            else if (!_isFromRocketMq || !IsReserved(name))
                Add(name, value);
        }

        private void ReadFields(string text)
        {
            if (text.Split(' ') is not [var flag, var bornMs, var bornHost, var attempts])
                return;
            (message.Flag, message.BornMs, message.BornHost) = (int.CreateSaturating(Parse(flag)), Parse(bornMs), Parse(bornHost));
            message.Attempts = (int)Math.Clamp(Parse(attempts), 0, int.MaxValue);
            _isFromRocketMq = true;

            static long Parse(string digits) => long.TryParse(digits, CultureInfo.InvariantCulture, out var number) ? number : 0;
        }

        private void Add(string name, string value)
        {
            var bytes = _propertyBytes + Message.BytesOf(name, value);
            var fits = bytes <= (_isFromRocketMq ? Message.RetriedPropertyBytesMax : Message.PropertyBytesMax);
            if (
                fits
                && name.Length > 0
                && !name.AsSpan().ContainsAny('\u0001', '\u0002')
                && !value.AsSpan().ContainsAny('\u0001', '\u0002')
            )
                (message.Properties[name], _propertyBytes) = (value, bytes);
        }
    }
}
