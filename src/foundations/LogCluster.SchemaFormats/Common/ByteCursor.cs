using System.Buffers;
using System.Buffers.Binary;
using System.Text.Unicode;

namespace LogCluster.SchemaFormats.Common;

/// <summary>Reads the primitives that Avro and Protobuf share. Throws <see cref="SchemaException"/> beyond the end.</summary>
internal sealed class ByteCursor(ReadOnlyMemory<byte> bytes)
{
    public ReadOnlyMemory<byte> Rest { get; private set; } = bytes;

    public static long Unzigzag(ulong value) => (long)(value >> 1) ^ -(long)(value & 1);

    public static ReadOnlySpan<byte> AsUtf8(ReadOnlyMemory<byte> text) =>
        Utf8.IsValid(text.Span) ? text.Span : throw new SchemaException("A string is not UTF-8.");

    public ReadOnlyMemory<byte> Read(long count)
    {
        if (count < 0 || count > Rest.Length)
            throw new SchemaException("The bytes end in the middle of a value.");
        var read = Rest[..(int)count];
        Rest = Rest[(int)count..];
        return read;
    }

    public ulong ReadVarint()
    {
        var value = 0UL;
        for (var shift = 0; shift < 64; shift += 7)
        {
            var next = Read(1).Span[0];
            value |= (ulong)(next & 0x7F) << shift;
            if (next < 0x80)
                return value;
        }

        throw new SchemaException("A number has more than ten bytes.");
    }

    public long ReadZigzag() => Unzigzag(ReadVarint());

    public uint ReadFixed32() => BinaryPrimitives.ReadUInt32LittleEndian(Read(4).Span);

    public ulong ReadFixed64() => BinaryPrimitives.ReadUInt64LittleEndian(Read(8).Span);
}

/// <summary>Writes the primitives that Avro and Protobuf share.</summary>
internal static class ByteOutput
{
    public static void WriteVarint(this ArrayBufferWriter<byte> output, ulong value)
    {
        for (; value >= 0x80; value >>= 7)
            output.Write([(byte)(value | 0x80)]);
        output.Write([(byte)value]);
    }

    public static void WriteZigzag(this ArrayBufferWriter<byte> output, long value) =>
        output.WriteVarint((ulong)((value << 1) ^ (value >> 63)));

    public static void WriteFixed(this ArrayBufferWriter<byte> output, ulong value, int sizeBytes)
    {
        BinaryPrimitives.WriteUInt64LittleEndian(output.GetSpan(8), value);
        output.Advance(sizeBytes);
    }
}
