using System.Buffers.Binary;
using System.Text;
using LogCluster.Core.Wire;

namespace LogCluster.Protocol.Amqp;

/// <summary>Appends AMQP 1.0 values to a buffer. Each list, map and array must be completed with <see cref="End"/>.</summary>
public sealed class ValueWriter(WireWriter buffer)
{
    // The innermost open compound value. Until it ends, its size and count fields store these two numbers of its parent.
    private int _sizeAt;
    private int _count;

    /// <summary>Returns the bytes that a callback writes.</summary>
    public static byte[] Encode(Action<ValueWriter> write)
    {
        using var bytes = new WireWriter();
        write(new(bytes));
        return bytes.WrittenSpan.ToArray();
    }

    /// <summary>Writes the descriptor of the next value.</summary>
    public ValueWriter Describe(Descriptor descriptor)
    {
        if (descriptor is not (Descriptor.Selector or Descriptor.NoLocal))
            return Raw([(byte)FormatCode.Described, (byte)FormatCode.SmallULong, (byte)descriptor]);
        Raw([(byte)FormatCode.Described, (byte)FormatCode.Unsigned64]);
        buffer.WriteInt64(descriptor == Descriptor.Selector ? ApacheFilters.Selector : ApacheFilters.NoLocal);
        return this;
    }

    public ValueWriter List(Descriptor descriptor) => Describe(descriptor).List();

    public ValueWriter List() => Code(FormatCode.List32).Open();

    public ValueWriter Map() => Code(FormatCode.Map32).Open();

    /// <summary>Writes an array of maps, whose entries a callback writes.</summary>
    public ValueWriter Maps<T>(IEnumerable<T> items, Action<T> writeEntries) => Array(FormatCode.Map32, items, item =>
        {
            Open();
            writeEntries(item);
            End();
        });

    /// <summary>Writes an array of strings or symbols.</summary>
    /// <param name="code"><see cref="FormatCode.String32"/> or <see cref="FormatCode.Symbol32"/>.</param>
    public ValueWriter Texts(FormatCode code, params IEnumerable<string> texts) =>
        Array(code, texts, text => buffer.WriteBytes(Encoding.UTF8.GetBytes(text)));

    public ValueWriter End()
    {
        var fields = buffer.WrittenSpan[_sizeAt..];
        var parent = (BinaryPrimitives.ReadInt32BigEndian(fields), BinaryPrimitives.ReadInt32BigEndian(fields[sizeof(int)..]));
        buffer.PatchInt32(_sizeAt, fields.Length - sizeof(int));
        buffer.PatchInt32(_sizeAt + sizeof(int), _count);
        (_sizeAt, _count) = parent;
        return this;
    }

    public ValueWriter Null(int count = 1)
    {
        for (var i = 0; i < count; i++)
            Code(FormatCode.Null);
        return this;
    }

    /// <summary>Writes null for each of these fields. Their names from the specification only document the call.</summary>
    public ValueWriter Omit(params ReadOnlySpan<string> fields) => Null(fields.Length);

    public ValueWriter Flag(bool flag) => Code(flag ? FormatCode.True : FormatCode.False);

    /// <summary>Writes a uint, the type of most protocol fields.</summary>
    public ValueWriter Number(uint number) => Number(number <= byte.MaxValue ? FormatCode.SmallUInt : FormatCode.Unsigned32, number);

    /// <summary>Writes the low bytes of a number in an encoding of 1 to 8 bytes, or null.</summary>
    public ValueWriter Number(FormatCode code, long? number)
    {
        if (number is null)
            return Null();
        Span<byte> bytes = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(bytes, number.Value);
        return Fixed(code, bytes[^(1 << ((code - FormatCode.Unsigned8) >> 4))..]);
    }

    public ValueWriter Fixed(FormatCode code, ReadOnlySpan<byte> data) => Code(code).Raw(data);

    public ValueWriter Text(string? text) => text is null ? Null() : Text(Encoding.UTF8.GetBytes(text));

    public ValueWriter Text(ReadOnlySpan<byte> utf8) => Size(FormatCode.String8, utf8.Length).Raw(utf8);

    public ValueWriter Symbol(string? text) => text is null ? Null() : Symbol(Encoding.ASCII.GetBytes(text));

    public ValueWriter Symbol(ReadOnlySpan<byte> ascii) => Size(FormatCode.Symbol8, ascii.Length).Raw(ascii);

    public ValueWriter Binary(ReadOnlySpan<byte> bytes) => Size(FormatCode.Binary8, bytes.Length).Raw(bytes);

    /// <summary>Begins a value of variable width, and widens its encoding if the length requires it. The caller appends the data.</summary>
    public ValueWriter Size(FormatCode code, int length)
    {
        if (length <= byte.MaxValue && TypedValue.SizeBytesOf(code) == 1)
            return Fixed(code, [(byte)length]);
        Code((FormatCode)((byte)code | 0x10));
        buffer.WriteInt32(length);
        return this;
    }

    /// <summary>Copies an encoded value, which must not be an array element.</summary>
    public ValueWriter Value(TypedValue value) => value.Encoded.Span is [var code, .. var rest] ? Fixed((FormatCode)code, rest) : Null();

    /// <summary>Appends raw bytes without increasing the item count of the enclosing list or map.</summary>
    public ValueWriter Raw(ReadOnlySpan<byte> bytes)
    {
        buffer.WriteRaw(bytes);
        return this;
    }

    private ValueWriter Array<T>(FormatCode code, IEnumerable<T> items, Action<T> writeData)
    {
        Code(FormatCode.Array32).Open().Raw([(byte)code]);
        foreach (var item in items)
        {
            _count++;
            writeData(item);
        }

        return End();
    }

    private ValueWriter Code(FormatCode code)
    {
        _count++;
        buffer.WriteInt8((sbyte)code);
        return this;
    }

    private ValueWriter Open()
    {
        buffer.WriteInt32(_sizeAt);
        buffer.WriteInt32(_count);
        (_sizeAt, _count) = (buffer.Position - (2 * sizeof(int)), 0);
        return this;
    }
}
