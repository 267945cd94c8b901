namespace LogCluster.Core;

/// <summary>Reads the wall clock and the monotonic clock in milliseconds. Only the monotonic clock can measure durations.</summary>
public static class Clocks
{
    /// <summary>
    /// Returns the wall-clock time in Unix milliseconds, for stored or displayed timestamps. An operator or NTP may step it by hours in
    /// either direction.
    /// </summary>
    public static long WallClockMs(this TimeProvider time) => time.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>
    /// Returns the monotonic time in milliseconds, for scheduling and timeouts. The value never jumps, and is meaningful only within this
    /// process.
    /// </summary>
    public static long MonotonicMs(this TimeProvider time) => (long)time.GetElapsedTime(0).TotalMilliseconds;
}

/// <summary>Detects wall-clock jumps, so that the caller can recalculate values derived from the time of day. Not thread-safe.</summary>
/// <param name="readMs">Reads the clock to watch, in Unix milliseconds.</param>
public sealed class WallClockWatch(TimeProvider time, Func<long> readMs)
{
    /// <summary>
    /// The smallest clock shift that counts as a jump. Smaller shifts are noise, because the two clocks cannot be read simultaneously.
    /// </summary>
    private const long StepMsMin = 1_000;

    private long _differenceMs = readMs() - time.MonotonicMs();

    public WallClockWatch(TimeProvider time)
        : this(time, time.WallClockMs) { }

    /// <summary>Returns whether the wall clock has jumped since the last reported jump, or since this watch was created.</summary>
    public bool TakeStep()
    {
        var differenceMs = readMs() - time.MonotonicMs();
        if (Math.Abs(differenceMs - _differenceMs) < StepMsMin)
            return false;
        _differenceMs = differenceMs;
        return true;
    }
}
