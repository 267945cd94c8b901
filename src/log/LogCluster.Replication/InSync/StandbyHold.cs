using LogCluster.Core.Waiting;

namespace LogCluster.Replication.InSync;

/// <summary>
/// Delays DeleteRecords on a leader until a standby cluster has copied the records (docs/internals/standby.md). Kafka Streams deletes
/// records as soon as it has processed them, and a standby that misses any has no valid sync point. The delay is short, so a slow or
/// removed standby cannot fill the disk. It is not persisted. Thread-safe.
/// </summary>
public sealed class StandbyHold(TimeProvider time)
{
    private const long NoStandby = -1;

    /// <summary>The longest delay. It covers a leader election in the standby.</summary>
    private static readonly TimeSpan DelayMax = TimeSpan.FromSeconds(10);

    private readonly OffsetMonitor _copied = new(time, NoStandby);

    /// <summary>Records the fetch offset of a standby, which has all earlier records.</summary>
    public void OnFetch(long offset) => _copied.Advance(offset);

    /// <summary>
    /// Waits until the standby has the records below an offset, for at most half of the request's timeout. A standby that misses this
    /// deadline is forgotten until its next fetch. Returns the remaining timeout.
    /// </summary>
    internal async ValueTask<TimeSpan> WaitAsync(long offset, TimeSpan timeout)
    {
        if (_copied.Current == NoStandby)
            return timeout;
        var (startedAt, isEndless) = (time.GetTimestamp(), timeout == Timeout.InfiniteTimeSpan);
        var delay = isEndless || timeout / 2 > DelayMax ? DelayMax : timeout / 2;
        if (await _copied.WaitForAsync(offset, delay) == WaitOutcome.TimedOut)
            _copied.Reset(NoStandby);
        return isEndless ? timeout : TimeSpan.FromTicks(Math.Max(0, (timeout - time.GetElapsedTime(startedAt)).Ticks));
    }
}
