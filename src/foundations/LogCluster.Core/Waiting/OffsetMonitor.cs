namespace LogCluster.Core.Waiting;

/// <summary>
/// Tracks an advancing offset, and wakes waiters when it reaches their target offsets. Producers wait for the high watermark, fetches for
/// readable records, state machines for committed ones. Thread-safe. Tasks continue asynchronously, and waiters are signalled after the
/// monitor has released its lock, so no continuation runs inside a lock of the monitor.
/// </summary>
public sealed class OffsetMonitor(TimeProvider time, long initialOffset = 0)
{
    private readonly Lock _lock = new();
    private readonly PriorityQueue<Registration, (long Offset, long Order)> _waiting = new();
    private long _current = initialOffset;
    private long _order;
    private int _abandoned;
    private bool _closed;

    public long Current => Volatile.Read(ref _current);

    public bool IsClosed
    {
        get
        {
            lock (_lock)
                return _closed;
        }
    }

    /// <summary>
    /// Advances the offset. Values at or below the current offset are ignored, so concurrent calls may arrive in any order.
    /// </summary>
    public void Advance(long offset)
    {
        Registration? first = null,
            last = null;
        lock (_lock)
        {
            if (offset <= _current)
                return;
            Volatile.Write(ref _current, offset);
            while (_waiting.TryPeek(out var next, out var place) && (place.Offset <= offset || !next.IsWaiting))
                Append(ref first, ref last, _waiting.Dequeue());
        }

        Complete(first, WaitOutcome.Reached);
    }

    /// <summary>Lowers the offset after a truncation. Waiters remain.</summary>
    public void Reset(long offset)
    {
        lock (_lock)
            Volatile.Write(ref _current, offset);
    }

    /// <summary>Completes all current and future waits with the outcome <c>Closed</c>.</summary>
    public void Close() => EndWaits(WaitOutcome.Closed);

    /// <summary>Completes the current waits with the outcome <c>Interrupted</c>. Later waits are unaffected.</summary>
    public void Interrupt() => EndWaits(WaitOutcome.Interrupted);

    private void EndWaits(WaitOutcome outcome)
    {
        Registration? first = null,
            last = null;
        lock (_lock)
        {
            _closed |= outcome == WaitOutcome.Closed;
            while (_waiting.TryDequeue(out var registration, out _))
                Append(ref first, ref last, registration);
            _abandoned = 0;
        }

        Complete(first, outcome);
    }

    private static void Append(ref Registration? first, ref Registration? last, Registration next)
    {
        first ??= next;
        last?.Next = next;
        last = next;
    }

    private static void Complete(Registration? first, WaitOutcome outcome)
    {
        for (var registration = first; registration is not null; registration = registration.Next)
            registration.Signal(outcome);
    }

    /// <summary>
    /// Waits until <see cref="Current"/> is at least <paramref name="offset"/>. Use <see cref="Timeout.InfiniteTimeSpan"/> only if
    /// something else ends the wait.
    /// </summary>
    public ValueTask<WaitOutcome> WaitForAsync(long offset, TimeSpan timeout)
    {
        if (Current >= offset)
            return new(WaitOutcome.Reached);
        if (timeout <= TimeSpan.Zero && timeout != Timeout.InfiniteTimeSpan)
            return new(WaitOutcome.TimedOut);
        var waiter = new TaskWaiter();
        var registered = Register(offset, waiter);
        if (registered is { } registration && timeout != Timeout.InfiniteTimeSpan)
            waiter.EndAfter(timeout, registration, time);
        return new(waiter.Task);
    }

    /// <summary>
    /// Registers a waiter for an offset. Returns null if the waiter was signalled immediately. Disposing the registration ends the wait,
    /// but a concurrent signal may still arrive.
    /// </summary>
    public IDisposable? Register(long offset, IOffsetWaiter waiter)
    {
        WaitOutcome outcome;
        lock (_lock)
        {
            if (!_closed && _current < offset)
            {
                var registration = new Registration(this, waiter);
                _waiting.Enqueue(registration, (offset, _order++));
                return registration;
            }

            outcome = _closed ? WaitOutcome.Closed : WaitOutcome.Reached;
        }

        waiter.Signal(outcome);
        return null;
    }

    /// <summary>Removes abandoned registrations once they are the majority of the queue, so that timed-out fetches use no memory.</summary>
    private void OnAbandoned()
    {
        lock (_lock)
        {
            if (++_abandoned * 2 <= _waiting.Count)
                return;
            List<(Registration, (long, long))>? alive = null;
            foreach (var item in _waiting.UnorderedItems)
            {
                if (item.Element.IsWaiting)
                    (alive ??= []).Add(item);
            }

            _waiting.Clear();
            if (alive is not null)
                _waiting.EnqueueRange(alive);
            _abandoned = 0;
        }
    }

    private sealed class Registration(OffsetMonitor monitor, IOffsetWaiter waiter) : IDisposable
    {
        private IOffsetWaiter? _waiter = waiter;

        /// <summary>The next registration in the list of those being signalled together.</summary>
        public Registration? Next { get; set; }

        public bool IsWaiting => _waiter is not null;

        public void Signal(WaitOutcome outcome) => Interlocked.Exchange(ref _waiter, null)?.Signal(outcome);

        public void Dispose()
        {
            if (Interlocked.Exchange(ref _waiter, null) is not null)
                monitor.OnAbandoned();
        }
    }

    private sealed class TaskWaiter() : TaskCompletionSource<WaitOutcome>(TaskCreationOptions.RunContinuationsAsynchronously), IOffsetWaiter
    {
        private IDisposable? _registration;
        private ITimer? _deadline;

        public void Signal(WaitOutcome outcome)
        {
            TrySetResult(outcome);
            Interlocked.Exchange(ref _deadline, null)?.Dispose();
        }

        public void EndAfter(TimeSpan timeout, IDisposable registration, TimeProvider time)
        {
            _registration = registration;
            Interlocked.Exchange(
                ref _deadline,
                time.CreateTimer(static self => ((TaskWaiter)self!).OnTimeout(), this, timeout, Timeout.InfiniteTimeSpan)
            );
            // Another thread may have signalled before there was a timer.
            if (Task.IsCompleted)
                Interlocked.Exchange(ref _deadline, null)?.Dispose();
        }

        private void OnTimeout()
        {
            _registration!.Dispose();
            Signal(WaitOutcome.TimedOut);
        }
    }
}

/// <summary>
/// A callback that is invoked once, when a wait for an offset completes. Runs on the thread that advanced the monitor, without a lock, and
/// must return quickly.
/// </summary>
public interface IOffsetWaiter
{
    void Signal(WaitOutcome outcome);
}

/// <summary>How a wait on an <see cref="OffsetMonitor"/> ended.</summary>
public enum WaitOutcome
{
    Reached,
    TimedOut,

    /// <summary>The monitor was closed: the partition was moved or deleted, or the node stops.</summary>
    Closed,

    /// <summary>The wait was cancelled because the partition's leader changed. The monitor remains open.</summary>
    Interrupted,
}
