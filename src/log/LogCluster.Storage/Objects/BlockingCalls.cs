namespace LogCluster.Storage.Objects;

/// <summary>
/// Runs file system operations that may block indefinitely, as on a lost NFS server. A system call cannot be interrupted, so each runs on
/// a dedicated thread that a cancelled caller abandons. Thread-safe.
/// </summary>
/// <param name="usesThreads">False for a simulated disk, whose operations stay on the caller's scheduler.</param>
internal sealed class BlockingCalls(string root, bool usesThreads)
{
    /// <summary>The number of abandoned threads at which all new calls fail immediately.</summary>
    private const int AbandonedMax = 128;

    /// <summary>The abandoned thread limit per top-level directory, so that one topic cannot exhaust the total limit.</summary>
    private const int AbandonedPerDirectoryMax = 16;

    private readonly List<string> _abandoned = [];

    /// <summary>
    /// Starts a file system call, which the caller disposes. Throws <see cref="IOException"/> if too many earlier calls are still blocked.
    /// </summary>
    public Call Begin(string key, CancellationToken cancellation)
    {
        var directory = key.Split('/', 2)[0];
        lock (_abandoned)
        {
            if (_abandoned.Count >= AbandonedMax || _abandoned.Count(other => other == directory) >= AbandonedPerDirectoryMax)
                throw new IOException($"the directory {root} has not responded to {_abandoned.Count} earlier requests");
        }

        return new(this, directory, cancellation);
    }

    private async Task<T> StartAsync<T>(Func<T> operation)
    {
        if (!usesThreads)
        {
            await Task.Yield();
            return operation();
        }

        try
        {
            const TaskCreationOptions Options = TaskCreationOptions.LongRunning | TaskCreationOptions.RunContinuationsAsynchronously;
            return await Task.Factory.StartNew(operation, CancellationToken.None, Options, TaskScheduler.Default);
        }
        catch (TaskSchedulerException e)
        {
            throw new IOException($"no thread is available to access {root}", e);
        }
    }

    private Task<T> WaitAsync<T>(Task<T> step, CancellationToken cancellation) => usesThreads ? step.WaitAsync(cancellation) : step;

    /// <summary>A sequence of operations, with the files and buffers that must outlive an abandoned operation. Not thread-safe.</summary>
    internal sealed class Call(BlockingCalls calls, string directory, CancellationToken cancellation) : IDisposable
    {
        private readonly Stack<IDisposable> _owned = [];
        private Task _step = Task.CompletedTask;

        public T Own<T>(T resource)
            where T : IDisposable
        {
            _owned.Push(resource);
            return resource;
        }

        public Task<T> RunAsync<T>(Func<T> operation)
        {
            cancellation.ThrowIfCancellationRequested();
            var step = calls.StartAsync(operation);
            _step = step;
            return calls.WaitAsync(step, cancellation);
        }

        public Task<bool> RunAsync(Action operation) =>
            RunAsync(() =>
            {
                operation();
                return true;
            });

        public void ReleaseOwned()
        {
            while (_owned.TryPop(out var resource))
                resource.Dispose();
        }

        public void Dispose()
        {
            if (_step.IsCompleted)
                ReleaseOwned();
            else
                _ = AbandonAsync();
        }

        private async Task AbandonAsync()
        {
            lock (calls._abandoned)
                calls._abandoned.Add(directory);
            await _step.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
            lock (calls._abandoned)
                calls._abandoned.Remove(directory);
            ReleaseOwned();
        }
    }
}
