using System.Buffers.Binary;
using System.Text;
using LogCluster.Core.Wire;

namespace LogCluster.Protocol.Amqp;

/// <summary>An AMQP field table with RabbitMQ's type codes. It stays encoded, so it round-trips byte for byte.</summary>
/// <param name="Bytes">The entries, without the size before them.</param>
public readonly record struct FieldTable(ReadOnlyMemory<byte> Bytes)
{
    /// <summary>The maximum nesting depth of tables and arrays.</summary>
    private const int DepthMax = 64;

    public IEnumerable<Field> Fields => Bytes.IsEmpty ? [] : Field.AllIn(Bytes, haveNames: true);

    /// <summary>A canonical string that is equal for tables with the same entries in any order.</summary>
    public string Identity =>
        string.Join(
            ',',
            Fields.Select(one => $"{one.Name.Length}:{one.Name}{one.Identity.Length}:{one.Identity}").Order(StringComparer.Ordinal)
        );

    /// <summary>Validates and wraps an encoded table. Throws <see cref="AmqpException"/> if it is malformed.</summary>
    public static FieldTable Checked(ReadOnlyMemory<byte> bytes)
    {
        Check(bytes, haveNames: true, DepthMax);
        return new(bytes);
    }

    public static FieldTable Of(params IEnumerable<Field> fields)
    {
        using var writer = new WireWriter();
        foreach (var field in fields)
            field.WriteTo(writer);
        return new(writer.WrittenSpan.ToArray());
    }

    /// <summary>Returns the entry with this name, or null.</summary>
    /// <param name="name">The entry name, which must be ASCII.</param>
    public Field? Find(string name)
    {
        for (var reader = new FieldReader(Bytes); !reader.IsAtEnd; )
        {
            var field = Field.Read(ref reader, hasName: true);
            if (Ascii.Equals(field.NameUtf8.Span, name))
                return field;
        }

        return null;
    }

    private static void Check(ReadOnlyMemory<byte> bytes, bool haveNames, int depthLeft)
    {
        if (depthLeft == 0)
            throw new AmqpException(ReplyCode.SyntaxError, $"a table has more than {DepthMax} levels");
        for (var reader = new FieldReader(bytes); !reader.IsAtEnd; )
        {
            if (Field.Read(ref reader, haveNames) is { Type: 'F' or 'A' } nested)
                Check(nested.Value, haveNames: nested.Type == 'F', depthLeft - 1);
        }
    }
}

/// <summary>A table entry, or an unnamed array item. Each typed property is null for a value of another type.</summary>
/// <param name="Value">The encoded value, without any length prefix.</param>
public readonly record struct Field(ReadOnlyMemory<byte> NameUtf8, char Type, ReadOnlyMemory<byte> Value)
{
    public string Name => Encoding.UTF8.GetString(NameUtf8.Span);

    public bool IsVoid => Type == 'V';

    public bool IsTextOrBytes => Type is 'S' or 'x';

    public string? Text => Type == 'S' ? Encoding.UTF8.GetString(Value.Span) : null;

    public bool? Flag => Type == 't' ? Value.Span[0] != 0 : null;

    public FieldTable? Table => Type == 'F' ? new(Value) : null;

    public IEnumerable<Field>? Items => Type == 'A' ? AllIn(Value, haveNames: false) : null;

    /// <summary>The value of a timestamp, nominally in seconds since 1970.</summary>
    public ulong? Timestamp => Type == 'T' ? BinaryPrimitives.ReadUInt64BigEndian(Value.Span) : null;

    /// <summary>The value of a floating-point or decimal number.</summary>
    public double? Real =>
        Type switch
        {
            'f' => BinaryPrimitives.ReadSingleBigEndian(Value.Span),
            'd' => BinaryPrimitives.ReadDoubleBigEndian(Value.Span),
            'D' => BinaryPrimitives.ReadInt32BigEndian(Value.Span[1..]) / Math.Pow(10, Value.Span[0]),
            _ => null,
        };

    public long? Integer =>
        Type switch
        {
            'b' => (sbyte)Value.Span[0],
            'B' => Value.Span[0],
            's' => BinaryPrimitives.ReadInt16BigEndian(Value.Span),
            'u' => BinaryPrimitives.ReadUInt16BigEndian(Value.Span),
            'I' => BinaryPrimitives.ReadInt32BigEndian(Value.Span),
            'i' => BinaryPrimitives.ReadUInt32BigEndian(Value.Span),
            'l' or 'L' => BinaryPrimitives.ReadInt64BigEndian(Value.Span),
            _ => null,
        };

    /// <summary>A canonical string that is equal for equal values, including integers of different widths.</summary>
    public string Identity =>
        Integer is { } number ? $"l{number}" : $"{(IsTextOrBytes ? 'S' : Type)}{Encoding.Latin1.GetString(Value.Span)}";

    public static Field Of(string name, string text) => new(Encoding.UTF8.GetBytes(name), 'S', Encoding.UTF8.GetBytes(text));

    public static Field Of(string name, bool flag) => new(Encoding.UTF8.GetBytes(name), 't', new[] { Convert.ToByte(flag) });

    public static Field Of(string name, FieldTable table) => new(Encoding.UTF8.GetBytes(name), 'F', table.Bytes);

    /// <summary>Creates a 64-bit integer or timestamp field.</summary>
    /// <param name="type">An eight-byte type: a long integer or a timestamp.</param>
    public static Field Of(string name, long number, char type = 'l')
    {
        var bytes = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(bytes, number);
        return new(Encoding.UTF8.GetBytes(name), type, bytes);
    }

    /// <summary>Creates an array field. The item names are ignored.</summary>
    public static Field Of(string name, IEnumerable<Field> items)
    {
        using var writer = new WireWriter();
        foreach (var item in items)
            item.WriteValue(writer);
        return new(Encoding.UTF8.GetBytes(name), 'A', writer.WrittenSpan.ToArray());
    }

    public static Field Read(ref FieldReader reader, bool hasName)
    {
        var name = hasName ? reader.ShortBytes() : default;
        var type = (char)reader.Octet();
        return new(name, type, FixedBytesOf(type) is { } size ? reader.Take(size) : reader.LongBytes());
    }

    public static IEnumerable<Field> AllIn(ReadOnlyMemory<byte> bytes, bool haveNames)
    {
        while (!bytes.IsEmpty)
        {
            var reader = new FieldReader(bytes);
            var field = Read(ref reader, haveNames);
            bytes = reader.Rest;
            yield return field;
        }
    }

    public void WriteTo(WireWriter writer)
    {
        writer.WriteRaw([checked((byte)NameUtf8.Length), .. NameUtf8.Span]);
        WriteValue(writer);
    }

    private void WriteValue(WireWriter writer)
    {
        writer.WriteRaw([(byte)Type]);
        if (FixedBytesOf(Type) is null)
            writer.WriteInt32(Value.Length);
        writer.WriteRaw(Value.Span);
    }

    /// <summary>Formats the value for an error message.</summary>
    public override string ToString() => Text ?? (Flag is { } flag ? (flag ? "true" : "false") : Integer?.ToString() ?? $"of type {Type}");

    private static int? FixedBytesOf(char type) =>
        type switch
        {
            'V' => 0,
            't' or 'b' or 'B' => 1,
            's' or 'u' => 2,
            'I' or 'i' or 'f' => 4,
            'D' => 5,
            'l' or 'L' or 'd' or 'T' => 8,
            'S' or 'x' or 'A' or 'F' => null,
            _ => throw new AmqpException(ReplyCode.SyntaxError, $"a table has a value of the unknown type {(int)type}"),
        };
}
