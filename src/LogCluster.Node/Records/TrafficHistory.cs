using LogCluster.Protocol;

namespace LogCluster.Node.Records;

/// <summary>
/// The traffic of this broker's clients in the last three hours, for charts that need no Prometheus. It has no timer. Thread-safe.
/// </summary>
public sealed class TrafficHistory(TimeProvider time)
{
    private const int PeriodMs = 5_000;
    private const int PeriodsMax = 3 * 3_600_000 / PeriodMs;

    private readonly Queue<TrafficReport.Period> _periods = new();
    private readonly long _firstMs = StartOf(time);
    private TrafficReport.Period _current = new() { StartMs = -1 };

    public void OnAppended(long records, int bytes)
    {
        lock (_periods)
        {
            var period = Current();
            period.Records += records;
            period.ProducedBytes += bytes;
        }
    }

    /// <param name="startedAt">The timestamp at which the handler got the produce request.</param>
    public void OnAcknowledged(long startedAt)
    {
        var micros = (long)time.GetElapsedTime(startedAt).TotalMicroseconds;
        lock (_periods)
        {
            var period = Current();
            period.Requests++;
            period.LatencyMicros += micros;
            period.LatencyMicrosMax = Math.Max(period.LatencyMicrosMax, micros);
        }
    }

    public void OnFetched(long bytes)
    {
        lock (_periods)
            Current().FetchedBytes += bytes;
    }

    /// <summary>Only periods that have ended.</summary>
    public TrafficReport Since(long sinceMs)
    {
        var toMs = StartOf(time);
        var fromMs = Math.Max(Math.Max(sinceMs - (sinceMs % PeriodMs), _firstMs), toMs - (PeriodMs * PeriodsMax));
        lock (_periods)
            return new()
            {
                PeriodMs = PeriodMs,
                FromMs = fromMs,
                ToMs = toMs,
                Periods = [.. _periods.Where(period => period.StartMs >= fromMs && period.StartMs < toMs)],
            };
    }

    private TrafficReport.Period Current()
    {
        var startMs = StartOf(time);
        if (startMs == _current.StartMs)
            return _current;
        while (_periods.Count > PeriodsMax || (_periods.Count > 0 && _periods.Peek().StartMs < startMs - (PeriodMs * PeriodsMax)))
            _periods.Dequeue();
        _current = new() { StartMs = startMs };
        _periods.Enqueue(_current);
        return _current;
    }

    private static long StartOf(TimeProvider time) => time.GetUtcNow().ToUnixTimeMilliseconds() / PeriodMs * PeriodMs;
}
