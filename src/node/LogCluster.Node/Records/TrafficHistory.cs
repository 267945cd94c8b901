using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Node.Records;

/// <summary>
/// Records this broker's client traffic for the last three hours, for charts that work without Prometheus. It uses no timer. Thread-safe:
/// requests only increment counters, and the lock is taken once per period.
/// </summary>
public sealed class TrafficHistory(TimeProvider time)
{
    private const int PeriodMs = 5_000;
    private const int PeriodsMax = 3 * 3_600_000 / PeriodMs;

    private readonly Queue<Period> _periods = new();
    private readonly long _startedAt = time.GetTimestamp();
    private volatile Period _current = new(startMs: -1);

    public void OnAppended(long records, int bytes)
    {
        var period = Current();
        Interlocked.Add(ref period.Records, records);
        Interlocked.Add(ref period.ProducedBytes, bytes);
    }

    /// <summary>Records the latency of a completed produce request.</summary>
    /// <param name="startedAt">The timestamp at which the node got the produce request.</param>
    public void OnAcknowledged(long startedAt)
    {
        var micros = (long)time.GetElapsedTime(startedAt).TotalMicroseconds;
        var period = Current();
        Interlocked.Increment(ref period.Requests);
        Interlocked.Add(ref period.LatencyMicros, micros);
        while (Volatile.Read(ref period.LatencyMicrosMax) is var longest && longest < micros)
            Interlocked.CompareExchange(ref period.LatencyMicrosMax, micros, longest);
    }

    public void OnFetched(long bytes) => Interlocked.Add(ref Current().FetchedBytes, bytes);

    /// <summary>Returns the traffic of the completed periods since a time, given in Unix milliseconds.</summary>
    public TrafficReport Since(long sinceMs)
    {
        var toMs = StartOf(time);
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

    private Period Current()
    {
        if (_current is var current && current.StartMs == StartOf(time))
            return current;
        lock (_periods)
        {
            // Read the time again: another thread may have begun a period meanwhile.
            var startMs = StartOf(time);
            if (startMs == _current.StartMs)
                return _current;
            // After the clock has stepped back, the same periods come again, and must not count twice.
            if (startMs < _current.StartMs)
                _periods.Clear();
            while (_periods.Count > PeriodsMax || (_periods.Count > 0 && _periods.Peek().StartMs < startMs - (PeriodMs * PeriodsMax)))
                _periods.Dequeue();
            _current = new(startMs);
            _periods.Enqueue(_current);
            return _current;
        }
    }

    private static long StartOf(TimeProvider time) => time.WallClockMs() / PeriodMs * PeriodMs;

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
