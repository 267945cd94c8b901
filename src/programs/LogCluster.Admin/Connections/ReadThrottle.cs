using LogCluster.Core.Waiting;

namespace LogCluster.Admin.Connections;

/// <summary>
/// Limits how fast several clients together read records, and how many each holds, so that they can run beside a broker. Thread-safe.
/// </summary>
public sealed class ReadThrottle(long bytesPerSecond, TimeProvider time)
{
    /// <summary>The most bytes of one fetch response. A single batch may be larger.</summary>
    internal const int ResponseBytesMax = 1 << 20;

    /// <summary>The most decompressed bytes that a reader keeps; it fetches the rest again. A single record may be larger.</summary>
    internal const int KeptBytesMax = 4 << 20;

    /// <summary>Decoding a record costs about as much as copying this many bytes.</summary>
    internal const int RecordOverheadBytes = 100;

    private readonly AsyncLock _turn = new();
    private readonly long _createdAt = time.GetTimestamp();
    private TimeSpan _paidUntil;

    /// <summary>
    /// Runs decodings one at a time, each after the throttle delay of the previous decoding. A small response may hold a huge record, so
    /// many at once could exhaust the memory.
    /// </summary>
    /// <param name="decode">Returns the bytes that it has worked through.</param>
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
