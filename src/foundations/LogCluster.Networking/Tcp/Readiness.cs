using System.Threading.Tasks.Sources;

namespace LogCluster.Networking.Tcp;

/// <summary>
/// Signals socket readiness to a single reader or writer. A signal without a waiter completes the next wait. Waiters continue on their own
/// scheduler, and a wait allocates nothing. Thread-safe.
/// </summary>
internal sealed class Readiness : IValueTaskSource
{
    private const int Idle = 0;
    private const int Signalled = 1;
    private const int Awaited = 2;

    private ManualResetValueTaskSourceCore<bool> _wait = new() { RunContinuationsAsynchronously = true };
    private int _state;
    private volatile bool _isSignalledForever;

    public bool IsSignalledForever => _isSignalledForever;

    /// <summary>
    /// Waits until the socket is ready. Always yields, even if already signalled, so that a busy socket cannot starve other sockets.
    /// </summary>
    public ValueTask WaitAsync()
    {
        _wait.Reset();
        return new ValueTask(this, _wait.Version);
    }

    public void Signal()
    {
        if (Interlocked.Exchange(ref _state, Signalled) != Awaited)
            return;
        // A signal that this overwrites is not lost: the waiter's attempt comes after it.
        Volatile.Write(ref _state, Idle);
        _wait.SetResult(true);
    }

    /// <summary>
    /// Completes the current wait and all future waits. The system reports a closed connection only once, possibly with its last bytes.
    /// </summary>
    public void SignalForever()
    {
        _isSignalledForever = true;
        Signal();
    }

    ValueTaskSourceStatus IValueTaskSource.GetStatus(short token) => _wait.GetStatus(token);

    void IValueTaskSource.GetResult(short token) => _wait.GetResult(token);

    void IValueTaskSource.OnCompleted(Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags)
    {
        _wait.OnCompleted(continuation, state, token, flags);
        if (Interlocked.Exchange(ref _state, Awaited) == Signalled || _isSignalledForever)
            Signal();
    }
}
