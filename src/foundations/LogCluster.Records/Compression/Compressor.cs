namespace LogCluster.Records.Compression;

/// <summary>
/// Compresses one stream piece by piece. Pooled for each thread like <see cref="Decompressor"/>. Not thread-safe, one stream at a time.
/// </summary>
public abstract class Compressor : IDisposable
{
    [ThreadStatic]
    private static Compressor?[]? Idle;

    public abstract CompressionCodec Codec { get; }

    /// <summary>Starts a new stream with a level of <see cref="CompressionLevels"/>; null is the codec's default.</summary>
    public abstract void Begin(int? level);

    public abstract void Write(ReadOnlySpan<byte> input, ByteBuffer output);

    /// <summary>Writes the remaining output and the end of the stream.</summary>
    public abstract void End(ByteBuffer output);

    /// <summary>Rents a compressor for a codec that <see cref="CodecSupport"/> accepts. The caller must return it to the pool.</summary>
    public static Compressor Rent(CompressionCodec codec)
    {
        var idle = Idle ??= new Compressor?[CodecSupport.CodecCount];
        var compressor = idle[(int)codec] ?? Create(codec);
        idle[(int)codec] = null;
        return compressor;
    }

    public static void Return(Compressor compressor)
    {
        ArgumentNullException.ThrowIfNull(compressor);
        ref var slot = ref (Idle ??= new Compressor?[CodecSupport.CodecCount])[(int)compressor.Codec];
        if (slot is null)
            slot = compressor;
        else
            compressor.Dispose();
    }

    private static Compressor Create(CompressionCodec codec) =>
        codec switch
        {
            CompressionCodec.Gzip => ZlibNative.IsInstalled ? new GzipCompressor() : new ManagedCompressor(codec),
            CompressionCodec.Snappy => new SnappyCompressor(),
            CompressionCodec.Lz4 => Lz4Native.IsInstalled ? new Lz4Compressor() : new ManagedCompressor(codec),
            CompressionCodec.Zstd => new ZstdCompressor(),
            _ => throw new ArgumentOutOfRangeException(nameof(codec), codec, "Not a codec that compresses"),
        };

    public abstract void Dispose();
}
