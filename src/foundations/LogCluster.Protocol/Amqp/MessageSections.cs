using System.Buffers.Binary;
using System.Text;
using LogCluster.Core.Wire;

namespace LogCluster.Protocol.Amqp;

/// <summary>
/// The stored properties of an AMQP 1.0 message: its original sections without the body (section 3.2).
/// <code>
/// flags (2 octets) | header | message annotations | properties | application properties | empty body section | footer
/// </code>
/// Each section is optional. A body of one binary or string is stored as its content, so that Kafka consumers can read it, and the empty
/// body section preserves its encoding. Any other body is stored encoded. The flags contain <see cref="Marker"/>, and the bits with which
/// <see cref="BasicProperties"/> announces an expiration and a priority.
/// </summary>
public readonly record struct MessageSections(ReadOnlyMemory<byte> Bytes)
{
    /// <summary>A property flag that is invalid in AMQP 0-9-1, so no client of that version can publish it.</summary>
    internal const byte Marker = 0x02;

    /// <summary>The flag that announces a group-id.</summary>
    internal const int GroupFlag = 1 << 9;

    private const int FlagBytes = sizeof(ushort);

    public TypedValue Header => Find(Descriptor.Header);

    public TypedValue Annotations => Find(Descriptor.MessageAnnotations);

    public TypedValue Properties => Find(Descriptor.Properties);

    public TypedValue ApplicationProperties => Find(Descriptor.ApplicationProperties);

    /// <summary>Whether the message body consists of encoded sections, rather than the content of one binary or string.</summary>
    public bool HasEncodedBody => Find(Descriptor.Data).IsNull && Find(Descriptor.AmqpValue).IsNull;

    /// <summary>Whether the TTL and the absolute expiry time apply. They do not after dead-lettering.</summary>
    public bool Expires => (Flags & BasicProperties.ExpirationFlag) != 0;

    public bool IsDurable => Header[(int)HeaderField.Durable].Flag == true;

    public byte? Priority => (byte?)Header[(int)HeaderField.Priority].Number;

    public long? TtlMs => Expires ? (uint?)Header[(int)HeaderField.Ttl].Number : null;

    /// <summary>The absolute expiry time in Unix milliseconds. Some clients send 0 for none.</summary>
    public long? ExpiryMs => Expires && this[PropertyField.AbsoluteExpiryTime].Number is > 0 and var ms ? ms : null;

    public string? UserId => this[PropertyField.UserId].Data is { IsEmpty: false } user ? Encoding.UTF8.GetString(user.Span) : null;

    /// <summary>The encoded name of the message group; empty without one.</summary>
    public ReadOnlyMemory<byte> GroupId => (Flags & GroupFlag) == 0 ? default : this[PropertyField.GroupId].Data;

    /// <summary>Reads the sections in order.</summary>
    public ValueReader All => new(Bytes[FlagBytes..]);

    private ushort Flags => BinaryPrimitives.ReadUInt16BigEndian(Bytes.Span);

    public TypedValue this[PropertyField field] => Properties[(int)field];

    /// <summary>
    /// Splits the payload of a transfer into the stored sections, which are copied, and the body, which is a slice. Delivery annotations
    /// concern one hop, and are dropped. Throws <see cref="AmqpException"/> if the message is malformed or its sections are too large.
    /// </summary>
    public static (MessageSections Sections, ReadOnlyMemory<byte> Body) Split(ReadOnlyMemory<byte> payload)
    {
        const int BodySectionsMax = 1 << 16;
        var reader = new ValueReader(payload);
        using var stored = new WireWriter();
        stored.WriteUInt16(Marker);
        var section = reader.Next();
        for (
            var previous = Descriptor.SaslOutcome;
            section.Descriptor > previous && section.Descriptor < Descriptor.Data;
            section = reader.Next()
        )
        {
            previous = section.Descriptor;
            if (previous != Descriptor.DeliveryAnnotations)
                Append(stored, section.Encoded.Span);
        }

        var (first, bodyAt, count) = (section, payload.Length - reader.Rest.Length - section.Encoded.Length, 0);
        for (; IsBody(section) && section.Descriptor == first.Descriptor && count < BodySectionsMax; count++)
            section = reader.Next();
        var hasStraySection = !reader.IsAtEnd || section is { Encoded.IsEmpty: false, Descriptor: not Descriptor.Footer };
        if (hasStraySection || (count > 1 && first.Descriptor == Descriptor.AmqpValue))
            throw InvalidSection();
        var isContent = count == 1 && IsContent(first);
        if (isContent)
        {
            Append(stored, first.Constructor);
            stored.WriteRaw("\0\0\0\0"u8[..TypedValue.SizeBytesOf(first.Code)]);
        }

        Append(stored, section.Encoded.Span);
        var bytes = stored.WrittenSpan.ToArray();
        new MessageSections(bytes).Check();
        return (WithFlags(bytes), isContent ? first.Data : payload[bodyAt..^section.Encoded.Length]);
    }

    /// <summary>Builds the stored form of the sections that a callback writes.</summary>
    public static MessageSections Of(Action<ValueWriter> write) => WithFlags(ValueWriter.Encode(writer => write(writer.Raw([0, Marker]))));

    /// <summary>Writes one map with the entries of two annotation maps. An added entry replaces an existing entry with its key.</summary>
    public static void Merge(ValueWriter writer, TypedValue existing, TypedValue added)
    {
        var replaced = added.Entries.Select(entry => entry.Key.Text).OfType<string>().ToHashSet(StringComparer.Ordinal);
        writer.Map();
        foreach (var (key, value) in existing.Entries.Where(entry => !replaced.Contains(entry.Key.Text ?? "")).Concat(added.Entries))
            writer.Value(key).Value(value);
        writer.End();
    }

    /// <summary>Validates the order, types and contents of the sections. Throws <see cref="AmqpException"/>.</summary>
    public void Check()
    {
        var previous = Descriptor.None;
        for (var reader = All; !reader.IsAtEnd; )
        {
            var section = reader.Next();
            var isValid = section.Descriptor switch
            {
                Descriptor.Header or Descriptor.Properties => section.IsList || section.IsNull,
                Descriptor.MessageAnnotations or Descriptor.ApplicationProperties or Descriptor.Footer => section.IsMap || section.IsNull,
                _ => IsBody(section) && IsContent(section) && previous < Descriptor.Data,
            };
            if (!isValid || section.Descriptor <= previous)
                throw InvalidSection();
            section.Check();
            previous = section.Descriptor;
        }
    }

    /// <summary>Merges a map into the message annotations. The bare message is unchanged.</summary>
    public MessageSections WithAnnotations(TypedValue added)
    {
        using var bytes = new WireWriter();
        var annotationsAt = FlagBytes + Header.Encoded.Length;
        Merge(new ValueWriter(bytes).Raw(Bytes.Span[..annotationsAt]).Describe(Descriptor.MessageAnnotations), Annotations, added);
        bytes.WriteRaw(Bytes.Span[(annotationsAt + Annotations.Encoded.Length)..]);
        return new(bytes.WrittenSpan.ToArray());
    }

    public MessageSections WithoutExpiration()
    {
        var bytes = Bytes.ToArray();
        BinaryPrimitives.WriteUInt16BigEndian(bytes, (ushort)(Flags & ~BasicProperties.ExpirationFlag));
        return new(bytes);
    }

    internal MessageSections WithTtl(uint ttlMs)
    {
        var header = Header;
        return With(Descriptor.Header, writer =>
            writer
                .List(Descriptor.Header)
                .Value(header[(int)HeaderField.Durable])
                .Value(header[(int)HeaderField.Priority])
                .Number(ttlMs)
                .End()
        );
    }

    /// <summary>Replaces or inserts one section with whatever a callback writes. The flags are unchanged.</summary>
    internal MessageSections With(Descriptor section, Action<ValueWriter> write)
    {
        using var bytes = new WireWriter();
        var start = FlagBytes + All.Remaining().Where(other => other.Descriptor < section).Sum(other => other.Encoded.Length);
        write(new ValueWriter(bytes).Raw(Bytes.Span[..start]));
        bytes.WriteRaw(Bytes.Span[(start + Find(section).Encoded.Length)..]);
        return new(bytes.WrittenSpan.ToArray());
    }

    private static MessageSections WithFlags(byte[] bytes)
    {
        var sections = new MessageSections(bytes);
        var header = sections.Header;
        var expires = !header[(int)HeaderField.Ttl].IsNull || sections[PropertyField.AbsoluteExpiryTime].Number > 0;
        var flags =
            (expires ? BasicProperties.ExpirationFlag : 0)
            | (header[(int)HeaderField.Priority].IsNull ? 0 : BasicProperties.PriorityFlag)
            | (sections[PropertyField.GroupId].IsText ? GroupFlag : 0);
        BinaryPrimitives.WriteUInt16BigEndian(bytes, (ushort)(Marker | flags));
        return sections;
    }

    private static void Append(WireWriter stored, ReadOnlySpan<byte> section)
    {
        MessageProperties.CheckPublishedSize(stored.Position + section.Length);
        stored.WriteRaw(section);
    }

    private static bool IsBody(TypedValue section) =>
        section
            is { Descriptor: Descriptor.Data, IsBinary: true }
                or { Descriptor: Descriptor.AmqpSequence, IsList: true }
                or { Descriptor: Descriptor.AmqpValue };

    private static bool IsContent(TypedValue section) => section.IsBinary || section.IsString;

    private static AmqpException InvalidSection() =>
        ValueReader.Malformed("a message section is unknown, out of order, or of the wrong type");

    internal TypedValue Find(Descriptor wanted)
    {
        for (var reader = All; !reader.IsAtEnd; )
        {
            if (reader.Next() is var section && section.Descriptor >= wanted)
                return section.Descriptor == wanted ? section : default;
        }

        return default;
    }
}

/// <summary>The fields of the header section that a publisher sets, by position (AMQP 1.0 section 3.2.1).</summary>
public enum HeaderField
{
    Durable,
    Priority,
    Ttl,
}

/// <summary>The fields of the properties section, by position (AMQP 1.0 section 3.2.4).</summary>
public enum PropertyField
{
    MessageId,
    UserId,
    To,
    Subject,
    ReplyTo,
    CorrelationId,
    ContentType,
    ContentEncoding,
    AbsoluteExpiryTime,
    CreationTime,
    GroupId,
    GroupSequence,
    ReplyToGroupId,
}
