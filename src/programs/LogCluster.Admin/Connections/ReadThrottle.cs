using LogCluster.Core.Waiting;

namespace LogCluster.Admin.Connections;

/// <summary>
/// Limits the combined read throughput and per-client buffering of admin clients that run alongside a broker. Thread-safe.
/// </summary>
public sealed class ReadThrottle(long bytesPerSecond, TimeProvider time)
{
    /// <summary>The most bytes of one fetch response. A single batch may be larger.</summary>
    internal const int ResponseBytesMax = 1 << 20;

    /// <summary>
    /// The maximum decompressed bytes that a reader buffers; excess records are fetched again later. A single record may be larger.
    /// </summary>
    internal const int KeptBytesMax = 4 << 20;

    /// <summary>The bytes charged per record to account for the cost of decoding it.</summary>
    internal const int RecordOverheadBytes = 100;

    private readonly AsyncLock _turn = new();
    private readonly long _createdAt = time.GetTimestamp();
    private TimeSpan _paidUntil;

    /// <summary>
    /// Decodes responses one at a time, waiting between them to enforce the throughput limit. A small response may hold a huge record, so
    /// many at once could exhaust the memory.
    /// </summary>
    /// <param name="decode">Decodes one response, and returns the number of bytes processed.</param>
    internal async Task RunAsync(Func<long> decode, CancellationToken cancellation)
    {
        using var turn = await _turn.AcquireAsync();
        var wait = _paidUntil - time.GetElapsedTime(_createdAt);
        if (wait > TimeSpan.Zero)
            await Task.Delay(wait, time, cancellation);
        var bytes = decode();
        _paidUntil = time.GetElapsedTime(_createdAt) + TimeSpan.FromSeconds((double)bytes / bytesPerSecond);
    }
}
