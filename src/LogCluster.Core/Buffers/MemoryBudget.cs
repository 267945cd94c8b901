namespace LogCluster.Core.Buffers;

/// <summary>
/// A named limit for memory that many owners share, such as all requests in memory. Granted in the order of the calls. An amount above the
/// whole budget is granted when no other owner holds memory, so that one large request always passes. When every owner waits for more, none
/// could ever release its memory: then the owner that holds most gets what it needs. Thread-safe.
/// </summary>
public sealed class MemoryBudget(string name, long limitBytes)
{
    private readonly Lock _lock = new();
    private readonly LinkedList<Waiter> _waiting = new();
    private long _usedBytes;
    private long _awaitedBytes;

    public string Name { get; } = name;

    public long LimitBytes { get; } = limitBytes;

    /// <summary>Memory for small amounts while this budget is exhausted, so that they do not queue behind large ones.</summary>
    public MemoryBudget? Spare { get; init; }

    public long UsedBytes
    {
        get
        {
            lock (_lock)
                return _usedBytes;
        }
    }

    /// <summary>The bytes that callers wait for; 0 unless the budget is exhausted.</summary>
    public long AwaitedBytes
    {
        get
        {
            lock (_lock)
                return _waiting.Count == 0 ? 0 : Math.Max(_awaitedBytes, 1);
        }
    }

    /// <summary>
    /// Completes when the bytes are granted. The caller returns them with <see cref="Release"/>. A cancelled call acquires nothing.
    /// </summary>
    /// <param name="heldBytes">The bytes that the caller already holds, as it cannot wait for itself.</param>
    public ValueTask AcquireAsync(long bytes, long heldBytes = 0, CancellationToken cancellation = default)
    {
        lock (_lock)
        {
            if (_waiting.Count == 0 && Fits(bytes, heldBytes))
            {
                _usedBytes += bytes;
                return default;
            }

            var waiter = new Waiter(bytes, heldBytes);
            _waiting.AddLast(waiter);
            _awaitedBytes += bytes;
            GrantWaiting();
            return WaitAsync(waiter, cancellation);
        }
    }

    /// <summary>Acquires the bytes only if they are within the limit now, and no other caller waits.</summary>
    public bool TryAcquire(long bytes)
    {
        lock (_lock)
        {
            if (_waiting.Count > 0 || _usedBytes + bytes > LimitBytes)
                return false;
            _usedBytes += bytes;
            return true;
        }
    }

    /// <summary>Returns the budget that granted the bytes at once, this one or its <see cref="Spare"/>; null if neither could.</summary>
    public MemoryBudget? TryAcquireOrSpare(long bytes) => TryAcquire(bytes) ? this : Spare?.TryAcquireOrSpare(bytes);

    private async ValueTask WaitAsync(Waiter waiter, CancellationToken cancellation)
    {
        using var registration = cancellation.Register(() => Cancel(waiter));
        await waiter.Granted.Task;
    }

    private void Cancel(Waiter waiter)
    {
        lock (_lock)
        {
            if (!_waiting.Remove(waiter))
                return;
            _awaitedBytes -= waiter.Bytes;
            waiter.Granted.SetCanceled(CancellationToken.None);
            GrantWaiting();
        }
    }

    public void Release(long bytes)
    {
        lock (_lock)
        {
            _usedBytes -= bytes;
            Invariant.Check(_usedBytes >= 0);
            GrantWaiting();
        }
    }

    private void GrantWaiting()
    {
        while (_waiting.First?.Value is { } next && Fits(next.Bytes, next.HeldBytes))
            Grant(next);

        if (_waiting.Count > 0 && _usedBytes == _waiting.Sum(waiter => waiter.HeldBytes))
            Grant(_waiting.MaxBy(waiter => waiter.HeldBytes)!);
    }

    private void Grant(Waiter waiter)
    {
        _waiting.Remove(waiter);
        _awaitedBytes -= waiter.Bytes;
        _usedBytes += waiter.Bytes;
        waiter.Granted.SetResult();
    }

    private bool Fits(long bytes, long heldBytes) => _usedBytes == heldBytes || _usedBytes + bytes <= LimitBytes;

    private sealed class Waiter(long bytes, long heldBytes)
    {
        public long Bytes { get; } = bytes;

        public long HeldBytes { get; } = heldBytes;

        public TaskCompletionSource Granted { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
