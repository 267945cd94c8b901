using LogCluster.Core;

namespace LogCluster.QueueService.Runtime;

/// <summary>
/// Wakes a loop at its earliest deadline, using a single timer. The timer is rescheduled only for an earlier deadline, which keeps busy
/// loops cheap. After it fires, the loop must register its remaining deadlines again. Calls must not overlap.
/// </summary>
internal sealed class Alarm(TimeProvider time, Action wake)
{
    private const long SleepMsMax = 3_600_000;

    private ITimer? _timer;
    private long _dueMs = long.MaxValue;
    private bool _isStopped;

    public void WakeBy(long monotonicMs)
    {
        if (monotonicMs >= Volatile.Read(ref _dueMs) || _isStopped)
            return;
        Volatile.Write(ref _dueMs, monotonicMs);
        _timer ??= time.CreateTimer(Fire, null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        // A deadline of long.MinValue means at once, and its distance from now would overflow.
        var startMs = time.MonotonicMs();
        var sleepMs = Math.Clamp(monotonicMs, startMs + 1, startMs + SleepMsMax) - startMs;
        _timer.Change(TimeSpan.FromMilliseconds(sleepMs), Timeout.InfiniteTimeSpan);
    }

    public void Stop()
    {
        _isStopped = true;
        _timer?.Dispose();
    }

    private void Fire(object? state)
    {
        Volatile.Write(ref _dueMs, long.MaxValue);
        wake();
    }
}
