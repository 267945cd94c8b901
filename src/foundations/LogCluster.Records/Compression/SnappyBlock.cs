using System.Buffers.Binary;
using Snappier;

namespace LogCluster.Records.Compression;

/// <summary>
/// One raw snappy block (google/snappy, format_description.txt): its uncompressed length as a varint, then literals and copies of earlier
/// output. The library implements the algorithm. This class ensures that a hostile block neither allocates memory nor throws, and refuses
/// what libsnappy refuses.
/// </summary>
internal static class SnappyBlock
{
    // A copy of 64 bytes takes at least three bytes, so no block expands to more than 21.3 times its size.
    private const int ExpansionMax = 22;

    private const int LengthSizeBytesMax = 5;

    // The kind of an element is in the two lowest bits of its tag. The two other kinds are copies with a distance of two and four bytes.
    private const int Literal = 0;
    private const int ShortCopy = 1;

    /// <summary>
    /// The largest length value stored directly in a literal's tag. Larger values specify how many length bytes follow the tag.
    /// </summary>
    private const int ShortLiteralMax = 59;

    /// <summary>Reads the uncompressed length; false when it is malformed or larger than the block can expand to.</summary>
    public static bool TryReadLength(ReadOnlySpan<byte> block, out int lengthBytes)
    {
        ulong length = 0;
        lengthBytes = 0;
        for (var at = 0; at < LengthSizeBytesMax && at < block.Length; at++)
        {
            var b = block[at];
            length |= (ulong)(b & 0x7fu) << (7 * at);
            if (b >= 0x80)
                continue;
            if (length > (ulong)block.Length * ExpansionMax || length > int.MaxValue)
                return false;
            lengthBytes = (int)length;
            return true;
        }

        return false;
    }

    /// <summary>Decodes a block into a destination of exactly its length; false when it is damaged or does not fit.</summary>
    public static bool TryDecode(ReadOnlySpan<byte> block, Span<byte> destination)
    {
        try
        {
            return HasExactElements(block, destination.Length)
                && Snappy.TryDecompress(block, destination, out var written)
                && written == destination.Length;
        }
        catch (Exception e) when (e is InvalidDataException or InvalidOperationException)
        {
            return false;
        }
    }

    /// <summary>
    /// Returns whether a block's elements consume all input, produce exactly this length, and reference only earlier output. The library
    /// stops once it has enough output, but client decoders are stricter.
    /// </summary>
    private static bool HasExactElements(ReadOnlySpan<byte> block, int lengthBytes)
    {
        long at = block.IndexOfAnyInRange((byte)0, (byte)0x7f) + 1;
        long produced = 0;
        while (at < block.Length)
        {
            var tag = block[(int)at++];
            var (kind, size) = (tag & 3, tag >> 2);
            var operandBytes = kind == Literal ? Math.Max(0, size - ShortLiteralMax) : 1 << (kind - 1);
            if (operandBytes > block.Length - at)
                return false;
            long operand = 0;
            for (var i = 0; i < operandBytes; i++)
                operand |= (long)block[(int)at++] << (8 * i);
            if (kind == Literal)
            {
                var literalBytes = (operandBytes == 0 ? size : operand) + 1;
                (at, produced) = (at + literalBytes, produced + literalBytes);
                continue;
            }

            var distance = kind == ShortCopy ? operand + (size >> 3 << 8) : operand;
            if (distance == 0 || distance > produced)
                return false;
            produced += kind == ShortCopy ? (size & 7) + 4 : size + 1;
        }

        return at == block.Length && produced == lengthBytes;
    }

    /// <summary>The largest output of <see cref="Encode"/> for this input length.</summary>
    public static int EncodedBytesMax(int lengthBytes) => Snappy.GetMaxCompressedLength(lengthBytes);

    public static int Encode(ReadOnlySpan<byte> input, Span<byte> output) => Snappy.Compress(input, output);
}

/// <summary>
/// The framing of snappy-java: a header of 16 bytes, then blocks, each after its compressed length (int32, big-endian). Java clients and
/// librdkafka write it; some other clients send one raw block.
/// </summary>
internal static class SnappyFraming
{
    public const int HeaderSizeBytes = 16;
    public const int LengthSizeBytes = sizeof(int);

    /// <summary>The uncompressed size of one block, as in Kafka's producer.</summary>
    public const int BlockBytesMax = 32 * 1024;

    private const int Version = 1;
    private const int VersionAt = 8;
    private const int CompatibleVersionAt = 12;

    private static ReadOnlySpan<byte> Magic => [0x82, (byte)'S', (byte)'N', (byte)'A', (byte)'P', (byte)'P', (byte)'Y', 0];

    /// <summary>
    /// Returns whether the bytes start with a stream header. No valid block length matches the header, so concatenated streams can be
    /// detected.
    /// </summary>
    public static bool StartsWithHeader(ReadOnlySpan<byte> source) => source.Length >= HeaderSizeBytes && source.StartsWith(Magic);

    public static bool IsReadable(ReadOnlySpan<byte> header) => BinaryPrimitives.ReadInt32BigEndian(header[VersionAt..]) >= Version;

    public static void WriteHeader(Span<byte> destination)
    {
        Magic.CopyTo(destination);
        BinaryPrimitives.WriteInt32BigEndian(destination[VersionAt..], Version);
        BinaryPrimitives.WriteInt32BigEndian(destination[CompatibleVersionAt..], Version);
    }
}
