using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Node.Records;

/// <summary>
/// Records this broker's client traffic for the last three hours, for charts that work without Prometheus. It uses no timer. Thread-safe:
/// requests only increment counters. The lock is taken, and the wall clock is read, about once per period.
/// </summary>
public sealed class TrafficHistory(TimeProvider time)
{
    private const int PeriodMs = 5_000;
    private const int PeriodsMax = 3 * 3_600_000 / PeriodMs;

    private readonly Queue<Period> _periods = new();
    private readonly long _startedAt = time.GetTimestamp();
    private volatile Period _current = new(startMs: -1);

    /// <summary>The monotonic timestamp at which the current period ends.</summary>
    private long _currentEndsAt = long.MinValue;

    /// <summary>Counts the records and bytes of an appended batch.</summary>
    /// <param name="startedAt">The timestamp at which the node got the produce request.</param>
    public void OnAppended(long records, int bytes, long startedAt)
    {
        var period = Current(startedAt);
        Interlocked.Add(ref period.Records, records);
        Interlocked.Add(ref period.ProducedBytes, bytes);
    }

    /// <summary>Records the latency of a completed produce request.</summary>
    /// <param name="startedAt">The timestamp at which the node got the produce request.</param>
    public void OnAcknowledged(long startedAt)
    {
        var now = time.GetTimestamp();
        var micros = (long)time.GetElapsedTime(startedAt, now).TotalMicroseconds;
        var period = Current(now);
        Interlocked.Increment(ref period.Requests);
        Interlocked.Add(ref period.LatencyMicros, micros);
        while (Volatile.Read(ref period.LatencyMicrosMax) is var longest && longest < micros)
            Interlocked.CompareExchange(ref period.LatencyMicrosMax, micros, longest);
    }

    public void OnFetched(long bytes) => Interlocked.Add(ref Current(time.GetTimestamp()).FetchedBytes, bytes);

    /// <summary>Returns the traffic of the completed periods since a time, given in Unix milliseconds.</summary>
    public TrafficReport Since(long sinceMs)
    {
        var toMs = time.WallClockMs() / PeriodMs * PeriodMs;
        var firstMs = (time.GetUtcNow() - time.GetElapsedTime(_startedAt)).ToUnixTimeMilliseconds() / PeriodMs * PeriodMs;
        var fromMs = Math.Max(Math.Max(sinceMs - (sinceMs % PeriodMs), firstMs), toMs - (PeriodMs * PeriodsMax));
        lock (_periods)
            return new()
            {
                PeriodMs = PeriodMs,
                FromMs = fromMs,
                ToMs = toMs,
                Periods =
                [
                    .. _periods.Where(period => period.StartMs >= fromMs && period.StartMs < toMs).Select(period => period.ToReport()),
                ],
            };
    }

    /// <summary>Returns the newest period, and begins another one if it has ended before a recent timestamp.</summary>
    private Period Current(long timestamp)
    {
        if (timestamp < Volatile.Read(ref _currentEndsAt))
            return _current;
        lock (_periods)
        {
            var wallClockMs = time.WallClockMs();
            var startMs = wallClockMs / PeriodMs * PeriodMs;
            if (startMs != _current.StartMs)
                Begin(startMs);
            var leftMs = startMs + PeriodMs - wallClockMs;
            Volatile.Write(ref _currentEndsAt, time.GetTimestamp() + (leftMs * time.TimestampFrequency / 1_000));
            return _current;
        }
    }

    private void Begin(long startMs)
    {
        // After the clock has stepped back, the same periods come again, and must not count twice.
        if (startMs < _current.StartMs)
            _periods.Clear();
        while (_periods.Count > PeriodsMax || (_periods.Count > 0 && _periods.Peek().StartMs < startMs - (PeriodMs * PeriodsMax)))
            _periods.Dequeue();
        _current = new(startMs);
        _periods.Enqueue(_current);
    }

    private sealed class Period(long startMs)
    {
        public long Records;
        public long ProducedBytes;
        public long FetchedBytes;
        public long Requests;
        public long LatencyMicros;
        public long LatencyMicrosMax;

        public long StartMs => startMs;

        public TrafficReport.Period ToReport() =>
            new()
            {
                StartMs = startMs,
                Records = Records,
                ProducedBytes = ProducedBytes,
                FetchedBytes = FetchedBytes,
                Requests = Requests,
                LatencyMicros = LatencyMicros,
                LatencyMicrosMax = LatencyMicrosMax,
            };
    }
}
