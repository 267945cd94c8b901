namespace LogCluster.Testing.Machines;

/// <summary>Timers or connections that close together, as those of a process do when it dies. Thread-safe.</summary>
internal sealed class OwnedHandles : IDisposable
{
    private readonly HashSet<IDisposable> _open = [];
    private bool _isDisposed;

    /// <summary>Takes ownership of a handle and returns it. After disposal, the handle is closed immediately.</summary>
    public T Add<T>(T handle)
        where T : IDisposable
    {
        lock (_open)
        {
            if (!_isDisposed)
            {
                _open.Add(handle);
                return handle;
            }
        }

        handle.Dispose();
        return handle;
    }

    public void Remove(IDisposable handle)
    {
        lock (_open)
            _open.Remove(handle);
    }

    public List<IDisposable> ToList()
    {
        lock (_open)
            return [.. _open];
    }

    public void Dispose()
    {
        lock (_open)
            _isDisposed = true;
        foreach (var handle in ToList())
            handle.Dispose();
    }
}
