using System.Buffers.Binary;
using System.Text;
using System.Text.Unicode;

namespace LogCluster.Protocol.Amqp;

/// <summary>
/// A message in the cluster's internal format, in one contiguous buffer. Everything before the body is the head.
/// <code>
/// exchange (short string) | routing key (short string) | origin (octet) | size (3 octets) | properties | body
/// </code>
/// </summary>
internal readonly record struct AmqpMessage(ReadOnlyMemory<byte> Bytes)
{
    /// <summary>The maximum body size, which is RabbitMQ's default.</summary>
    public const int BodyBytesMax = 16 << 20;

    /// <summary>The name of the record header that stores the <see cref="Head"/>.</summary>
    public const string HeadHeader = "amqp.head";

    private const int SizeMask = 0xFF_FFFF;

    /// <summary>The estimated memory use, including the objects that track the message.</summary>
    public int MemoryBytes => MemoryBytesOf(Bytes.Length);

    /// <summary>The exchange and routing key, encoded as in the AMQP methods that carry a message.</summary>
    public ReadOnlySpan<byte> Route => Bytes.Span[..RouteBytes];

    public ReadOnlySpan<byte> RoutingKey => Route[(Route[0] + 2)..];

    public MessageProperties Properties => new(Bytes[(RouteBytes + sizeof(int))..HeadBytes]);

    public ReadOnlyMemory<byte> Head => Bytes[..HeadBytes];

    public ReadOnlyMemory<byte> Body => Bytes[HeadBytes..];

    /// <summary>Whether the message was dead-lettered, so that its x-death header comes from the cluster and not the publisher.</summary>
    public bool IsDeadLetter => Origin != MessageOrigin.Published;

    public MessageOrigin Origin => (MessageOrigin)Bytes.Span[RouteBytes];

    public string Exchange => Encoding.UTF8.GetString(Route.Slice(1, Route[0]));

    private int RouteBytes => Bytes.Span[0] + Bytes.Span[Bytes.Span[0] + 1] + 2;

    private int HeadBytes => RouteBytes + sizeof(int) + (BinaryPrimitives.ReadInt32BigEndian(Bytes.Span[RouteBytes..]) & SizeMask);

    public static int MemoryBytesOf(int sizeBytes) => sizeBytes + 256;

    /// <summary>Encodes a <see cref="Route"/>. Each name has at most 255 bytes.</summary>
    public static byte[] RouteOf(string exchange, string key)
    {
        var (exchangeUtf8, keyUtf8) = (Encoding.UTF8.GetBytes(exchange), Encoding.UTF8.GetBytes(key));
        return [checked((byte)exchangeUtf8.Length), .. exchangeUtf8, checked((byte)keyUtf8.Length), .. keyUtf8];
    }

    /// <summary>Allocates a message buffer and writes the head. The caller fills in the body.</summary>
    public static byte[] Allocate(ReadOnlySpan<byte> route, ReadOnlySpan<byte> properties, int bodyBytes)
    {
        var bytes = new byte[route.Length + sizeof(int) + properties.Length + bodyBytes];
        route.CopyTo(bytes);
        BinaryPrimitives.WriteInt32BigEndian(bytes.AsSpan(route.Length), properties.Length);
        properties.CopyTo(bytes.AsSpan(route.Length + sizeof(int)));
        return bytes;
    }

    public static AmqpMessage Of(
        ReadOnlySpan<byte> route,
        MessageProperties properties,
        ReadOnlySpan<byte> body,
        MessageOrigin origin = MessageOrigin.Published
    )
    {
        var bytes = Allocate(route, properties.Bytes.Span, body.Length);
        bytes[route.Length] = (byte)origin;
        body.CopyTo(bytes.AsSpan(bytes.Length - body.Length));
        return new(bytes);
    }

    /// <summary>Joins a head from the log with its body. Returns null if the head is malformed, since any producer can write one.</summary>
    public static AmqpMessage? TryJoin(ReadOnlySpan<byte> head, ReadOnlySpan<byte> body)
    {
        byte[] bytes = [.. head, .. body];
        try
        {
            var reader = new FieldReader(bytes.AsMemory(0, head.Length));
            var exchange = reader.ShortBytes();
            var key = reader.ShortBytes();
            new MessageProperties(reader.Take(reader.Long() & SizeMask)).Check();
            return reader.IsAtEnd && Utf8.IsValid(exchange.Span) && Utf8.IsValid(key.Span) ? new(bytes) : null;
        }
        catch (AmqpException)
        {
            return null;
        }
    }

    public AmqpMessage With(MessageProperties properties) => Of(Route, properties, Body.Span, Origin);

    /// <summary>Returns the routing key and, unless dead-lettering replaced that key, the keys in the CC header.</summary>
    public List<string> ListKeys() =>
        Origin == MessageOrigin.DeadLetterWithNewKey
            ? [Encoding.UTF8.GetString(RoutingKey)]
            :
            [
                Encoding.UTF8.GetString(RoutingKey),
                .. (Properties.Headers.Find("CC")?.Items ?? []).Select(item => item.Text).OfType<string>(),
            ];
}

/// <summary>How a message entered its queue. The numeric values are persisted.</summary>
internal enum MessageOrigin : byte
{
    Published,
    DeadLetter,

    /// <summary>Dead-lettered with a new routing key. The CC header remains, but is no longer used for routing.</summary>
    DeadLetterWithNewKey,
}
