using System.Runtime.InteropServices;

namespace LogCluster.Core.Waiting;

/// <summary>Exponential backoff: the delay starts at <paramref name="First"/>, and doubles up to <paramref name="Max"/>.</summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct Backoff(TimeSpan First, TimeSpan Max)
{
    public static Backoff FromMs(long firstMs, long maxMs) => new(TimeSpan.FromMilliseconds(firstMs), TimeSpan.FromMilliseconds(maxMs));

    /// <summary>Returns the next retry delay, given the previous delay. Pass zero for the first retry.</summary>
    public TimeSpan Next(TimeSpan previous) => Capped(previous <= TimeSpan.Zero ? First.Ticks : 2.0 * previous.Ticks);

    /// <summary>Returns the delay in milliseconds after a number of consecutive failures, counted from 1.</summary>
    public long DelayMsAfter(int failureCount) => (long)Capped(Math.ScaleB(First.Ticks, Math.Max(failureCount, 1) - 1)).TotalMilliseconds;

    private TimeSpan Capped(double ticks) => ticks < Max.Ticks ? TimeSpan.FromTicks((long)ticks) : Max;
}
