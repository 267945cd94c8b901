using System.Buffers.Binary;
using System.Text;
using System.Text.Unicode;
using LogCluster.Core.Buffers;

namespace LogCluster.Protocol.Amqp;

/// <summary>
/// A message in the cluster's internal format, in one contiguous buffer. Everything before the body is the head.
/// <code>
/// exchange (short string) | routing key (short string) | origin (octet) | size (3 octets) | properties | body
/// </code>
/// A large message is a lease on a <see cref="BodyPool"/> buffer, as are its slices and properties. A method only borrows a message unless
/// it documents otherwise, and calls <see cref="Retain"/> to use it after returning.
/// </summary>
public readonly record struct AmqpMessage(ReadOnlyMemory<byte> Bytes)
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

    /// <inheritdoc cref="MessageProperties.ToBasic"/>
    public BasicProperties BasicProperties => Properties.ToBasic(hasBody: !Body.IsEmpty);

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
    /// <param name="pool">Provides the buffer, which the caller must then release; null for an ordinary array.</param>
    public static Memory<byte> Allocate(ReadOnlySpan<byte> route, ReadOnlySpan<byte> properties, int bodyBytes, BodyPool? pool = null)
    {
        var sizeBytes = route.Length + sizeof(int) + properties.Length + bodyBytes;
        var bytes = pool?.Rent(sizeBytes) ?? new byte[sizeBytes];
        route.CopyTo(bytes.Span);
        BinaryPrimitives.WriteInt32BigEndian(bytes.Span[route.Length..], properties.Length);
        properties.CopyTo(bytes.Span[(route.Length + sizeof(int))..]);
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
        bytes.Span[route.Length] = (byte)origin;
        body.CopyTo(bytes.Span[^body.Length..]);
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

    /// <summary>Returns the same message under a new lease, which the caller must release.</summary>
    public AmqpMessage Retain() => new(BodyPool.Retain(Bytes));

    /// <inheritdoc cref="BodyPool.Release"/>
    public void Release() => BodyPool.Release(Bytes);

    /// <summary>
    /// Returns a message that requires no lease, copying the bytes if they are pooled. Use it only where garbage does not matter.
    /// </summary>
    public AmqpMessage Unpooled() => BodyPool.IsPooled(Bytes) ? new(Bytes.ToArray()) : this;

    /// <summary>Returns only the head, which can be edited without copying the body. It shares this lease.</summary>
    public AmqpMessage WithoutBody() => new(Head);

    /// <summary>Copies this head and a body into a new message, which the caller must release.</summary>
    public AmqpMessage WithBody(ReadOnlySpan<byte> body, BodyPool pool)
    {
        var head = Head.Span;
        var bytes = pool.Rent(head.Length + body.Length);
        head.CopyTo(bytes.Span);
        body.CopyTo(bytes.Span[head.Length..]);
        return new(bytes);
    }

    /// <summary>
    /// Combines this head with a body. Like <see cref="WithBody"/>, but avoids the copy by overwriting the bytes before a pooled body if
    /// the head fits.
    /// </summary>
    public AmqpMessage PrependTo(ReadOnlyMemory<byte> body, BodyPool pool)
    {
        if (BodyPool.TryRetainWithPrefix(body, HeadBytes) is not { } bytes)
            return WithBody(body.Span, pool);
        Head.CopyTo(bytes);
        return new(bytes);
    }

    public AmqpMessage With(MessageProperties properties) => Of(Route, properties, Body.Span, Origin);

    /// <summary>Returns the routing key and, unless dead-lettering replaced that key, the keys in the CC header.</summary>
    public List<string> ListKeys() =>
        Origin == MessageOrigin.DeadLetterWithNewKey
            ? [Encoding.UTF8.GetString(RoutingKey)]
            : [Encoding.UTF8.GetString(RoutingKey), .. (Properties.VisibleKeys?.Items ?? []).Select(item => item.Text).OfType<string>()];
}

/// <summary>How a message entered its queue. The numeric values are persisted.</summary>
public enum MessageOrigin : byte
{
    Published,
    DeadLetter,

    /// <summary>Dead-lettered with a new routing key. The CC header remains, but is no longer used for routing.</summary>
    DeadLetterWithNewKey,
}
