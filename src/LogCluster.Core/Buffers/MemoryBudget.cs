namespace LogCluster.Core.Buffers;

/// <summary>
/// A named limit for memory that many owners share, such as all requests in memory. Granted in the order of the calls. An amount above the
/// whole budget is granted when no other owner holds memory, so that one large request always passes. When every owner waits for more, none
/// could ever release its memory: then the owner that holds most gets what it needs. Thread-safe.
/// <para>
/// Every request passes here, so the lock is only for the queue of waiters. A waiter enters the queue and then looks at the used bytes; a
/// release changes the used bytes and then looks at the queue. Both steps are interlocked, so at least one of them sees the other.
/// </para>
/// </summary>
public sealed class MemoryBudget(string name, long limitBytes)
{
    private readonly Lock _lock = new();
    private readonly LinkedList<Waiter> _waiting = new();
    private long _usedBytes;
    private long _awaitedBytes;
    private long _shortageCount;

    public string Name { get; } = name;

    public long LimitBytes { get; } = limitBytes;

    /// <summary>Memory for small amounts while this budget is exhausted, so that they do not queue behind large ones.</summary>
    public MemoryBudget? Spare { get; init; }

    public long UsedBytes => Volatile.Read(ref _usedBytes);

    public long FreeBytes => Math.Max(0, LimitBytes - UsedBytes);

    /// <summary>The bytes that callers wait for, at least 1 for each of them. So it is 0 unless the budget is exhausted.</summary>
    public long AwaitedBytes => Volatile.Read(ref _awaitedBytes);

    /// <summary>How often a caller had to wait, was refused, or has charged bytes of the last eighth.</summary>
    public long ShortageCount => Volatile.Read(ref _shortageCount);

    /// <summary>
    /// Completes when the bytes are granted. The caller returns them with <see cref="Release"/>. A cancelled call acquires nothing.
    /// </summary>
    /// <param name="heldBytes">The bytes that the caller already holds, as it cannot wait for itself.</param>
    public ValueTask AcquireAsync(long bytes, long heldBytes = 0, CancellationToken cancellation = default)
    {
        if (AwaitedBytes == 0 && TryUse(bytes, heldBytes))
            return default;
        Interlocked.Increment(ref _shortageCount);
        var waiter = new Waiter(bytes, heldBytes);
        lock (_lock)
        {
            _waiting.AddLast(waiter);
            Interlocked.Add(ref _awaitedBytes, waiter.AwaitedBytes);
            GrantWaiting();
        }

        return WaitAsync(waiter, cancellation);
    }

    /// <summary>Acquires the bytes only if they are within the limit now, and no other caller waits.</summary>
    public bool TryAcquire(long bytes)
    {
        if (AwaitedBytes == 0 && TryUse(bytes, heldBytes: null))
            return true;
        Interlocked.Increment(ref _shortageCount);
        return false;
    }

    /// <summary>Returns the budget that granted the bytes at once, this one or its <see cref="Spare"/>; null if neither could.</summary>
    public MemoryBudget? TryAcquireOrSpare(long bytes) => TryAcquire(bytes) ? this : Spare?.TryAcquireOrSpare(bytes);

    /// <summary>Counts bytes that are in use already, even beyond the limit. Their owner adapts to <see cref="FreeBytes"/>.</summary>
    public void Charge(long bytes)
    {
        // Such owners take less and less as the budget fills, so they may never reach its limit.
        if (Interlocked.Add(ref _usedBytes, bytes) > LimitBytes - (LimitBytes / 8))
            Interlocked.Increment(ref _shortageCount);
    }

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
            Interlocked.Add(ref _awaitedBytes, -waiter.AwaitedBytes);
            waiter.Granted.SetCanceled(CancellationToken.None);
            GrantWaiting();
        }
    }

    public void Release(long bytes)
    {
        var usedBytes = Interlocked.Add(ref _usedBytes, -bytes);
        Invariant.Check(usedBytes >= 0);
        if (AwaitedBytes == 0)
            return;
        lock (_lock)
            GrantWaiting();
    }

    private void GrantWaiting()
    {
        while (_waiting.First?.Value is { } next)
        {
            if (!TryUse(next.Bytes, next.HeldBytes))
                break;
            Wake(next);
        }

        if (_waiting.Count == 0 || UsedBytes != _waiting.Sum(waiter => waiter.HeldBytes))
            return;
        var largest = _waiting.MaxBy(waiter => waiter.HeldBytes)!;
        Interlocked.Add(ref _usedBytes, largest.Bytes);
        Wake(largest);
    }

    private void Wake(Waiter waiter)
    {
        _waiting.Remove(waiter);
        Interlocked.Add(ref _awaitedBytes, -waiter.AwaitedBytes);
        waiter.Granted.SetResult();
    }

    /// <param name="heldBytes">The only owner of memory may exceed the limit; null for a caller that must not.</param>
    private bool TryUse(long bytes, long? heldBytes)
    {
        while (true)
        {
            var usedBytes = UsedBytes;
            if (usedBytes != heldBytes && usedBytes + bytes > LimitBytes)
                return false;
            if (Interlocked.CompareExchange(ref _usedBytes, usedBytes + bytes, usedBytes) == usedBytes)
                return true;
        }
    }

    private sealed class Waiter(long bytes, long heldBytes)
    {
        public long Bytes { get; } = bytes;

        public long AwaitedBytes => Math.Max(Bytes, 1);

        public long HeldBytes { get; } = heldBytes;

        public TaskCompletionSource Granted { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}

/// <summary>The part of a budget that one owner uses, which measures its memory instead of waiting for it. Not thread-safe.</summary>
public sealed class MemoryCharge(MemoryBudget budget)
{
    public long Bytes { get; private set; }

    /// <summary>Replaces the charged bytes. The owner sets 0 when it ends.</summary>
    public void Set(long bytes)
    {
        if (bytes > Bytes)
            budget.Charge(bytes - Bytes);
        else if (bytes < Bytes)
            budget.Release(Bytes - bytes);
        Bytes = bytes;
    }
}
