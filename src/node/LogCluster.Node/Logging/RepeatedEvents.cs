using LogCluster.Core;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Logging;

/// <summary>
/// Prevents one event type from flooding the log. Beyond a limit per period, lines are only counted, and a summary reports the count when
/// the period ends. The period grows while the flood continues. Thread-safe.
/// </summary>
internal sealed partial class RepeatedEvents(ILogger output, TimeProvider time)
{
    private const int LinesMax = 10;

    private static readonly TimeSpan PeriodMin = TimeSpan.FromMinutes(1);

    private static readonly TimeSpan PeriodMax = TimeSpan.FromMinutes(10);

    private readonly Lock _lock = new();
    private readonly SortedDictionary<int, Period> _periods = [];

    public bool MayLog(EventId id)
    {
        lock (_lock)
        {
            if (!_periods.TryGetValue(id.Id, out var period))
                _periods[id.Id] = period = new Period { StartedAt = time.GetTimestamp() };
            if (period.LeftOut == 0 && time.GetElapsedTime(period.StartedAt) is var elapsed && elapsed >= period.Length)
            {
                // Nothing was left out in the last period, so the next one is short again.
                (period.StartedAt, period.Lines, period.Length) = (time.GetTimestamp(), 0, PeriodMin);
            }

            if (++period.Lines <= LinesMax)
                return true;
            if (++period.LeftOut == 1)
                period.End = time.CreateTimer(_ => Summarise(id, period), null, LeftOf(period), Timeout.InfiniteTimeSpan);
            return false;
        }
    }

    private TimeSpan LeftOf(Period period) =>
        period.Length - time.GetElapsedTime(period.StartedAt) is var left && left > TimeSpan.Zero ? left : TimeSpan.Zero;

    private void Summarise(EventId id, Period period)
    {
        int leftOut;
        TimeSpan length;
        lock (_lock)
        {
            (leftOut, length) = (period.LeftOut, period.Length);
            period.End?.Dispose();
            (period.StartedAt, period.Lines, period.LeftOut, period.End) = (time.GetTimestamp(), 0, 0, null);
            period.Length = length * 2 < PeriodMax ? length * 2 : PeriodMax;
        }

        LogEventsLeftOut(output, new Duration(length), leftOut, LogLine.NameOf(id));
    }

    private sealed class Period
    {
        public long StartedAt { get; set; }

        public TimeSpan Length { get; set; } = PeriodMin;

        public int Lines { get; set; }

        public int LeftOut { get; set; }

        public ITimer? End { get; set; }
    }

    [LoggerMessage(
        EventId = EventIds.EventsLeftOut,
        Level = LogLevel.Information,
        Message = "Suppressed in the last {Duration}: {Count} more events {LeftOut}"
    )]
    private static partial void LogEventsLeftOut(ILogger logger, Duration duration, int count, string leftOut);
}
