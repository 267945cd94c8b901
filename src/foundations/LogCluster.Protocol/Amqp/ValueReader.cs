using System.Buffers.Binary;
using System.Text.Json;

namespace LogCluster.Protocol.Amqp;

/// <summary>
/// Reads consecutive AMQP 1.0 values without copying or recursion (section 1.2). A compound value is skipped by its size, and its items
/// are read on demand. Throws <see cref="AmqpException"/> for malformed bytes.
/// </summary>
public struct ValueReader
{
    private const int UntilEnd = -1;
    private const int DescriptorsMax = 8;

    /// <summary>The encoding that all elements of an array share; <see cref="FormatCode.Described"/> outside an array.</summary>
    private readonly FormatCode _elementCode;
    private int _remainingCount;

    /// <summary>Creates a reader for all values in a buffer.</summary>
    public ValueReader(ReadOnlyMemory<byte> bytes) => (Rest, _remainingCount) = (bytes, UntilEnd);

    internal ValueReader(ReadOnlyMemory<byte> items, uint count, bool isArray)
    {
        var position = 0;
        if (isArray && !items.IsEmpty)
            (_elementCode, _) = ReadConstructor(items, ref position);
        if (count > items.Length && _elementCode is not (>= FormatCode.Null and <= FormatCode.List0))
            throw Malformed("a compound value has more items than bytes");

        // Elements without a width cost their sender nothing, so only as many are enumerated as the array has bytes.
        (Rest, _remainingCount) = (items[position..], (int)Math.Min(count, items.Length));
    }

    /// <summary>The unread bytes.</summary>
    public ReadOnlyMemory<byte> Rest { get; private set; }

    public readonly bool IsAtEnd => _remainingCount == UntilEnd ? Rest.IsEmpty : _remainingCount == 0;

    public static AmqpException Malformed(string reason) => new(ReplyCode.SyntaxError, reason);

    /// <summary>Returns the encoded size of the value that begins with these bytes. Its data may be incomplete.</summary>
    public static long AnnouncedSizeOf(ReadOnlyMemory<byte> start)
    {
        var position = 0;
        var (code, _) = ReadConstructor(start, ref position);
        var length = ReadAnnouncedLength(start.Span, code, ref position);
        return position + length;
    }

    /// <summary>Reads the next value. Returns a null value at the end, because a list may omit its trailing null fields.</summary>
    public TypedValue Next()
    {
        if (IsAtEnd)
            return default;
        var (bytes, position) = (Rest, 0);
        var (code, descriptor) = _elementCode == FormatCode.Described ? ReadConstructor(bytes, ref position) : (_elementCode, default);
        var length = ReadLength(bytes.Span, code, ref position);
        Rest = bytes[(position + length)..];
        _remainingCount -= _remainingCount > 0 ? 1 : 0;
        return new(bytes[..(position + length)], position, code, descriptor);
    }

    /// <summary>Enumerates the unread values without advancing this reader.</summary>
    public readonly IEnumerable<TypedValue> Remaining()
    {
        for (var reader = this; !reader.IsAtEnd; )
            yield return reader.Next();
    }

    private static (FormatCode Code, Descriptor Descriptor) ReadConstructor(ReadOnlyMemory<byte> bytes, ref int position)
    {
        var span = bytes.Span;
        var descriptor = Descriptor.None;
        for (var depth = 0; depth <= DescriptorsMax; depth++)
        {
            if (ReadCode(span, ref position) is not FormatCode.Described and var code)
                return (code, descriptor);
            var nameCode = ReadCode(span, ref position);
            var length = ReadLength(span, nameCode, ref position);
            descriptor = depth > 0 ? descriptor : DescriptorOf(new(bytes.Slice(position, length), 0, nameCode, Descriptor.None));
            position += length;
        }

        throw Malformed($"a value has more than {DescriptorsMax} descriptors");
    }

    private static Descriptor DescriptorOf(TypedValue name) =>
        name switch
        {
            { Number: >= (long)Descriptor.Open and <= (long)Descriptor.Footer and var code } => (Descriptor)code,
            { Text: { } symbol } when symbol.Split(':', 3) is ["amqp", var type, _] => SymbolicNames.All.GetValueOrDefault(
                type,
                Descriptor.Unknown
            ),
            { Number: ApacheFilters.Selector } or { Text: "apache.org:selector-filter:string" } => Descriptor.Selector,
            { Number: ApacheFilters.NoLocal } or { Text: "apache.org:no-local-filter:list" } => Descriptor.NoLocal,
            _ => Descriptor.Unknown,
        };

    private static FormatCode ReadCode(ReadOnlySpan<byte> bytes, ref int position) =>
        position < bytes.Length ? (FormatCode)bytes[position++] : throw Truncated();

    /// <summary>Returns the length of a value's data, and skips its size field.</summary>
    private static int ReadLength(ReadOnlySpan<byte> bytes, FormatCode code, ref int position)
    {
        var length = ReadAnnouncedLength(bytes, code, ref position);
        return length > bytes.Length - position ? throw Truncated() : (int)length;
    }

    private static long ReadAnnouncedLength(ReadOnlySpan<byte> bytes, FormatCode code, ref int position)
    {
        var sizeBytes = TypedValue.SizeBytesOf(code);
        if (sizeBytes > bytes.Length - position)
            throw Truncated();
        long length = (byte)code switch
        {
            >= 0x40 and <= 0x45 => 0,
            >= 0x50 and <= 0x56 => 1,
            0x60 or 0x61 => 2,
            >= 0x70 and <= 0x74 => 4,
            >= 0x80 and <= 0x84 => 8,
            0x94 or 0x98 => 16,
            0xA0 or 0xA1 or 0xA3 or 0xC0 or 0xC1 or 0xE0 => bytes[position],
            0xB0 or 0xB1 or 0xB3 or 0xD0 or 0xD1 or 0xF0 => BinaryPrimitives.ReadUInt32BigEndian(bytes[position..]),
            _ => throw UnknownCode(code),
        };
        position += sizeBytes;
        var lacksCount = code >= FormatCode.List8 && length < sizeBytes;
        return lacksCount ? throw Truncated() : length;
    }

    private static AmqpException UnknownCode(FormatCode code) => Malformed($"the format code 0x{(byte)code:x2} is invalid here");

    private static AmqpException Truncated() => Malformed("a value is longer than the bytes that contain it");

    private static class SymbolicNames
    {
        public static readonly Dictionary<string, Descriptor> All = Enum.GetValues<Descriptor>()
            .Where(descriptor => descriptor > Descriptor.Unknown)
            .ToDictionary(descriptor => JsonNamingPolicy.KebabCaseLower.ConvertName($"{descriptor}"), StringComparer.Ordinal);
    }
}
