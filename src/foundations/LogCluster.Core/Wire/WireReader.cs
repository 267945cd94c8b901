using System.Buffers.Binary;
using System.Text;
using System.Text.Unicode;

namespace LogCluster.Core.Wire;

/// <summary>
/// Reads Kafka's primitive types (big-endian, varints as in KIP-482) from one contiguous message. After the first fault every read returns
/// a default, and <see cref="Error"/> keeps the cause, so generated code needs no exceptions. Bytes and records are slices of the source
/// memory.
/// </summary>
public ref struct WireReader
{
    private readonly ReadOnlyMemory<byte> _memory;
    private readonly ReadOnlySpan<byte> _span;
    private int _position;
    private long _repeatedLetters;

    public WireReader(ReadOnlyMemory<byte> memory)
    {
        _memory = memory;
        _span = memory.Span;
    }

    public WireError Error { get; private set; }

    public readonly bool Failed => Error != WireError.None;

    /// <summary>
    /// The number of array elements and tagged fields read so far. Each uses far more memory when decoded than on the wire.
    /// </summary>
    public int EntryCount { get; private set; }

    /// <summary>The limit for <c>EntryCount</c>. A message with more entries fails with <see cref="WireError.TooManyEntries"/>.</summary>
    public int EntriesMax { get; init; } = int.MaxValue;

    /// <summary>
    /// The total length of the names that enclose the current field, such as a group and a topic. Generated code keeps it current.
    /// </summary>
    public int NameLength { get; set; }

    public readonly int Position => _position;

    /// <summary>The number of unread bytes. It is 0 after a read error, so that read loops terminate.</summary>
    public readonly int Remaining => Failed ? 0 : _span.Length - _position;

    public void Fail(WireError error)
    {
        if (Error == WireError.None)
            Error = error;
    }

    /// <summary>Marks the reader as failed if any bytes remain unread.</summary>
    public void ExpectEnd()
    {
        if (Remaining != 0)
            Fail(WireError.TrailingBytes);
    }

    private ReadOnlySpan<byte> ReadSpan(int count)
    {
        if ((uint)count > (uint)Remaining)
        {
            Fail(WireError.Truncated);
            return default;
        }

        var span = _span.Slice(_position, count);
        _position += count;
        return span;
    }

    public bool ReadBool() => ReadInt8() != 0;

    public sbyte ReadInt8() => ReadSpan(1) is { IsEmpty: false } b ? (sbyte)b[0] : (sbyte)0;

    public short ReadInt16() => ReadSpan(sizeof(short)) is { IsEmpty: false } b ? BinaryPrimitives.ReadInt16BigEndian(b) : (short)0;

    public ushort ReadUInt16() => (ushort)ReadInt16();

    public int ReadInt32() => ReadSpan(sizeof(int)) is { IsEmpty: false } b ? BinaryPrimitives.ReadInt32BigEndian(b) : 0;

    public uint ReadUInt32() => (uint)ReadInt32();

    public long ReadInt64() => ReadSpan(sizeof(long)) is { IsEmpty: false } b ? BinaryPrimitives.ReadInt64BigEndian(b) : 0;

    public double ReadFloat64() => BitConverter.Int64BitsToDouble(ReadInt64());

    public Uuid ReadUuid() => ReadSpan(Uuid.SizeBytes) is { IsEmpty: false } b ? Uuid.Read(b) : default;

    /// <summary>Reads a varint of at most five bytes, of which the fifth may use only its low four bits.</summary>
    public uint ReadUnsignedVarint()
    {
        uint value = 0;
        for (var shift = 0; shift <= 28; shift += 7)
        {
            var b = (byte)ReadInt8();
            if (Failed)
                return 0;
            if (shift == 28 && b > 0x0f)
                break;
            value |= (uint)(b & 0x7f) << shift;
            if ((b & 0x80) == 0)
                return value;
        }

        Fail(WireError.MalformedVarint);
        return 0;
    }

    /// <summary>Reads the length of a compact string, byte field or array, encoded as length + 1. Returns -1 for null.</summary>
    public int ReadCompactLength()
    {
        var raw = ReadUnsignedVarint();
        if (raw <= (uint)int.MaxValue + 1)
            return (int)(raw - 1);
        Fail(WireError.InvalidLength);
        return 0;
    }

    public string? ReadNullableString() => ReadText(ReadInt16());

    public string ReadString() => ReadNullableString() ?? NullNotAllowed("");

    public string? ReadCompactNullableString() => ReadText(ReadCompactLength());

    public string ReadCompactString() => ReadCompactNullableString() ?? NullNotAllowed("");

    private string? ReadText(int length)
    {
        if (length <= 0)
            return IsNullLength(length) ? null : "";
        if (length > WireLimits.StringBytesMax)
            Fail(WireError.InvalidLength);
        var bytes = ReadSpan(length);
        if (!Utf8.IsValid(bytes))
            Fail(WireError.InvalidUtf8);
        return Failed ? "" : Encoding.UTF8.GetString(bytes);
    }

    public ReadOnlyMemory<byte>? ReadNullableBytes() => ReadSlice(ReadInt32());

    public ReadOnlyMemory<byte> ReadBytes() => ReadNullableBytes() ?? NullNotAllowed(ReadOnlyMemory<byte>.Empty);

    public ReadOnlyMemory<byte>? ReadCompactNullableBytes() => ReadSlice(ReadCompactLength());

    public ReadOnlyMemory<byte> ReadCompactBytes() => ReadCompactNullableBytes() ?? NullNotAllowed(ReadOnlyMemory<byte>.Empty);

    public RecordData ReadNullableRecords() => ReadNullableBytes() is { } bytes ? new RecordData(bytes) : RecordData.Null;

    public RecordData ReadCompactNullableRecords() => ReadCompactNullableBytes() is { } bytes ? new RecordData(bytes) : RecordData.Null;

    private ReadOnlyMemory<byte>? ReadSlice(int length)
    {
        if (length > 0)
            return ReadRaw(length);
        // A conditional expression would convert null to an empty memory.
        if (IsNullLength(length))
            return null;
        return ReadOnlyMemory<byte>.Empty;
    }

    /// <summary>Reads exactly <paramref name="length"/> bytes, as a slice of the message.</summary>
    public ReadOnlyMemory<byte> ReadRaw(int length)
    {
        var start = _position;
        ReadSpan(length);
        return Failed ? ReadOnlyMemory<byte>.Empty : _memory.Slice(start, length);
    }

    /// <summary>
    /// Reads an array's element count. Fails if that many elements of <paramref name="elementBytesMin"/> bytes cannot fit in the remaining
    /// message, which prevents oversized allocations.
    /// </summary>
    public int ReadArrayLength(int elementBytesMin) => NotNullLength(ReadNullableArrayLength(elementBytesMin));

    /// <summary>Reads a nullable array's element count, as <see cref="ReadArrayLength"/> does. Returns -1 for null.</summary>
    public int ReadNullableArrayLength(int elementBytesMin) => CheckArrayLength(ReadInt32(), elementBytesMin);

    public int ReadCompactArrayLength(int elementBytesMin) => NotNullLength(ReadCompactNullableArrayLength(elementBytesMin));

    public int ReadCompactNullableArrayLength(int elementBytesMin) => CheckArrayLength(ReadCompactLength(), elementBytesMin);

    private int NotNullLength(int count) => count < 0 ? NullNotAllowed(0) : count;

    private int CheckArrayLength(int count, int elementBytesMin)
    {
        if (count < -1)
            Fail(WireError.InvalidLength);
        else if (count > WireLimits.ArrayElementsMax)
            Fail(WireError.ArrayTooLarge);
        else if ((long)count * elementBytesMin > Remaining)
            Fail(WireError.Truncated);
        return CountEntries(count);
    }

    private int CountEntries(int count)
    {
        _repeatedLetters += NameLength > WireLimits.UsualNameLengthMax ? (long)NameLength * Math.Max(count, 0) : 0;
        if (count > EntriesMax - EntryCount || _repeatedLetters > WireLimits.RepeatedLettersMax)
            Fail(WireError.TooManyEntries);
        if (Failed)
            return 0;
        EntryCount += Math.Max(count, 0);
        return count;
    }

    /// <summary>Reads the tagged fields of a struct whose schema declares no tags. Returns null if there are none.</summary>
    public List<UnknownTag>? ReadUnknownTags()
    {
        List<UnknownTag>? tags = null;
        var count = ReadTagCount();
        var previous = -1;
        for (var i = 0; i < count && !Failed; i++)
        {
            var tag = ReadTag(ref previous, out var size);
            KeepUnknownTag(ref tags, tag, size);
        }

        return tags;
    }

    public int ReadTagCount()
    {
        var count = ReadUnsignedVarint();
        if (count > WireLimits.TagsMax)
            Fail(WireError.InvalidTags);
        return CountEntries((int)count);
    }

    /// <summary>Reads a tag and the size of its data. Tags must ascend.</summary>
    public int ReadTag(ref int previous, out int sizeBytes)
    {
        var tag = ReadUnsignedVarint();
        var size = ReadUnsignedVarint();
        if (!Failed && (tag > int.MaxValue || (int)tag <= previous))
            Fail(WireError.InvalidTags);
        if (!Failed && size > (uint)Remaining)
            Fail(WireError.Truncated);
        sizeBytes = Failed ? 0 : (int)size;
        previous = Failed ? previous : (int)tag;
        return previous;
    }

    public void KeepUnknownTag(ref List<UnknownTag>? tags, int tag, int sizeBytes)
    {
        var data = ReadRaw(sizeBytes);
        if (!Failed)
            (tags ??= []).Add(new UnknownTag(tag, data));
    }

    /// <summary>Fails if a tagged field did not have its announced size.</summary>
    public void ExpectPosition(int expected)
    {
        if (_position != expected)
            Fail(WireError.InvalidTags);
    }

    private bool IsNullLength(int length)
    {
        if (length < -1)
            Fail(WireError.InvalidLength);
        return length < 0 && !Failed;
    }

    private T NullNotAllowed<T>(T fallback)
    {
        Fail(WireError.InvalidLength);
        return fallback;
    }
}

/// <summary>Why a message cannot be read.</summary>
public enum WireError
{
    None,

    /// <summary>The message ends before the field does.</summary>
    Truncated,

    /// <summary>A varint of more than 5 (int32) or 10 (int64) bytes, or of more bits than its type.</summary>
    MalformedVarint,

    /// <summary>A negative length where null is not allowed, or below -1.</summary>
    InvalidLength,

    /// <summary>A string that is not UTF-8.</summary>
    InvalidUtf8,

    /// <summary>An array of more than <see cref="WireLimits.ArrayElementsMax"/> elements.</summary>
    ArrayTooLarge,

    /// <summary>More than <see cref="WireLimits.TagsMax"/> tagged fields, or tags out of order.</summary>
    InvalidTags,

    /// <summary>Bytes after the last field.</summary>
    TrailingBytes,

    /// <summary>A version that the schema does not have.</summary>
    UnsupportedVersion,

    /// <summary>
    /// The message exceeds <see cref="WireReader.EntriesMax"/> entries, or nests too many entries under a very long name.
    /// </summary>
    TooManyEntries,
}

/// <summary>Limits that are checked before memory is allocated for announced sizes, as in Kafka 4.4.</summary>
public static class WireLimits
{
    public const int ArrayElementsMax = 1_000_000;
    public const int TagsMax = 10_000;

    /// <summary>
    /// The per-request limit on name length multiplied by the entries under that name, such as a group's partitions. It applies to names
    /// longer than <see cref="UsualNameLengthMax"/>, because a node hashes, stores or quotes the name once per entry. Kafka has no such
    /// limit.
    /// </summary>
    public const int RepeatedLettersMax = 4 << 20;

    public const int UsualNameLengthMax = 1_024;

    /// <summary>
    /// The maximum string size, set by the classic encoding. A longer compact string could not be written in older versions.
    /// </summary>
    public const int StringBytesMax = short.MaxValue;
}

/// <summary>A tagged field that the schema does not know, kept to write the message again without loss (KIP-482).</summary>
public readonly record struct UnknownTag(int Tag, ReadOnlyMemory<byte> Data);
