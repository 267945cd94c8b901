using System.Buffers.Binary;
using System.Text;
using System.Text.Unicode;

namespace LogCluster.Protocol.Amqp;

/// <summary>
/// Reads the data types of AMQP 0-9-1 section 4.2.5, under their names in the specification. Throws <see cref="AmqpException"/> for
/// malformed bytes.
/// </summary>
public ref struct FieldReader(ReadOnlyMemory<byte> bytes)
{
    /// <summary>The unread bits of the current octet, preceded by a sentinel 1 bit. Consecutive bit fields share an octet.</summary>
    private int _bits;

    public int Position { get; private set; }

    public readonly bool IsAtEnd => Position == bytes.Length;

    public readonly ReadOnlyMemory<byte> Rest => bytes[Position..];

    public ReadOnlyMemory<byte> Take(long count)
    {
        if (count > bytes.Length - Position)
            throw new AmqpException(ReplyCode.FrameError, "a frame ends within a field");
        _bits = 0;
        Position += (int)count;
        return bytes.Slice(Position - (int)count, (int)count);
    }

    public bool Bit()
    {
        if (_bits <= 1)
            _bits = 0x100 | Octet();
        var isSet = (_bits & 1) != 0;
        _bits >>= 1;
        return isSet;
    }

    public byte Octet() => Take(1).Span[0];

    public ushort Short() => BinaryPrimitives.ReadUInt16BigEndian(Take(2).Span);

    public uint Long() => BinaryPrimitives.ReadUInt32BigEndian(Take(4).Span);

    public ulong LongLong() => BinaryPrimitives.ReadUInt64BigEndian(Take(8).Span);

    public ReadOnlyMemory<byte> ShortBytes() => Take(Octet());

    public ReadOnlyMemory<byte> LongBytes() => Take(Long());

    /// <summary>Reads a short string, which must be valid UTF-8.</summary>
    public string Text()
    {
        var text = ShortBytes().Span;
        return Utf8.IsValid(text) ? Encoding.UTF8.GetString(text) : throw new AmqpException(ReplyCode.SyntaxError, "a name is not UTF-8");
    }

    /// <summary>Reads, validates and copies a field table.</summary>
    public FieldTable Table() => FieldTable.Checked(LongBytes().ToArray());

    public readonly void ExpectEnd()
    {
        if (!IsAtEnd)
            throw new AmqpException(ReplyCode.FrameError, "a frame has bytes after its last field");
    }
}
