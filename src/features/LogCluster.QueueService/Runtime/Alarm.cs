using LogCluster.Core;

namespace LogCluster.QueueService.Runtime;

/// <summary>
/// One timer for all deadlines of a loop. It is rescheduled only for an earlier time, so a busy loop pays nothing. After it has fired, the
/// loop must set its remaining deadlines again. One thread at a time sets it.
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
