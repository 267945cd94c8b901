namespace LogCluster.Records.Compression;

/// <summary>
/// Decompresses gzip with zlib, which also verifies each member's CRC-32 and length. Like Java's reader it continues with a further member,
/// and ignores any other data after the end.
/// </summary>
internal sealed unsafe class GzipDecompressor : Decompressor
{
    private readonly ZlibHandle _handle = ZlibHandle.ForInflate();

    public override CompressionCodec Codec => CompressionCodec.Gzip;

    protected override void Reset() => Reset(_handle.Stream);

    private static void Reset(ZlibStream* stream) => Invariant.Check(ZlibNative.InflateReset(stream) == ZlibNative.Ok);

    protected override DecompressStatus Decompress(ReadOnlySpan<byte> source, Span<byte> destination, out int consumed, out int written)
    {
        var stream = _handle.Stream;
        DecompressStatus status;
        fixed (byte* from = source)
        fixed (byte* to = destination)
        {
            stream->NextIn = from;
            stream->AvailableIn = (uint)source.Length;
            stream->NextOut = to;
            stream->AvailableOut = (uint)destination.Length;
            status = Inflate(stream, source);
            consumed = source.Length - (int)stream->AvailableIn;
            written = destination.Length - (int)stream->AvailableOut;
            stream->NextIn = stream->NextOut = null;
        }

        GC.KeepAlive(_handle);
        return status;
    }

    private DecompressStatus Inflate(ZlibStream* stream, ReadOnlySpan<byte> source)
    {
        while (true)
        {
            switch (ZlibNative.Inflate(stream, ZlibNative.NoFlush))
            {
                case ZlibNative.StreamEnd when source[^(int)stream->AvailableIn..] is [0x1f, 0x8b, 8, ..]:
                    IsPortable = false;
                    Reset(stream);
                    break;
                case ZlibNative.StreamEnd:
                    return DecompressStatus.Ended;
                case ZlibNative.Ok or ZlibNative.BufferError when stream->AvailableOut == 0:
                    return DecompressStatus.DestinationFull;
                case ZlibNative.Ok or ZlibNative.BufferError when stream->AvailableIn == 0:
                    return DecompressStatus.Truncated;
                case ZlibNative.Ok:
                    break;
                default:
                    return DecompressStatus.Damaged;
            }
        }
    }

    public override void Dispose() => _handle.Dispose();
}
