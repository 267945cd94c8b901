using System.Buffers.Binary;
using System.IO.Compression;
using K4os.Compression.LZ4.Streams;

namespace LogCluster.Records.Compression;

/// <summary>Gzip by .NET or lz4 by K4os, where the native library is missing. Slower, and it copies its source.</summary>
internal sealed class ManagedDecompressor(CompressionCodec codec) : Decompressor
{
    private Stream? _decoder;
    private uint _producedBytes;

    public override CompressionCodec Codec => codec;

    protected override void Reset()
    {
        _decoder?.Dispose();
        (_decoder, _producedBytes) = (null, 0);
    }

    /// <summary>Consumes the source as a whole, at the end.</summary>
    protected override DecompressStatus Decompress(ReadOnlySpan<byte> source, Span<byte> destination, out int consumed, out int written)
    {
        (consumed, written) = (0, 0);
        if (codec == CompressionCodec.Lz4 && Lz4Decompressor.CheckHeader(source) is var verdict and not DecompressStatus.Ended)
            return verdict;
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

        _producedBytes += (uint)written;
        if (written == destination.Length)
            return DecompressStatus.DestinationFull;
        // Neither decoder says where its stream ended. A plain gzip stream ends with its length, and a plain lz4 frame with an empty block.
        var lastField = codec == CompressionCodec.Gzip ? _producedBytes : 0;
        IsPortable = source.Length >= sizeof(uint) && BinaryPrimitives.ReadUInt32LittleEndian(source[^sizeof(uint)..]) == lastField;
        consumed = source.Length;
        Reset();
        return DecompressStatus.Ended;
    }

    private Stream Open(MemoryStream source) =>
        codec == CompressionCodec.Gzip ? new GZipStream(source, CompressionMode.Decompress) : LZ4Stream.Decode(source);

    protected override void Dispose(bool disposing)
    {
        if (disposing)
            _decoder?.Dispose();
        base.Dispose(disposing);
    }
}
