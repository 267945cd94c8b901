namespace LogCluster.Testing.Machines;

/// <summary>
/// Schedules the callbacks of one run of a node on the thread pool. Node code never leaves this synchronization context, so deferring
/// callbacks pauses the node, and dropping them kills it. Thread-safe.
/// </summary>
/// <param name="onCrash">Gets an exception that would have ended a real process.</param>
internal sealed class NodeScheduler(Action<Exception> onCrash) : SynchronizationContext
{
    private readonly Lock _sync = new();
    private readonly List<(SendOrPostCallback Callback, object? State)> _held = [];

    /// <summary>Completes when a paused node's last running callback returns; null while the node is not paused.</summary>
    private TaskCompletionSource? _pause;
    private int _runningCount;
    private bool _hasEnded;

    public bool IsPaused => Volatile.Read(ref _pause) is not null;

    public override void Post(SendOrPostCallback d, object? state) =>
        ThreadPool.UnsafeQueueUserWorkItem(Execute, (d, state), preferLocal: false);

    /// <summary>Pauses the node, and completes when none of its code is running.</summary>
    public Task PauseAsync()
    {
        lock (_sync)
        {
            _pause ??= new(TaskCreationOptions.RunContinuationsAsynchronously);
            if (_runningCount == 0)
                _pause.TrySetResult();
            return _pause.Task;
        }
    }

    public void Resume()
    {
        lock (_sync)
        {
            if (_hasEnded)
                return;
            _pause?.TrySetResult();
            _pause = null;
            foreach (var (callback, state) in _held)
                Post(callback, state);
            _held.Clear();
        }
    }

    /// <summary>Stops running the node's callbacks permanently.</summary>
    public Task EndAsync()
    {
        lock (_sync)
        {
            _hasEnded = true;
            _held.Clear();
            return PauseAsync();
        }
    }

    private void Execute((SendOrPostCallback Callback, object? State) work)
    {
        lock (_sync)
        {
            if (_hasEnded)
                return;
            if (_pause is not null)
            {
                _held.Add(work);
                return;
            }

            _runningCount++;
        }

        HostCulture.Leave();
        SetSynchronizationContext(this);
        try
        {
            work.Callback(work.State);
        }
        catch (Exception e)
        {
            onCrash(e);
        }
        finally
        {
            SetSynchronizationContext(null);
            lock (_sync)
            {
                _runningCount--;
                if (_runningCount == 0)
                    _pause?.TrySetResult();
            }
        }
    }
}
