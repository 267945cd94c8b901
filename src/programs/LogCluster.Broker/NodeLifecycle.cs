namespace LogCluster.Broker;

/// <summary>Tracks whether a node has started, is stopping or has failed. Each of these happens at most once. Thread-safe.</summary>
internal sealed class NodeLifecycle
{
    private readonly TaskCompletionSource _failed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _stuck = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile bool _isStarted;
    private volatile bool _isStopping;

    /// <summary>Whether startup has completed. It stays true during shutdown.</summary>
    public bool IsStarted => _isStarted;

    public bool IsStopping => _isStopping;

    /// <inheritdoc cref="BrokerNode.Failed"/>
    public Task Failed => _failed.Task;

    /// <inheritdoc cref="BrokerNode.StopStuck"/>
    public Task StopStuck => _stuck.Task;

    /// <summary>The node's fatal error; null if it has none.</summary>
    public Exception? Failure => _failed.Task.Exception?.InnerException;

    public void OnStarted() => _isStarted = true;

    public void OnStopping() => _isStopping = true;

    public void OnFailed(Exception reason) => _failed.TrySetException(reason);

    /// <summary>Reports stalled disks, which fail <see cref="StopStuck"/> if the node is stopping.</summary>
    public void OnStalled(IEnumerable<string> reasons)
    {
        if (_isStopping)
            _stuck.TrySetException(new IOException(string.Join(' ', reasons)));
    }

    /// <summary>
    /// Waits for startup, but throws as soon as the node fails. Otherwise a broker whose metadata replica has failed would wait for the
    /// registration timeout.
    /// </summary>
    public async Task AwaitStartAsync(Task start, string dataDirectory)
    {
        // Not Task.WhenAny: its continuation would run on another thread, which the simulator does not control.
        var ended = new TaskCompletionSource();
        _ = AwaitEndAsync(start, ended);
        _ = AwaitEndAsync(_failed.Task, ended);
        await ended.Task;
        if (start.IsCompleted)
        {
            await start;
            return;
        }

        var reason = Failure!;
        throw reason is IOException or InvalidDataException
            ? reason
            : new InvalidDataException($"This node cannot use its metadata log in {dataDirectory}: {reason.Message}", reason);
    }

    private static async Task AwaitEndAsync(Task part, TaskCompletionSource ended)
    {
        try
        {
            await part;
        }
        catch (Exception)
        {
            // The caller looks at the task itself.
        }

        ended.TrySetResult();
    }
}
