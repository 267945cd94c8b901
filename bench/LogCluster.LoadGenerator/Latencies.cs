using System.Diagnostics;
using System.Globalization;
using HdrHistogram;

namespace LogCluster.LoadGenerator;

/// <summary>The durations of calls, with an error of at most a thousandth. Thread-safe.</summary>
internal sealed class Latencies
{
    private const int SignificantDigits = 3;
    private const double MicrosecondsPerMillisecond = 1_000;
    private static readonly TimeSpan Max = TimeSpan.FromHours(1);

    private readonly Lock _lock = new();
    private readonly LongHistogram _microseconds = new((long)Max.TotalMicroseconds, SignificantDigits);

    public long Count
    {
        get
        {
            lock (_lock)
                return _microseconds.TotalCount;
        }
    }

    /// <summary>All of them together.</summary>
    public static Latencies Of(IEnumerable<Latencies> parts)
    {
        var all = new Latencies();
        foreach (var part in parts)
        {
            lock (part._lock)
                all._microseconds.Add(part._microseconds);
        }

        return all;
    }

    public async Task<T> TimeAsync<T>(Func<Task<T>> call)
    {
        var started = Stopwatch.GetTimestamp();
        var result = await call();
        Add(Stopwatch.GetElapsedTime(started));
        return result;
    }

    public void Add(TimeSpan latency)
    {
        lock (_lock)
            _microseconds.RecordValue((long)Math.Clamp(latency.TotalMicroseconds, 0, Max.TotalMicroseconds));
    }

    /// <summary>The given percentile in milliseconds; not a number without any duration.</summary>
    public double At(double share)
    {
        lock (_lock)
            return _microseconds.TotalCount == 0
                ? double.NaN
                : _microseconds.GetValueAtPercentile(share * 100) / MicrosecondsPerMillisecond;
    }

    public override string ToString() =>
        Count == 0
            ? "no calls"
            : string.Create(
                CultureInfo.InvariantCulture,
                $"{Count} calls, median {At(0.5):F1} ms, 99 % {At(0.99):F1} ms, longest {At(1):F1} ms"
            );
}
