using System.Buffers.Binary;

namespace LogCluster.Records.Compression;

/// <summary>
/// Decompresses LZ4 frames with liblz4. To keep logs readable by Kafka clients, it accepts only one version 1 frame with independent blocks
/// and no dictionary. Like Kafka, it ignores trailing bytes.
/// </summary>
internal sealed unsafe class Lz4Decompressor : Decompressor
{
    private const uint FrameMagic = 0x184D2204;

    /// <summary>The minimum frame header size: magic number, flags, block descriptor and header checksum.</summary>
    private const int FrameHeaderBytesMin = 7;

    private const int VersionAndIndependenceMask = 0xe0;
    private const int VersionOneIndependent = 0x60;
    private const int ReservedAndDictionaryMask = 0x03;

    private readonly Lz4DecompressHandle _handle = new();
    private bool _headerChecked;

    public override CompressionCodec Codec => CompressionCodec.Lz4;

    protected override void Reset()
    {
        Lz4Native.ResetDecompressionContext(_handle);
        _headerChecked = false;
    }

    protected override DecompressStatus Decompress(ReadOnlySpan<byte> source, Span<byte> destination, out int consumed, out int written)
    {
        consumed = 0;
        written = 0;
        if (!_headerChecked && CheckHeader(source) is var outcome && outcome != DecompressStatus.Ended)
            return outcome;
        _headerChecked = true;
        fixed (byte* from = source)
        fixed (byte* to = destination)
        {
            while (true)
            {
                var sourceSize = (nuint)(source.Length - consumed);
                var destinationSize = (nuint)(destination.Length - written);
                var hint = Lz4Native.Decompress(_handle, to + written, ref destinationSize, from + consumed, ref sourceSize, null);
                if (Lz4Native.IsError(hint))
                    return DecompressStatus.Damaged;
                consumed += (int)sourceSize;
                written += (int)destinationSize;
                if (hint == 0)
                    return DecompressStatus.Ended;
                if (written == destination.Length)
                    return DecompressStatus.DestinationFull;
                if (sourceSize == 0 && destinationSize == 0)
                    return DecompressStatus.Truncated;
            }
        }
    }

    /// <summary>
    /// Validates an LZ4 frame header. Returns <see cref="DecompressStatus.Ended"/> if every client can read it, or else an error status.
    /// </summary>
    internal static DecompressStatus CheckHeader(ReadOnlySpan<byte> source)
    {
        if (source.Length < FrameHeaderBytesMin)
            return DecompressStatus.Truncated;
        var flags = source[4];
        return
            BinaryPrimitives.ReadUInt32LittleEndian(source) == FrameMagic
            && (flags & VersionAndIndependenceMask) == VersionOneIndependent
            && (flags & ReservedAndDictionaryMask) == 0
            ? DecompressStatus.Ended
            : DecompressStatus.Damaged;
    }

    public override void Dispose() => _handle.Dispose();
}
