using System.Buffers.Binary;
using System.Globalization;
using System.Text;

namespace LogCluster.Protocol.Amqp;

/// <summary>The AMQP basic properties, encoded as in a content header: flags, then a value for each flag that is set.</summary>
public readonly record struct BasicProperties(ReadOnlyMemory<byte> Bytes)
{
    internal const int ExpirationFlag = 1 << ExpirationBit;

    internal const int PriorityFlag = 1 << PriorityBit;

    /// <summary>
    /// The space for properties in the largest AMQP 0-9-1 frame, after 8 bytes of framing and the class, weight and body size.
    /// </summary>
    internal const int FrameRoomBytes = (128 << 10) - 8 - 12;

    private const int FirstBit = 15;
    private const int HeadersBit = 13;
    private const int DeliveryModeBit = 12;
    private const int PriorityBit = 11;
    private const int CorrelationIdBit = 10;
    private const int ReplyToBit = 9;
    private const int ExpirationBit = 8;
    private const int MessageIdBit = 7;
    private const int TimestampBit = 6;
    private const int UserIdBit = 4;
    private const int LastBit = 2;

    /// <summary>Properties that contain only delivery mode 2 (persistent).</summary>
    public static BasicProperties Persistent { get; } = new(new byte[] { 0x10, 0, 2 });

    /// <summary>The property names of AMQP 0-9-1, in the order of their flags from the highest bit on.</summary>
    public static IReadOnlyList<string> Names { get; } =
        (
            "content_type content_encoding headers delivery_mode priority correlation_id reply_to expiration message_id timestamp type "
            + "user_id app_id cluster_id"
        ).Split(' ');

    public FieldTable Headers => Has(HeadersBit) ? new(Bytes[Find(HeadersBit)][sizeof(int)..]) : default;

    public byte? Priority => Has(PriorityBit) ? Bytes.Span[Find(PriorityBit)][0] : null;

    public ReadOnlySpan<byte> EncodedCorrelationId => Bytes.Span[Find(CorrelationIdBit)];

    public ReadOnlySpan<byte> EncodedMessageId => Bytes.Span[Find(MessageIdBit)];

    public ReadOnlySpan<byte> EncodedTimestamp => Bytes.Span[Find(TimestampBit)];

    public ReadOnlyMemory<byte> MessageId => Has(MessageIdBit) ? Bytes[Find(MessageIdBit)][1..] : default;

    public string? ReplyTo => TextAt(ReplyToBit);

    public string? UserId => TextAt(UserIdBit);

    public string? Expiration => TextAt(ExpirationBit);

    /// <summary>The expiration property in milliseconds; null if it is absent or not a number.</summary>
    public long? TtlMs => long.TryParse(Expiration, NumberStyles.None, CultureInfo.InvariantCulture, out var ms) ? ms : null;

    public bool FitIntoFrame => Bytes.Length <= FrameRoomBytes;

    private ushort Flags => new FieldReader(Bytes).Short();

    /// <summary>Encodes fields that have the <see cref="Names"/> and types that <see cref="ToFields"/> returns, except headers.</summary>
    internal static BasicProperties Of(List<Field> fields)
    {
        var properties = new BasicProperties(new byte[sizeof(ushort)]);
        foreach (var field in fields)
        {
            var bit = FirstBit - Names.TakeWhile(name => !Ascii.Equals(field.NameUtf8.Span, name)).Count();
            properties = field.IsTextOrBytes
                ? properties.With(bit, [(byte)field.Value.Length], field.Value.Span)
                : properties.With(bit, field.Value.Span, []);
        }

        return properties;
    }

    /// <summary>
    /// Validates the properties. Throws <see cref="AmqpException"/> if they are malformed or exceed a frame, which would break a consumer.
    /// </summary>
    public void Check()
    {
        if (Find(LastBit).End.Value != Bytes.Length || Flags % (1 << LastBit) != 0 || !FitIntoFrame)
            throw new AmqpException(ReplyCode.FrameError, "the properties of a message are malformed, or too large for a frame");
        FieldTable.Checked(Headers.Bytes);
    }

    /// <summary>Returns the properties that are present, as fields with their <see cref="Names"/>.</summary>
    public List<Field> ToFields()
    {
        List<Field> fields = [];
        var reader = new FieldReader(Bytes[sizeof(short)..]);
        for (var bit = FirstBit; bit >= LastBit; bit--)
        {
            if (!Has(bit))
                continue;
            var (type, value) = ReadValue(ref reader, bit);
            fields.Add(new(Encoding.ASCII.GetBytes(Names[FirstBit - bit]), type, value));
        }

        return fields;
    }

    public BasicProperties WithHeaders(FieldTable headers)
    {
        Span<byte> size = stackalloc byte[sizeof(int)];
        BinaryPrimitives.WriteInt32BigEndian(size, headers.Bytes.Length);
        return With(HeadersBit, size, headers.Bytes.Span);
    }

    /// <summary>Returns a copy with the given reply-to address.</summary>
    /// <param name="address">The reply-to address, which must be ASCII.</param>
    public BasicProperties WithReplyTo(string address) => With(ReplyToBit, [(byte)address.Length], Encoding.ASCII.GetBytes(address));

    /// <summary>Sets the headers, and drops the largest optional headers if the properties would not fit into a frame.</summary>
    internal BasicProperties WithFittingHeaders(List<Field> optional, Field[] required)
    {
        var whole = WithHeaders(FieldTable.Of([.. optional, .. required]));
        if (whole.FitIntoFrame)
            return whole;
        var bySize = new Stack<Field>(optional.OrderBy(field => field.Value.Length));
        for (var excess = whole.Bytes.Length - MessageProperties.BytesMax; excess > 0 && bySize.TryPop(out var largest); )
            excess -= largest.NameUtf8.Length + largest.Value.Length;
        return WithHeaders(FieldTable.Of([.. bySize, .. required]));
    }

    public BasicProperties WithoutExpiration() => With(ExpirationBit, [], []);

    /// <summary>Returns a copy in which one property is set or removed.</summary>
    /// <param name="size">The length prefix; empty to remove the property.</param>
    private BasicProperties With(int bit, ReadOnlySpan<byte> size, ReadOnlySpan<byte> value)
    {
        var old = Find(bit);
        byte[] bytes = [.. Bytes.Span[..old.Start], .. size, .. value, .. Bytes.Span[old.End..]];
        BinaryPrimitives.WriteUInt16BigEndian(bytes, (ushort)(size.IsEmpty ? Flags & ~(1 << bit) : Flags | (1 << bit)));
        return new(bytes);
    }

    private static (char Type, ReadOnlyMemory<byte> Value) ReadValue(ref FieldReader reader, int bit) =>
        bit switch
        {
            HeadersBit => ('F', reader.LongBytes()),
            DeliveryModeBit or PriorityBit => ('B', reader.Take(1)),
            TimestampBit => ('T', reader.Take(sizeof(long))),
            _ => ('S', reader.ShortBytes()),
        };

    private bool Has(int bit) => (Flags & (1 << bit)) != 0;

    private string? TextAt(int bit) => Has(bit) ? Encoding.UTF8.GetString(Bytes.Span[Find(bit)][1..]) : null;

    /// <summary>Returns the byte range of a property, including its length prefix. The range is empty if the property is absent.</summary>
    private Range Find(int wanted)
    {
        var reader = new FieldReader(Bytes);
        var flags = reader.Short();
        var start = 0;
        for (var bit = FirstBit; bit >= wanted; bit--)
        {
            start = reader.Position;
            if ((flags & (1 << bit)) == 0)
                continue;
            _ = ReadValue(ref reader, bit);
        }

        return start..reader.Position;
    }
}
