namespace LogCluster.Core.Waiting;

/// <summary>
/// Limits throughput by delaying each transfer until the earlier transfers fit the configured rate. A rate change wakes the waiting
/// transfers. Thread-safe.
/// </summary>
public sealed class Pacer(Func<long> bytesPerSecond, TimeProvider time)
{
    private const int CheckIntervalMs = 1_000;

    private readonly Lock _lock = new();
    private (long Rate, double FreeAtMs) _last;

    /// <summary>Counts a transfer that must not wait, and so delays only the later ones.</summary>
    public void Charge(long bytes) => Reserve(bytes, bytesPerSecond());

    public async Task PayAsync(long bytes, CancellationToken cancellation)
    {
        var rate = bytesPerSecond();
        var dueMs = Reserve(bytes, rate);
        while (dueMs - time.MonotonicMs() is >= 1 and var waitMs && bytesPerSecond() == rate)
            await Task.Delay(TimeSpan.FromMilliseconds(Math.Min(waitMs, CheckIntervalMs)), time, cancellation);
    }

    /// <summary>Returns the monotonic time at which a transfer may start.</summary>
    private double Reserve(long bytes, long rate)
    {
        lock (_lock)
        {
            var dueMs = Math.Max(time.MonotonicMs(), _last.Rate == rate ? _last.FreeAtMs : double.MinValue);
            _last = (rate, dueMs + (bytes * 1000.0 / rate));
            return dueMs;
        }
    }
}
