namespace LogCluster.Core;

/// <summary>Reads the wall clock and the monotonic clock in milliseconds. Only the monotonic clock can measure durations.</summary>
public static class Clocks
{
    /// <summary>
    /// The time of day, in milliseconds since 1970, for what is stored or shown. An operator or NTP may step it by hours in either
    /// direction.
    /// </summary>
    public static long WallClockMs(this TimeProvider time) => time.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>
    /// Milliseconds since some moment in the past, for whatever schedules or times out. It never steps, and means nothing to another
    /// process.
    /// </summary>
    public static long MonotonicMs(this TimeProvider time) => (long)time.GetElapsedTime(0).TotalMilliseconds;
}

/// <summary>Notices steps of the wall clock, for an owner that has derived something from the time of day. Not thread-safe.</summary>
public sealed class WallClockWatch(TimeProvider time)
{
    /// <summary>The two clocks cannot be read at the same instant, so a smaller change of their difference is no step.</summary>
    private const long StepMsMin = 1_000;

    private long _differenceMs = time.WallClockMs() - time.MonotonicMs();

    /// <summary>True if the wall clock has stepped since this last returned true, or since the watch began.</summary>
    public bool TakeStep()
    {
        var differenceMs = time.WallClockMs() - time.MonotonicMs();
        if (Math.Abs(differenceMs - _differenceMs) < StepMsMin)
            return false;
        _differenceMs = differenceMs;
        return true;
    }
}
