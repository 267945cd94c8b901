namespace LogCluster.Records.Compression;

/// <summary>
/// Reports which compression codecs are valid and whether native libraries are available. Published binaries contain the libraries.
/// </summary>
public static class CodecSupport
{
    /// <summary>The largest assigned codec id plus one.</summary>
    public const int CodecCount = (int)CompressionCodec.Zstd + 1;

    /// <summary>
    /// Checks the codec of a batch. Null when the codec can be used; otherwise the reason, as a sentence for the client and the log.
    /// </summary>
    public static string? FindProblem(CompressionCodec codec) =>
        (uint)codec < CodecCount ? null : $"Compression codec {(int)codec} is not assigned.";

    /// <summary>
    /// Returns whether a native library is available by calling it, because a published binary has no library file to look for.
    /// </summary>
    internal static bool CanCall(Action library)
    {
        try
        {
            library();
            return true;
        }
        catch (DllNotFoundException)
        {
            return false;
        }
    }
}

/// <summary>
/// The levels that <c>compression.gzip.level</c>, <c>compression.lz4.level</c> and <c>compression.zstd.level</c> allow (KIP-390).
/// </summary>
public static class CompressionLevels
{
    public const int GzipMin = 1;
    public const int GzipMax = 9;

    /// <summary>The gzip level that selects zlib's default compression. It is accepted in addition to the regular levels.</summary>
    public const int GzipDefault = -1;

    public const int Lz4Min = 1;
    public const int Lz4Max = 17;

    /// <summary>
    /// Kafka's default LZ4 level, which selects the fast compressor. All other levels select the high-compression compressor.
    /// </summary>
    public const int Lz4Default = 9;

    public const int ZstdMin = -131072;
    public const int ZstdMax = 22;
    public const int ZstdDefault = 3;

    public static bool IsValid(CompressionCodec codec, int level) =>
        codec switch
        {
            CompressionCodec.Gzip => level is GzipDefault or (>= GzipMin and <= GzipMax),
            CompressionCodec.Lz4 => level is >= Lz4Min and <= Lz4Max,
            CompressionCodec.Zstd => level is >= ZstdMin and <= ZstdMax,
            _ => false,
        };
}
