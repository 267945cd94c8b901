namespace LogCluster.Records.Compression;

/// <summary>
/// Decompresses one stream piece by piece, so that it keeps no more output than the caller requests. Its context is expensive to create, so
/// it is pooled for each thread (<see cref="Rent"/>, <see cref="Return"/>). Not thread-safe, one stream at a time.
/// </summary>
public abstract class Decompressor : IDisposable
{
    // A context takes between 50 KB and some hundred. A thread works on one batch at a time, so it needs only one for each codec.
    [ThreadStatic]
    private static Decompressor?[]? Idle;

    private bool _hasEnded;

    public abstract CompressionCodec Codec { get; }

    /// <summary>
    /// Whether every client can read this stream. It becomes false for concatenated streams or trailing bytes, which Kafka accepts but
    /// which stall librdkafka consumers.
    /// </summary>
    public bool IsPortable { get; protected set; }

    // A zstd frame of the default level needs slightly more than 2 MiB. Contexts that grew far beyond that are not kept.
    private const long KeptContextBytesMax = 4 * 1024 * 1024;

    /// <summary>The memory of this context that depends on the current stream.</summary>
    public virtual long ContextBytes => 0;

    /// <summary>Starts a new stream.</summary>
    protected abstract void Reset();

    /// <summary>
    /// Decompresses until the destination is full or the stream ends. <paramref name="source"/> must contain all remaining input; omit the
    /// <paramref name="consumed"/> bytes in the next call. Invalid data never causes an exception.
    /// </summary>
    public DecompressStatus Read(ReadOnlySpan<byte> source, Span<byte> destination, out int consumed, out int written)
    {
        var status = Decompress(source, destination, out consumed, out written);
        _hasEnded = status == DecompressStatus.Ended;
        if (_hasEnded && consumed < source.Length)
            IsPortable = false;
        return status;
    }

    /// <inheritdoc cref="Read"/>
    protected abstract DecompressStatus Decompress(ReadOnlySpan<byte> source, Span<byte> destination, out int consumed, out int written);

    /// <summary>
    /// Rents a reset decompressor for a codec that <see cref="CodecSupport"/> accepts. The caller must return it to the pool.
    /// </summary>
    public static Decompressor Rent(CompressionCodec codec)
    {
        var idle = Idle ??= new Decompressor?[CodecSupport.CodecCount];
        var decompressor = idle[(int)codec] ?? Create(codec);
        idle[(int)codec] = null;
        (decompressor._hasEnded, decompressor.IsPortable) = (false, true);
        decompressor.Reset();
        return decompressor;
    }

    /// <summary>
    /// Pools or disposes a context. Only a context whose stream has ended is reused. A reset does not clear everything: liblz4 up to 1.9.4
    /// remembers how many bytes an unfinished frame had announced, and then refuses the next client's frame.
    /// </summary>
    public static void Return(Decompressor decompressor)
    {
        ArgumentNullException.ThrowIfNull(decompressor);
        ref var slot = ref (Idle ??= new Decompressor?[CodecSupport.CodecCount])[(int)decompressor.Codec];
        if (slot is null && decompressor._hasEnded && decompressor.ContextBytes <= KeptContextBytesMax)
            slot = decompressor;
        else
            decompressor.Dispose();
    }

    private static Decompressor Create(CompressionCodec codec) =>
        codec switch
        {
            CompressionCodec.Gzip => ZlibNative.IsInstalled ? new GzipDecompressor() : new ManagedDecompressor(codec),
            CompressionCodec.Snappy => new SnappyDecompressor(),
            CompressionCodec.Lz4 => Lz4Native.IsInstalled ? new Lz4Decompressor() : new ManagedDecompressor(codec),
            CompressionCodec.Zstd => new ZstdDecompressor(),
            _ => throw new ArgumentOutOfRangeException(nameof(codec), codec, "Not a codec that compresses"),
        };

    public abstract void Dispose();
}

/// <summary>How a read from a compressed stream ended.</summary>
public enum DecompressStatus
{
    /// <summary>The destination is full, and more output may follow.</summary>
    DestinationFull = 0,

    /// <summary>The stream is complete, and its checksums, if any, are right. The destination may contain its last bytes.</summary>
    Ended = 1,

    /// <summary>The source ends in the middle of the stream.</summary>
    Truncated = 2,

    /// <summary>The source is not a stream of this codec, or is damaged.</summary>
    Damaged = 3,

    /// <summary>The stream contains a block that must be decoded whole and exceeds the decompressor's size limit.</summary>
    TooLarge = 4,
}
