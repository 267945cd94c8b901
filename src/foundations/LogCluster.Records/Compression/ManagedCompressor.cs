using System.IO.Compression;
using K4os.Compression.LZ4;
using K4os.Compression.LZ4.Streams;

namespace LogCluster.Records.Compression;

/// <summary>
/// The fallback compressor for gzip (.NET) and LZ4 (K4os) when the native library is missing. It is slower, and buffers all output until
/// the stream ends.
/// </summary>
internal sealed class ManagedCompressor(CompressionCodec codec) : Compressor
{
    private MemoryStream? _output;
    private Stream _encoder = Stream.Null;

    public override CompressionCodec Codec => codec;

    public override void Begin(int? level)
    {
        _encoder.Dispose();
        _output = new MemoryStream();
        _encoder =
            codec == CompressionCodec.Gzip
                ? new GZipStream(_output, new ZLibCompressionOptions { CompressionLevel = level ?? CompressionLevels.GzipDefault })
                : LZ4Stream.Encode(_output, new LZ4EncoderSettings { ChainBlocks = false, CompressionLevel = Lz4LevelOf(level) });
    }

    private static LZ4Level Lz4LevelOf(int? level) =>
        level is null or CompressionLevels.Lz4Default
            ? LZ4Level.L00_FAST
            : (LZ4Level)Math.Clamp(level.Value, (int)LZ4Level.L03_HC, (int)LZ4Level.L12_MAX);

    public override void Write(ReadOnlySpan<byte> input, ByteBuffer output) => _encoder.Write(input);

    public override void End(ByteBuffer output)
    {
        Invariant.Check(_output is not null);
        // Without any write, an encoder would leave out its header.
        _encoder.Write([]);
        _encoder.Dispose();
        output.Add(_output.ToArray());
        (_output, _encoder) = (null, Stream.Null);
    }

    public override void Dispose()
    {
        _encoder.Dispose();
        _output?.Dispose();
    }
}
