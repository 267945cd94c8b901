namespace LogCluster.Records.Compression;

/// <summary>
/// The codecs that this process can use. Gzip and lz4 need a native library, which published programs contain; without it, batches of that
/// codec get UNSUPPORTED_COMPRESSION_TYPE. Immutable.
/// </summary>
public sealed class CodecSupport
{
    /// <summary>The largest assigned codec id plus one.</summary>
    public const int CodecCount = (int)CompressionCodec.Zstd + 1;

    private readonly string?[] _problems;

    private CodecSupport(string?[] problems) => _problems = problems;

    /// <summary>The codecs whose libraries are installed.</summary>
    public static CodecSupport Installed { get; } = new([null, ZlibNative.Library.Problem, null, Lz4Native.Library.Problem, null]);

    /// <summary>Null when the codec can be used; otherwise the reason, as a sentence for the client and the log.</summary>
    public string? FindProblem(CompressionCodec codec) =>
        (uint)codec < CodecCount ? _problems[(int)codec] : $"Compression codec {(int)codec} is not assigned.";

    /// <summary>A copy in which one codec is unavailable for the given reason.</summary>
    public CodecSupport Without(CompressionCodec codec, string problem)
    {
        var problems = (string?[])_problems.Clone();
        problems[(int)codec] = problem;
        return new CodecSupport(problems);
    }
}

/// <summary>
/// Calls a library once, so that a missing one does not cause exceptions later. Published programs contain the libraries, and then there is
/// no file to look for.
/// </summary>
internal sealed class NativeLibraryProbe
{
    public NativeLibraryProbe(string fileName, string codecName, Action call)
    {
        try
        {
            call();
        }
        catch (DllNotFoundException)
        {
            Problem = $"The {codecName} codec is not available on this broker because the library {fileName} is not installed.";
        }
    }

    /// <summary>Null when the library is installed.</summary>
    public string? Problem { get; }
}

/// <summary>
/// The levels that <c>compression.gzip.level</c>, <c>compression.lz4.level</c> and <c>compression.zstd.level</c> allow (KIP-390).
/// </summary>
public static class CompressionLevels
{
    public const int GzipMin = 1;
    public const int GzipMax = 9;

    /// <summary>zlib's value for its default level, also allowed.</summary>
    public const int GzipDefault = -1;

    public const int Lz4Min = 1;
    public const int Lz4Max = 17;

    /// <summary>Kafka's default. It selects the fast compressor; every other level selects the high-compression one.</summary>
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
