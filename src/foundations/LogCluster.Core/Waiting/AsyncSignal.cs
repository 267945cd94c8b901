namespace LogCluster.Core.Waiting;

/// <summary>
/// Wakes tasks that wait for an event. To miss none, read <see cref="Version"/>, check for work, and then wait with that version. As an
/// <see cref="IOffsetWaiter"/>, it lets one task wait for several sources. Thread-safe; waiting tasks continue asynchronously.
/// </summary>
public sealed class AsyncSignal(TimeProvider time) : IOffsetWaiter
{
    private readonly OffsetMonitor _monitor = new(time);
    private long _setCount;

    /// <summary>The number of times that the signal has been set.</summary>
    public long Version => _monitor.Current;

    public bool IsClosed => _monitor.IsClosed;

    /// <summary>Wakes every task that waits with an earlier version.</summary>
    public void Set() => _monitor.Advance(Interlocked.Increment(ref _setCount));

    /// <summary>Closes the signal, so that current and future waits complete immediately.</summary>
    public void Close() => _monitor.Close();

    /// <summary>Waits until <see cref="Version"/> exceeds <paramref name="seen"/>, the timeout expires, or the signal is closed.</summary>
    public ValueTask<WaitOutcome> WaitAsync(long seen, TimeSpan timeout) => _monitor.WaitForAsync(seen + 1, timeout);

    /// <summary>Waits for a fixed time, which only <see cref="Close"/> cuts short.</summary>
    public ValueTask<WaitOutcome> DelayAsync(TimeSpan delay) => _monitor.WaitForAsync(long.MaxValue, delay);

    /// <summary>
    /// Registers a waiter until <see cref="Version"/> exceeds <paramref name="seen"/> or the signal closes. Returns null if signalled
    /// immediately. Disposing the registration cancels the wait, but a concurrent signal may still arrive.
    /// </summary>
    public IDisposable? Register(long seen, IOffsetWaiter waiter) => _monitor.Register(seen + 1, waiter);

    void IOffsetWaiter.Signal(WaitOutcome outcome) => Set();
}
