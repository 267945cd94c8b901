using System.Runtime.ExceptionServices;
using LogCluster.Core.Waiting;
using LogCluster.Node.Runtime;

namespace LogCluster.DeliveryEngine.Shipping;

/// <summary>
/// Queues callbacks (steps) through which asynchronous work, such as a shipper, changes an exchange or queue. Steps run in the next turn,
/// and are committed with that turn. Thread-safe.
/// </summary>
/// <param name="wake">Requests another turn.</param>
public sealed class TurnSteps(TimeProvider time, Action wake)
{
    private readonly Lock _lock = new();
    private readonly Queue<Action> _waiting = [];

    /// <summary>The number of steps whose turn is replicated.</summary>
    private readonly OffsetMonitor _committed = new(time);
    private long _postedCount;
    private long _runCount;

    public bool IsClosed => _committed.IsClosed;

    /// <summary>The number of steps that have run.</summary>
    public long RunCount => _runCount;

    public bool IsEmpty => Volatile.Read(ref _postedCount) == _runCount;

    /// <summary>Observes a background task, and fails the next turn if the task fails.</summary>
    public void Watch(Task work) => work.OnFailure(failure => Post(() => ExceptionDispatchInfo.Throw(failure)));

    /// <summary>Queues a step, and waits until its turn is replicated. Returns false if this instance closes first.</summary>
    public async Task<bool> RunAndReplicateAsync(Action step) =>
        await _committed.WaitForAsync(Post(step), Timeout.InfiniteTimeSpan) == WaitOutcome.Reached;

    /// <summary>Queues a step for the next turn, and returns its sequence number.</summary>
    public long Post(Action step)
    {
        long number;
        lock (_lock)
        {
            _waiting.Enqueue(step);
            number = ++_postedCount;
        }

        wake();
        return number;
    }

    /// <summary>Runs the waiting steps, and those that they post. False if there was none.</summary>
    public bool RunAll()
    {
        var before = _runCount;
        for (; TakeNext() is { } step; _runCount++)
            step();
        return _runCount > before;
    }

    /// <summary>Completes the steps of a replicated turn. Pass the <see cref="RunCount"/> from the end of that turn.</summary>
    public void OnReplicated(long runCount) => _committed.Advance(runCount);

    public void Close() => _committed.Close();

    private Action? TakeNext()
    {
        lock (_lock)
            return _waiting.TryDequeue(out var step) ? step : null;
    }
}
