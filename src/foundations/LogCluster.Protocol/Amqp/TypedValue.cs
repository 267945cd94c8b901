using System.Text;
using System.Text.Unicode;
using static System.Buffers.Binary.BinaryPrimitives;

namespace LogCluster.Protocol.Amqp;

/// <summary>
/// A view of one encoded AMQP 1.0 value. Each typed property is null for a value of another type. The default is an absent value, which
/// counts as null.
/// </summary>
public readonly struct TypedValue
{
    /// <summary>The nesting limit of <see cref="Check()"/>, which bounds the recursion of all code that converts a checked value.</summary>
    private const int DepthMax = 32;

    private readonly int _dataAt;

    internal TypedValue(ReadOnlyMemory<byte> encoded, int dataAt, FormatCode code, Descriptor descriptor) =>
        (Encoded, _dataAt, Code, Descriptor) = (encoded, dataAt, code, descriptor);

    /// <summary>The value's complete encoded bytes. For an array element, they exclude the constructor.</summary>
    public ReadOnlyMemory<byte> Encoded { get; }

    public FormatCode Code { get; }

    public Descriptor Descriptor { get; }

    /// <summary>The bytes after the constructor and the size field.</summary>
    public ReadOnlyMemory<byte> Data => Encoded[_dataAt..];

    /// <summary>The descriptor and the format code, as they were encoded.</summary>
    public ReadOnlySpan<byte> Constructor => Encoded.Span[..(_dataAt - SizeBytesOf(Code))];

    /// <summary>A described value without its outermost descriptor.</summary>
    public TypedValue Undescribed => Read(Encoded[(1 + Read(Encoded[1..]).Encoded.Length)..]);

    public bool IsNull => Code <= FormatCode.Null;

    public bool IsBinary => Code is FormatCode.Binary8 or FormatCode.Binary32;

    public bool IsString => Code is FormatCode.String8 or FormatCode.String32;

    /// <summary>Whether the value is a string or a symbol.</summary>
    public bool IsText => IsString || Code is FormatCode.Symbol8 or FormatCode.Symbol32;

    public bool IsList => Code is FormatCode.List0 or FormatCode.List8 or FormatCode.List32;

    public bool IsMap => Code is FormatCode.Map8 or FormatCode.Map32;

    public bool IsArray => Code is FormatCode.Array8 or FormatCode.Array32;

    public string? Text => IsText ? Encoding.UTF8.GetString(Data.Span) : null;

    public bool? Flag =>
        Code switch
        {
            FormatCode.True => true,
            FormatCode.False => false,
            FormatCode.Boolean => Data.Span[0] != 0,
            _ => null,
        };

    /// <summary>The value of an integer, or of a timestamp in milliseconds. Null for a ulong above <see cref="long.MaxValue"/>.</summary>
    public long? Number =>
        Code switch
        {
            FormatCode.UInt0 or FormatCode.ULong0 => 0,
            FormatCode.Unsigned8 or FormatCode.SmallUInt or FormatCode.SmallULong => Data.Span[0],
            FormatCode.Signed8 or FormatCode.SmallInt or FormatCode.SmallLong => (sbyte)Data.Span[0],
            FormatCode.Unsigned16 => ReadUInt16BigEndian(Data.Span),
            FormatCode.Signed16 => ReadInt16BigEndian(Data.Span),
            FormatCode.Unsigned32 => ReadUInt32BigEndian(Data.Span),
            FormatCode.Signed32 => ReadInt32BigEndian(Data.Span),
            FormatCode.Unsigned64 when Data.Span[0] > sbyte.MaxValue => null,
            FormatCode.Unsigned64 or FormatCode.Signed64 or FormatCode.Timestamp => ReadInt64BigEndian(Data.Span),
            _ => null,
        };

    /// <summary>The items of a list or an array, or the alternating keys and values of a map. Empty for any other type.</summary>
    public ValueReader Items =>
        Code < FormatCode.List8 ? default
        : SizeBytesOf(Code) == 1 ? new(Data[1..], Data.Span[0], IsArray)
        : new(Data[sizeof(uint)..], ReadUInt32BigEndian(Data.Span), IsArray);

    /// <summary>The entries of a map; empty for any other type.</summary>
    public IEnumerable<(TypedValue Key, TypedValue Value)> Entries => IsMap ? PairsOf(Items) : [];

    /// <summary>Returns a field of a list; a null value if the list is shorter.</summary>
    public TypedValue this[int index]
    {
        get
        {
            var items = Items;
            for (; index > 0 && !items.IsAtEnd; index--)
                items.Next();
            return items.Next();
        }
    }

    /// <summary>Returns the value of a map's string or symbol key, which must be ASCII; a null value if the key is missing.</summary>
    public TypedValue this[string key]
    {
        get
        {
            for (var items = IsMap ? Items : default; !items.IsAtEnd; items.Next())
            {
                if (items.Next().Is(key))
                    return items.Next();
            }

            return default;
        }
    }

    /// <summary>Reads the first value of a buffer.</summary>
    public static TypedValue Read(ReadOnlyMemory<byte> bytes) => new ValueReader(bytes).Next();

    /// <summary>Returns whether the value is a string or symbol with this ASCII text.</summary>
    public bool Is(string text) => IsText && Ascii.Equals(Data.Span, text);

    /// <summary>Returns whether a multi-valued field, which is one symbol or an array, contains a symbol (section 1.4).</summary>
    public bool Contains(string symbol) => Is(symbol) || Items.Remaining().Any(item => item.Is(symbol));

    /// <summary>Validates all nested values, so that reading them cannot fail. Throws <see cref="AmqpException"/>.</summary>
    public void Check() => Check(DepthMax);

    internal static int SizeBytesOf(FormatCode code) =>
        code < FormatCode.Binary8 ? 0
        : ((byte)code & 0x10) == 0 ? 1
        : sizeof(uint);

    private static IEnumerable<(TypedValue, TypedValue)> PairsOf(ValueReader items)
    {
        while (!items.IsAtEnd)
            yield return (items.Next(), items.Next());
    }

    private void Check(int depthLeft)
    {
        if (IsText && !Utf8.IsValid(Data.Span))
            throw ValueReader.Malformed("a string is not valid UTF-8");
        if (Code < FormatCode.List8)
            return;
        if (depthLeft == 0)
            throw ValueReader.Malformed($"a value is nested more than {DepthMax} levels deep");
        var (items, count) = (Items, 0);
        for (; !items.IsAtEnd; count++)
            items.Next().Check(depthLeft - 1);
        if (!items.Rest.IsEmpty || (IsMap && count % 2 != 0))
            throw ValueReader.Malformed("the item count of a compound value does not match its contents");
    }
}
