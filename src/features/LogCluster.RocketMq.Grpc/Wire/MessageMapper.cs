using System.Buffers.Binary;
using System.Collections.Frozen;
using System.Globalization;
using System.IO.Compression;
using System.Net;
using Google.Protobuf;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Grpc.Wire;

/// <summary>
/// Converts between protobuf messages and the messages that both RocketMQ protocols store. System properties become the properties that
/// Remoting clients know. An invalid message throws <see cref="StatusException"/>.
/// </summary>
internal static class MessageMapper
{
    private const string DeliveryTime = "TIMER_DELIVER_MS";
    private const string BornHost = "__BORNHOST";
    private const string TraceContext = "TRACE_CONTEXT";
    private const int IdLengthMax = 255;

    /// <summary>The properties that a broker or a Remoting client interprets, and that are therefore not user properties.</summary>
    private static readonly FrozenSet<string> SystemNames = FrozenSet.Create(
        StringComparer.Ordinal,
        PropertyNames.Keys,
        PropertyNames.Tags,
        PropertyNames.UniqueKey,
        PropertyNames.MessageGroup,
        PropertyNames.WaitsForStore,
        PropertyNames.DelayLevel,
        PropertyNames.IsHalfMessage,
        PropertyNames.ProducerGroup,
        PropertyNames.FirstCheckSeconds,
        PropertyNames.CheckCount,
        PropertyNames.RetryTopic,
        PropertyNames.OriginId,
        PropertyNames.Cluster,
        PropertyNames.Region,
        DeliveryTime,
        "TIMER_DELAY_SEC",
        "TIMER_DELAY_MS",
        BornHost,
        TraceContext
    );

    /// <summary>Validates and converts a producer's message.</summary>
    /// <param name="reserve">Called with the size of a decompressed body before it is allocated.</param>
    public static Message FromProducer(V2.Message sent, int bodyBytesMax, Action<long> reserve)
    {
        var system = sent.SystemProperties ?? new();
        CheckType(system);
        BodyDigests.Verify(system.BodyDigest, sent.Body.Span);
        var message = new Message { Body = BodyOf(sent.Body, system.BodyEncoding, bodyBytesMax, reserve) };
        message.BornMs = Fields.MsOf(system.BornTimestamp) ?? 0;
        var properties = message.Properties;
        if (system.MessageId.Length > IdLengthMax)
            throw new StatusException(V2.Code.IllegalMessageId, $"The message id has more than {IdLengthMax} characters.");
        properties[PropertyNames.UniqueKey] = Checked(system.MessageId, V2.Code.IllegalMessageId, "message id");
        if (system.Tag.Contains('|', StringComparison.Ordinal))
            throw new StatusException(V2.Code.IllegalMessageTag, "A tag must not contain a vertical bar.");
        if (system.Tag.Length > 0)
            properties[PropertyNames.Tags] = Checked(system.Tag, V2.Code.IllegalMessageTag, "tag");
        if (system.Keys.Count > 0)
            properties[PropertyNames.Keys] = string.Join(' ', system.Keys.Select(key => Checked(key, V2.Code.IllegalMessageKey, "key")));
        if (system.MessageGroup.Length > 0)
            properties[PropertyNames.MessageGroup] = Checked(system.MessageGroup, V2.Code.IllegalMessageGroup, "message group");
        if (system.BornHost.Length > 0)
            properties[BornHost] = Checked(system.BornHost, V2.Code.BadRequest, "born host");
        if (system.TraceContext.Length > 0)
            properties[TraceContext] = Checked(system.TraceContext, V2.Code.BadRequest, "trace context");
        if (DueMsOf(system) is { } dueMs)
            properties[DeliveryTime] = $"{dueMs}";
        if (system.OrphanedTransactionRecoveryDuration is { Seconds: > 0 and var seconds })
            properties[PropertyNames.FirstCheckSeconds] = $"{seconds}";
        foreach (var (name, value) in sent.UserProperties)
            properties[CheckedProperty(name, value)] = value;
        return message.PropertyBytes <= Message.PropertyBytesMax
            ? message
            : throw new StatusException(
                V2.Code.MessagePropertiesTooLarge,
                $"The properties of a message exceed {Message.PropertyBytesMax} bytes."
            );
    }

    /// <summary>Returns the delivery time of a delayed message; null for any other message.</summary>
    public static long? DueMsOf(V2.SystemProperties system) =>
        system.DeliveryTimestamp is null
            ? null
            : Fields.MsOf(system.DeliveryTimestamp)
                ?? throw new StatusException(V2.Code.IllegalDeliveryTime, "The delivery time must be between the years 1970 and 9999.");

    /// <summary>Converts a stored message, without the fields of one delivery. The result shares its body.</summary>
    /// <param name="topic">The Kafka name of the topic that contains the message.</param>
    public static V2.Message ToConsumer(Message message, string topic)
    {
        var system = new V2.SystemProperties
        {
            MessageId = message[PropertyNames.UniqueKey] ?? "",
            MessageType = V2.MessageType.Normal,
            BodyEncoding = V2.Encoding.Identity,
            BodyDigest = BodyDigests.Of(message.Body.Span),
            BornTimestamp = Fields.TimeOf(message.BornMs),
            BornHost = message[BornHost] ?? $"{new IPAddress(BinaryPrimitives.ReverseEndianness((uint)(message.BornHost >>> 32)))}",
            StoreTimestamp = Fields.TimeOf(message.StoredMs),
            QueueOffset = message.Offset,
        };
        system.Keys.Add(message[PropertyNames.Keys]?.Split(' ', StringSplitOptions.RemoveEmptyEntries) ?? []);
        if (message[PropertyNames.Tags] is { } tag)
            system.Tag = tag;
        if (message[TraceContext] is { } trace)
            system.TraceContext = trace;
        if (message[PropertyNames.ProducerGroup] is not null)
            system.MessageType = V2.MessageType.Transaction;
        if (long.TryParse(message[DeliveryTime], CultureInfo.InvariantCulture, out var dueMs))
            (system.MessageType, system.DeliveryTimestamp) = (V2.MessageType.Delay, Fields.TimeOf(dueMs));
        if (message[PropertyNames.MessageGroup] is { } group)
            (system.MessageType, system.MessageGroup) = (V2.MessageType.Fifo, group);
        var origin = RocketMqTopics.GroupOf(topic) is null ? null : message[PropertyNames.RetryTopic];
        var isRetry = origin is not null && RocketMqTopics.IsRetry(topic);
        if (origin is not null && !isRetry)
            system.DeadLetterQueue = new() { Topic = origin, MessageId = system.MessageId };
        var delivered = new V2.Message
        {
            Topic = new() { Name = isRetry ? origin : Names.WireTopic(topic) },
            SystemProperties = system,
            Body = UnsafeByteOperations.UnsafeWrap(message.Body),
        };
        foreach (var (name, value) in message.Properties)
        {
            if (!SystemNames.Contains(name))
                delivered.UserProperties[name] = value;
        }

        return delivered;
    }

    private static void CheckType(V2.SystemProperties system)
    {
        if (system.MessageType == V2.MessageType.Lite || system.LiteTopic.Length > 0)
            throw StatusException.Unsupported("lite topics");
        if (system.MessageType == V2.MessageType.Priority || system.Priority > 0)
            throw StatusException.Unsupported("message priorities");
        var isConsistent = (system.MessageType, system.MessageGroup.Length > 0, system.DeliveryTimestamp is not null) switch
        {
            (V2.MessageType.Normal or V2.MessageType.Transaction, false, false) => true,
            (V2.MessageType.Fifo, true, false) or (V2.MessageType.Delay, false, true) => true,
            (V2.MessageType.Unspecified, var hasGroup, var hasTime) => !(hasGroup && hasTime),
            _ => false,
        };
        if (!isConsistent)
            throw new StatusException(
                V2.Code.MessagePropertyConflictWithType,
                $"The message type {system.MessageType} conflicts with the properties. A message group requires the type FIFO, and a "
                    + "delivery time the type DELAY; a message cannot have both."
            );
    }

    private static string Checked(string text, V2.Code code, string field) =>
        string.IsNullOrWhiteSpace(text) || text.AsSpan().ContainsAnyInRange('\0', '\u001f')
            ? throw new StatusException(code, $"The {field} '{Excerpt.Of(text)}' is blank, or contains a control character.")
            : text;

    private static string CheckedProperty(string name, string value) =>
        SystemNames.Contains(name) ? throw new StatusException(V2.Code.IllegalMessagePropertyKey, $"The property name {name} is reserved.")
        : value.AsSpan().ContainsAny('\u0001', '\u0002')
            ? throw new StatusException(
                V2.Code.IllegalMessagePropertyKey,
                $"The value of the property '{Excerpt.Of(name)}' contains the reserved character U+0001 or U+0002."
            )
        : Checked(name, V2.Code.IllegalMessagePropertyKey, "property name");

    private static ReadOnlyMemory<byte> BodyOf(ByteString body, V2.Encoding encoding, int bytesMax, Action<long> reserve)
    {
        if (encoding is not (V2.Encoding.Unspecified or V2.Encoding.Identity or V2.Encoding.Gzip))
            throw StatusException.Unsupported($"the body encoding {encoding}");
        // A gzip stream ends with its uncompressed size (RFC 1952, section 2.3.1).
        var isCompressed = encoding == V2.Encoding.Gzip;
        var length =
            isCompressed && body.Length >= sizeof(uint) ? BinaryPrimitives.ReadUInt32LittleEndian(body.Span[^4..]) : (uint)body.Length;
        if (length > bytesMax)
            throw new StatusException(V2.Code.MessageBodyTooLarge, $"The body exceeds the topic's max.message.bytes of {bytesMax} bytes.");
        if (!isCompressed)
            return body.Memory;
        reserve(2L * length);
        return TryInflate(body, (int)length) ?? throw new StatusException(V2.Code.MessageCorrupted, "The gzip body is corrupt.");
    }

    private static byte[]? TryInflate(ByteString body, int length)
    {
        try
        {
            using var stream = new GZipStream(new MemoryStream(body.ToByteArray()), CompressionMode.Decompress);
            var inflated = new byte[length];
            stream.ReadExactly(inflated);
            return stream.ReadByte() < 0 ? inflated : null;
        }
        catch (Exception e) when (e is InvalidDataException or EndOfStreamException)
        {
            return null;
        }
    }
}
