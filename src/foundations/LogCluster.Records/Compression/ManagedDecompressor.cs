using System.IO.Compression;
using K4os.Compression.LZ4.Streams;

namespace LogCluster.Records.Compression;

/// <summary>
/// The fallback decompressor for gzip (.NET) and LZ4 (K4os) when the native library is missing. It is slower, and copies its input.
/// </summary>
internal sealed class ManagedDecompressor(CompressionCodec codec) : Decompressor
{
    private Stream? _decoder;

    public override CompressionCodec Codec => codec;

    protected override void Reset()
    {
        _decoder?.Dispose();
        _decoder = null;
    }

    /// <summary>Decompresses into the destination. The source counts as consumed only when the stream ends.</summary>
    protected override DecompressStatus Decompress(ReadOnlySpan<byte> source, Span<byte> destination, out int consumed, out int written)
    {
        (consumed, written) = (0, 0);
        if (codec == CompressionCodec.Lz4 && Lz4Decompressor.CheckHeader(source) is var outcome and not DecompressStatus.Ended)
            return outcome;
        try
        {
            _decoder ??= Open(new MemoryStream(source.ToArray()));
            written = _decoder.ReadAtLeast(destination, destination.Length, throwOnEndOfStream: false);
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            // K4os has no common type for the faults of damaged data.
            return e is EndOfStreamException ? DecompressStatus.Truncated : DecompressStatus.Damaged;
        }

        if (written == destination.Length)
            return DecompressStatus.DestinationFull;
        // Neither decoder says whether it read exactly one whole stream, so a leader compresses the records again.
        IsPortable = false;
        consumed = source.Length;
        Reset();
        return DecompressStatus.Ended;
    }

    private Stream Open(MemoryStream source) =>
        codec == CompressionCodec.Gzip ? new GZipStream(source, CompressionMode.Decompress) : LZ4Stream.Decode(source);

    public override void Dispose() => _decoder?.Dispose();
}
