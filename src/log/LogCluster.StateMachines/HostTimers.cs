using LogCluster.Core;

namespace LogCluster.StateMachines;

/// <summary>
/// Provides a state machine's timers, and the time of the current turn (one iteration of the host loop). Commands schedule timers on the
/// monotonic clock, and the host cancels them when leadership ends. Only the host loop may use this class.
/// </summary>
public sealed class HostTimers : IDisposable
{
    private readonly TimeProvider _time;
    private readonly Action _wake;
    private readonly long _started;
    private readonly PriorityQueue<HostTimer, (long DueMs, long Order)> _queue = new();
    private ITimer? _alarm;
    private long _alarmMs = long.MaxValue;
    private volatile bool _hasAlarmFired;
    private long _order;
    private int _cancelled;

    internal HostTimers(TimeProvider time, Action wake)
    {
        _time = time;
        _wake = wake;
        _started = time.GetTimestamp();
        BeginTurn();
    }

    /// <summary>The wall clock of this turn, in ms since 1970: the timestamp of every record that the turn writes.</summary>
    public long WallClockMs { get; private set; }

    /// <summary>The monotonic clock of this turn, in ms since the host was created.</summary>
    public long ElapsedMs { get; private set; }

    /// <summary>Runs <paramref name="onDue"/> as a command, <paramref name="afterMs"/> from now or a little later.</summary>
    public HostTimer Schedule(long afterMs, Func<Decision<NoReply>> onDue)
    {
        var timer = new HostTimer(this, ElapsedMs + Math.Max(afterMs, 0), onDue);
        _queue.Enqueue(timer, (timer.DueMs, _order++));
        return timer;
    }

    /// <summary>Reschedules a timer whose command failed.</summary>
    internal void Rearm(HostTimer timer, long afterMs)
    {
        timer.Rearm(ElapsedMs + afterMs);
        _queue.Enqueue(timer, (timer.DueMs, _order++));
    }

    internal void BeginTurn()
    {
        WallClockMs = _time.WallClockMs();
        ElapsedMs = (long)_time.GetElapsedTime(_started).TotalMilliseconds;
    }

    /// <summary>Removes and disarms the next timer that is due in this turn.</summary>
    internal bool TryDequeueDue(out HostTimer timer)
    {
        while (_queue.TryPeek(out timer!, out var queued) && queued.DueMs <= ElapsedMs)
        {
            _queue.Dequeue();
            if (!timer.IsArmed)
            {
                _cancelled--;
                continue;
            }

            if (timer.DueMs > ElapsedMs)
            {
                // Postponed since it was queued.
                _queue.Enqueue(timer, (timer.DueMs, _order++));
                continue;
            }

            timer.Disarm();
            return true;
        }

        return false;
    }

    /// <summary>
    /// Wakes the host when the first timer is due, but not before <paramref name="pauseMs"/> has passed. With
    /// <paramref name="hasOtherWork"/> it wakes the host right after the pause. The host calls this at the end of a turn.
    /// </summary>
    internal void SetAlarm(int pauseMs = 0, bool hasOtherWork = false)
    {
        var dueMs = long.MaxValue;
        if (hasOtherWork)
            dueMs = ElapsedMs + pauseMs;
        else if (_queue.TryPeek(out _, out var first))
            dueMs = Math.Max(first.DueMs, pauseMs > 0 ? ElapsedMs + pauseMs : 0);
        // An alarm may fire a moment early. No timer was due then, so the alarm has to be set again.
        if (dueMs == _alarmMs && !_hasAlarmFired)
            return;
        (_alarmMs, _hasAlarmFired) = (dueMs, false);
        _alarm ??= _time.CreateTimer(
            static self => ((HostTimers)self!).OnAlarm(),
            this,
            Timeout.InfiniteTimeSpan,
            Timeout.InfiniteTimeSpan
        );
        // One millisecond more, because ElapsedMs is rounded down.
        var afterMs = Math.Min(dueMs - ElapsedMs + 1, int.MaxValue);
        _alarm.Change(
            dueMs == long.MaxValue ? Timeout.InfiniteTimeSpan : TimeSpan.FromMilliseconds(Math.Max(afterMs, 0)),
            Timeout.InfiniteTimeSpan
        );
    }

    private void OnAlarm()
    {
        _hasAlarmFired = true;
        _wake();
    }

    /// <summary>A counter that increases whenever the host cancels all timers and discards the transient state.</summary>
    internal int Generation { get; private set; }

    internal void CancelAll()
    {
        Generation++;
        while (_queue.TryDequeue(out var timer, out _))
            timer.Disarm();
        _cancelled = 0;
    }

    /// <summary>Purges cancelled timers once they make up most of the queue.</summary>
    internal void OnCancelled()
    {
        if (++_cancelled * 2 <= _queue.Count)
            return;
        var armed = _queue.UnorderedItems.Where(item => item.Element.IsArmed).ToArray();
        _queue.Clear();
        _queue.EnqueueRange(armed.Select(item => (item.Element, item.Priority)));
        _cancelled = 0;
    }

    public void Dispose() => _alarm?.Dispose();
}

/// <summary>
/// One scheduled timer. When it is due, its command runs once, in a turn of the host. Postponing costs almost nothing, because every
/// heartbeat postpones a session. Used by the machine's commands only.
/// </summary>
public sealed class HostTimer
{
    private readonly HostTimers _owner;

    internal HostTimer(HostTimers owner, long dueMs, Func<Decision<NoReply>> onDue)
    {
        _owner = owner;
        DueMs = dueMs;
        OnDue = onDue;
    }

    /// <summary>True until the timer's command has run, or the timer was cancelled.</summary>
    public bool IsArmed { get; private set; } = true;

    /// <summary>When the timer fires, on the clock of <see cref="HostTimers.ElapsedMs"/>.</summary>
    internal long DueMs { get; private set; }

    internal Func<Decision<NoReply>> OnDue { get; }

    /// <summary>
    /// Postpones the deadline to <paramref name="afterMs"/> from now. Returns false if the timer is disarmed or the new deadline would be
    /// earlier; the caller must then schedule a new timer.
    /// </summary>
    public bool TryPostpone(long afterMs)
    {
        var dueMs = _owner.ElapsedMs + afterMs;
        if (!IsArmed || dueMs < DueMs)
            return false;
        DueMs = dueMs;
        return true;
    }

    public void Cancel()
    {
        if (!IsArmed)
            return;
        IsArmed = false;
        _owner.OnCancelled();
    }

    internal void Disarm() => IsArmed = false;

    internal void Rearm(long dueMs) => (IsArmed, DueMs) = (true, dueMs);
}
