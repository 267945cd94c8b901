using System.Buffers.Binary;
using System.Globalization;
using System.Text;
using System.Text.Json.Nodes;
using System.Text.Unicode;

namespace LogCluster.Admin.Amqp;

/// <summary>
/// Reads, for people, the record header in which a node keeps the route and the properties of an AMQP message.
/// <code>
/// exchange (short string) | routing key (short string) | origin (octet) | size (3 octets) | properties, as in a content header
/// </code>
/// </summary>
public sealed class MessageHead
{
    public const string Header = "amqp.head";

    /// <summary>Deeper tables appear as bytes, because readers of JSON limit its depth.</summary>
    private const int DepthMax = 16;

    /// <summary>In the order of their flags, from the highest bit on.</summary>
    private static readonly string[] PropertyNames = (
        "content_type content_encoding headers delivery_mode priority correlation_id reply_to expiration message_id timestamp type "
        + "user_id app_id cluster_id"
    ).Split(' ');

    private ReadOnlyMemory<byte> _rest;

    private MessageHead(ReadOnlyMemory<byte> bytes) => _rest = bytes;

    /// <summary>The route and the properties by their names in AMQP. Null without a valid head, since any producer can write one.</summary>
    public static JsonObject? Find(IEnumerable<KeyValuePair<string, byte[]?>> headers)
    {
        try
        {
            return headers.FirstOrDefault(header => header.Key == Header).Value is { } bytes ? new MessageHead(bytes).ReadAll() : null;
        }
        catch (InvalidDataException)
        {
            return null;
        }
    }

    private static string TextOf(ReadOnlyMemory<byte> bytes) =>
        Utf8.IsValid(bytes.Span) ? Encoding.UTF8.GetString(bytes.Span) : $"base64:{Convert.ToBase64String(bytes.Span)}";

    private static JsonNode NumberOf(double value) =>
        double.IsFinite(value) ? (JsonNode)value : (JsonNode)value.ToString(CultureInfo.InvariantCulture);

    /// <summary>Some clients send milliseconds. Those stay a number.</summary>
    private static JsonNode TimeOf(long seconds) =>
        seconds >= 0 && seconds <= DateTimeOffset.MaxValue.ToUnixTimeSeconds()
            ? (JsonNode)$"{DateTimeOffset.FromUnixTimeSeconds(seconds):s}Z"
            : (JsonNode)seconds;

    private JsonObject ReadAll()
    {
        var json = new JsonObject { ["exchange"] = ShortText(), ["routing_key"] = ShortText() };
        _ = Take(sizeof(int));
        var flags = Unsigned(sizeof(short));
        foreach (var name in PropertyNames.Where((_, index) => (flags & (0x8000 >> index)) != 0))
            json[name] = name switch
            {
                "headers" => Value('F', DepthMax),
                "delivery_mode" or "priority" => Value('B', DepthMax),
                "timestamp" => Value('T', DepthMax),
                _ => ShortText(),
            };
        return _rest.IsEmpty ? json : throw new InvalidDataException();
    }

    /// <param name="type">As RabbitMQ names the types of a field table.</param>
    private JsonNode? Value(char type, int depthLeft) =>
        type switch
        {
            'V' => null,
            't' => (JsonNode)(Unsigned(1) != 0),
            'B' => (JsonNode)Unsigned(1),
            'u' => (JsonNode)Unsigned(2),
            'i' => (JsonNode)Unsigned(4),
            'b' => (JsonNode)(sbyte)Take(1).Span[0],
            's' => (JsonNode)BinaryPrimitives.ReadInt16BigEndian(Take(2).Span),
            'I' => (JsonNode)BinaryPrimitives.ReadInt32BigEndian(Take(4).Span),
            'l' or 'L' => (JsonNode)BinaryPrimitives.ReadInt64BigEndian(Take(8).Span),
            'f' => NumberOf(BinaryPrimitives.ReadSingleBigEndian(Take(4).Span)),
            'd' => NumberOf(BinaryPrimitives.ReadDoubleBigEndian(Take(8).Span)),
            'D' => ReadDecimal(),
            'T' => TimeOf(BinaryPrimitives.ReadInt64BigEndian(Take(8).Span)),
            'F' when depthLeft > 0 => new MessageHead(Take(Unsigned(4))).ReadTable(depthLeft - 1),
            'A' when depthLeft > 0 => new MessageHead(Take(Unsigned(4))).ReadArray(depthLeft - 1),
            'S' or 'x' or 'F' or 'A' => (JsonNode)TextOf(Take(Unsigned(4))),
            _ => throw new InvalidDataException(),
        };

    private JsonNode ReadDecimal()
    {
        var divisor = Math.Pow(10, Unsigned(1));
        return NumberOf(BinaryPrimitives.ReadInt32BigEndian(Take(4).Span) / divisor);
    }

    private JsonObject ReadTable(int depthLeft)
    {
        var table = new JsonObject();
        while (!_rest.IsEmpty)
        {
            var name = ShortText();
            table[name] = Value((char)Unsigned(1), depthLeft);
        }

        return table;
    }

    private JsonArray ReadArray(int depthLeft)
    {
        var items = new JsonArray();
        while (!_rest.IsEmpty)
            items.Add(Value((char)Unsigned(1), depthLeft));
        return items;
    }

    private string ShortText() => TextOf(Take(Unsigned(1)));

    private long Unsigned(int sizeBytes) => Take(sizeBytes).ToArray().Aggregate(0L, (number, next) => (number << 8) | next);

    private ReadOnlyMemory<byte> Take(long count)
    {
        if (count > _rest.Length)
            throw new InvalidDataException();
        var taken = _rest[..(int)count];
        _rest = _rest[(int)count..];
        return taken;
    }
}
