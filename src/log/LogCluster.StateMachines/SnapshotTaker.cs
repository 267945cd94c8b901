using LogCluster.Core;
using LogCluster.Replication.Snapshots;

namespace LogCluster.StateMachines;

/// <summary>
/// Writes snapshots of a follower's state machine, one chunk per turn of the host loop. The state machine provides an immutable state and
/// keeps running meanwhile. Only the host loop may use this class.
/// </summary>
internal sealed class SnapshotTaker(
    ILogSnapshots snapshots,
    IStateMachine machine,
    LogApplier applier,
    SnapshotPolicy policy,
    TimeProvider time,
    Action wake,
    Action<IOException> report
) : IDisposable
{
    /// <summary>The write limit per turn, so that a large state does not block other work on the same thread.</summary>
    private static int WriteBytesMax => Knob.Of(1 << 20);

    private readonly long _started = time.GetTimestamp();
    private SnapshotWriter? _writer;
    private IEnumerator<ReadOnlyMemory<byte>>? _records;
    private ITimer? _alarm;
    private long? _uncoveredSinceMs;
    private long _retryAfterMs;
    private long _coveredBytes;
    private volatile bool _isAlarmSet;

    private long MonotonicMs => (long)time.GetElapsedTime(_started).TotalMilliseconds;

    /// <summary>
    /// Starts a snapshot that is due, or continues the current one. Everything committed must have been applied. True when there is more to
    /// write.
    /// </summary>
    public bool Continue()
    {
        try
        {
            return _writer is null ? IsDue() && TryBegin() : Write();
        }
        catch (IOException e)
        {
            Abandon();
            _retryAfterMs = MonotonicMs + SnapshotPolicy.RetryMs;
            SetAlarm(SnapshotPolicy.RetryMs);
            report(e);
            return false;
        }
    }

    private bool IsDue()
    {
        if (applier.BytesSinceSnapshot == 0)
        {
            _uncoveredSinceMs = null;
            return false;
        }

        var monotonicMs = MonotonicMs;
        var since = _uncoveredSinceMs ??= monotonicMs;
        var ageDueMs = policy.IntervalMs > 0 ? since + policy.IntervalMs : long.MaxValue;
        var dueMs = Math.Max(applier.BytesSinceSnapshot >= policy.LogBytes ? since : ageDueMs, _retryAfterMs);
        if (monotonicMs >= dueMs)
            return true;
        // Every turn that comes too early sets the alarm again, because timers and timestamps may differ by a moment.
        if (dueMs != long.MaxValue && !_isAlarmSet)
            SetAlarm(dueMs - monotonicMs);
        return false;
    }

    private bool TryBegin()
    {
        // A machine in the middle of a metadata transaction has no complete state. The next turn retries.
        if (machine.SnapshotRecords() is not { } records)
            return false;
        _coveredBytes = applier.BytesSinceSnapshot;
        _writer = snapshots.TryCreate(applier.NextOffset, applier.LastTimestampMs);
        if (_writer is null)
        {
            OnTaken();
            return false;
        }

        _records = records.GetEnumerator();
        return true;
    }

    private bool Write()
    {
        var until = _writer!.LengthBytes + WriteBytesMax;
        while (_writer.LengthBytes < until)
        {
            if (!_records!.MoveNext())
            {
                _writer.Complete();
                OnTaken();
                return false;
            }

            _writer.Append(_records.Current);
        }

        return true;
    }

    private void OnTaken()
    {
        Abandon();
        applier.OnSnapshotTaken(_coveredBytes);
        _uncoveredSinceMs = null;
    }

    private void SetAlarm(long afterMs)
    {
        _alarm ??= time.CreateTimer(_ => OnAlarm(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        _isAlarmSet = true;
        _alarm.Change(TimeSpan.FromMilliseconds(Math.Min(afterMs, int.MaxValue)), Timeout.InfiniteTimeSpan);
    }

    /// <summary>Wakes the host to check whether a snapshot is due. May run on any thread.</summary>
    private void OnAlarm()
    {
        _isAlarmSet = false;
        wake();
    }

    /// <summary>Drops the snapshot in progress. An incomplete snapshot never becomes visible.</summary>
    public void Abandon()
    {
        _writer?.Dispose();
        _records?.Dispose();
        (_writer, _records) = (null, null);
    }

    public void Dispose()
    {
        Abandon();
        _alarm?.Dispose();
    }
}

/// <summary>The size and age thresholds that trigger a snapshot.</summary>
/// <param name="LogBytes">
/// <c>metadata.log.max.record.bytes.between.snapshots</c>: how much of the log is applied between two snapshots.
/// </param>
/// <param name="IntervalMs">
/// <c>metadata.log.max.snapshot.interval.ms</c>: how long a record may be missing from the newest snapshot; 0 for no limit.
/// </param>
public sealed record SnapshotPolicy(long LogBytes, long IntervalMs)
{
    /// <summary>How long the host waits before it retries after the disk failed.</summary>
    public const int RetryMs = 60_000;
}
