using System.Buffers.Binary;
using System.Text;
using LogCluster.Core.Buffers;

namespace LogCluster.Core.Wire;

/// <summary>
/// Writes Kafka's primitive types into pooled memory that grows. It does not copy regions (<see cref="IByteRegion"/>) but records where the
/// sender must insert them. Not thread-safe. The owner disposes it, which returns the memory and disposes all regions.
/// <see cref="WrittenMemory"/> is valid until then, or until the next write.
/// </summary>
public sealed class WireWriter : IDisposable
{
    private byte[] _buffer;
    private int _position;
    private long _regionBytes;
    private int _bodyBytes;
    private List<(int At, IByteRegion Region)>? _regions;

    public WireWriter(int capacityBytes = 512) => _buffer = BytePool.Rent(capacityBytes);

    /// <summary>The number of bytes written to the buffer, excluding regions.</summary>
    public int Position => _position;

    /// <summary>The total number of bytes written, including regions.</summary>
    public long TotalLength => _position + _regionBytes;

    /// <summary>The memory that the frame occupies until it is sent: its own bytes, and the bodies that it references.</summary>
    public int MemoryBytes => _position + _bodyBytes;

    /// <summary>
    /// The minimum size of a body slice that is sent as a region. Copying a smaller slice costs less than a separate system call.
    /// </summary>
    private static int BodyRegionBytesMin => Knob.Of(16 << 10);

    public ReadOnlyMemory<byte> WrittenMemory => _buffer.AsMemory(0, _position);

    public ReadOnlySpan<byte> WrittenSpan => _buffer.AsSpan(0, _position);

    /// <summary>The frame's regions in order, each with the buffer position at which the sender must insert it.</summary>
    public IReadOnlyList<(int At, IByteRegion Region)> Regions => _regions ?? (IReadOnlyList<(int, IByteRegion)>)[];

    private Span<byte> Reserve(int count)
    {
        if (_buffer.Length - _position < count)
            Grow(count);
        var span = _buffer.AsSpan(_position, count);
        _position += count;
        return span;
    }

    private void Grow(int count)
    {
        var doubled = (int)Math.Min(_buffer.Length * 2L, Array.MaxLength);
        var larger = BytePool.Rent(Math.Max(checked(_position + count), doubled));
        _buffer.AsSpan(0, _position).CopyTo(larger);
        BytePool.Return(_buffer);
        _buffer = larger;
    }

    public void WriteBool(bool value) => WriteInt8(value ? (sbyte)1 : (sbyte)0);

    public void WriteInt8(sbyte value) => Reserve(1)[0] = (byte)value;

    public void WriteInt16(short value) => BinaryPrimitives.WriteInt16BigEndian(Reserve(sizeof(short)), value);

    public void WriteUInt16(ushort value) => WriteInt16((short)value);

    public void WriteInt32(int value) => BinaryPrimitives.WriteInt32BigEndian(Reserve(sizeof(int)), value);

    public void WriteUInt32(uint value) => WriteInt32((int)value);

    public void WriteInt64(long value) => BinaryPrimitives.WriteInt64BigEndian(Reserve(sizeof(long)), value);

    public void WriteFloat64(double value) => WriteInt64(BitConverter.DoubleToInt64Bits(value));

    public void WriteUuid(Uuid value) => value.Write(Reserve(Uuid.SizeBytes));

    /// <summary>Overwrites four bytes written earlier, such as the size of a frame.</summary>
    public void PatchInt32(int position, int value) => BinaryPrimitives.WriteInt32BigEndian(_buffer.AsSpan(position, sizeof(int)), value);

    public void WriteUnsignedVarint(uint value)
    {
        var span = Reserve(VarintSize(value));
        for (var i = 0; i < span.Length - 1; i++, value >>= 7)
            span[i] = (byte)(value | 0x80);
        span[^1] = (byte)value;
    }

    public void WriteVarint(int value) => WriteUnsignedVarint((uint)((value << 1) ^ (value >> 31)));

    public void WriteVarlong(long value)
    {
        for (var raw = (ulong)((value << 1) ^ (value >> 63)); ; raw >>= 7)
        {
            WriteInt8((sbyte)(raw > 0x7f ? raw | 0x80 : raw));
            if (raw <= 0x7f)
                return;
        }
    }

    /// <summary>The encoded size of <paramref name="value"/>: 1 to 5 bytes.</summary>
    public static int VarintSize(uint value) =>
        value < 1u << 7 ? 1
        : value < 1u << 14 ? 2
        : value < 1u << 21 ? 3
        : value < 1u << 28 ? 4
        : 5;

    /// <summary>Writes the length of a string or an array in a flexible version; -1 stands for null.</summary>
    public void WriteCompactLength(int length) => WriteUnsignedVarint((uint)(length + 1));

    public void WriteArrayLength(int count) => WriteInt32(count);

    public void WriteString(string value)
    {
        var length = StringLength(value);
        WriteInt16((short)length);
        Encoding.UTF8.GetBytes(value, Reserve(length));
    }

    private static int StringLength(string value)
    {
        var length = Encoding.UTF8.GetByteCount(value);
        Invariant.Check(length <= WireLimits.StringBytesMax);
        return length;
    }

    public void WriteNullableString(string? value)
    {
        if (value is null)
            WriteInt16(-1);
        else
            WriteString(value);
    }

    public void WriteCompactString(string value)
    {
        var length = StringLength(value);
        WriteCompactLength(length);
        Encoding.UTF8.GetBytes(value, Reserve(length));
    }

    public void WriteCompactNullableString(string? value)
    {
        if (value is null)
            WriteCompactLength(-1);
        else
            WriteCompactString(value);
    }

    public void WriteRaw(ReadOnlySpan<byte> bytes) => bytes.CopyTo(Reserve(bytes.Length));

    /// <summary>
    /// Writes a message body, or a part of it. Memory from a <see cref="BodyPool"/> becomes a region instead of being copied, so calculate
    /// frame sizes from <see cref="TotalLength"/>. The caller may release its lease immediately.
    /// </summary>
    public void WriteBody(ReadOnlyMemory<byte> bytes)
    {
        if (!BodyPool.IsPooled(bytes) || bytes.Length < BodyRegionBytesMin)
        {
            WriteRaw(bytes.Span);
            return;
        }

        WriteRecordBytes(new(new BodyRegion(bytes)));
        _bodyBytes += bytes.Length;
    }

    /// <summary>Fills the destination with the frame's bytes from this offset on, including its regions.</summary>
    public void CopyTo(int offset, Span<byte> destination)
    {
        var position = 0;
        foreach (var (at, region) in Regions)
        {
            var part = NextPart(at - position, ref destination, out var start);
            WrittenSpan.Slice(position + start, part.Length).CopyTo(part);
            part = NextPart(region.Length, ref destination, out start);
            region.CopyTo(start, part);
            position = at;
        }

        WrittenSpan.Slice(position + offset, destination.Length).CopyTo(destination);

        Span<byte> NextPart(int sourceBytes, scoped ref Span<byte> rest, out int sourceStart)
        {
            sourceStart = Math.Min(offset, sourceBytes);
            offset -= sourceStart;
            var next = rest[..Math.Min(rest.Length, sourceBytes - sourceStart)];
            rest = rest[next.Length..];
            return next;
        }
    }

    public void WriteBytes(ReadOnlySpan<byte> bytes)
    {
        WriteInt32(bytes.Length);
        WriteRaw(bytes);
    }

    public void WriteNullableBytes(ReadOnlyMemory<byte>? bytes)
    {
        if (bytes is { } present)
            WriteBytes(present.Span);
        else
            WriteInt32(-1);
    }

    public void WriteCompactBytes(ReadOnlySpan<byte> bytes)
    {
        WriteCompactLength(bytes.Length);
        WriteRaw(bytes);
    }

    public void WriteCompactNullableBytes(ReadOnlyMemory<byte>? bytes)
    {
        if (bytes is { } present)
            WriteCompactBytes(present.Span);
        else
            WriteCompactLength(-1);
    }

    public void WriteNullableRecords(RecordData records)
    {
        WriteInt32(records.IsNull ? -1 : records.Length);
        WriteRecordBytes(records);
    }

    public void WriteCompactNullableRecords(RecordData records)
    {
        WriteCompactLength(records.IsNull ? -1 : records.Length);
        WriteRecordBytes(records);
    }

    /// <summary>Writes memory or a region without a length prefix. The writer takes ownership of a region.</summary>
    public void WriteRecordBytes(RecordData records)
    {
        if (records.Region is { IsInMemory: true } held)
        {
            using (held)
                held.CopyTo(0, Reserve(held.Length));
        }
        else if (records.Region is { } region)
        {
            (_regions ??= []).Add((_position, region));
            _regionBytes += region.Length;
        }
        else
        {
            WriteRaw(records.Memory.Span);
        }
    }

    /// <summary>Starts the data of a tagged field; <see cref="EndTag"/> inserts its size.</summary>
    public int BeginTag(int tag)
    {
        WriteUnsignedVarint((uint)tag);
        Reserve(1);
        return _position;
    }

    public void EndTag(int start)
    {
        // The size counts only memory, and inserting it would move a region.
        Invariant.Check(_regions is null || _regions[^1].At < start);
        var size = _position - start;
        var extra = VarintSize((uint)size) - 1;
        if (extra > 0)
        {
            Reserve(extra);
            _buffer.AsSpan(start, size).CopyTo(_buffer.AsSpan(start + extra));
        }

        var end = _position;
        _position = start - 1;
        WriteUnsignedVarint((uint)size);
        _position = end;
    }

    public void WriteUnknownTag(UnknownTag tag)
    {
        WriteUnsignedVarint((uint)tag.Tag);
        WriteUnsignedVarint((uint)tag.Data.Length);
        WriteRaw(tag.Data.Span);
    }

    public void Dispose()
    {
        _regions?.ForEach(static entry => entry.Region.Dispose());
        _regions = null;
        BytePool.Return(_buffer);
        _buffer = [];
        _position = _bodyBytes = 0;
    }
}
