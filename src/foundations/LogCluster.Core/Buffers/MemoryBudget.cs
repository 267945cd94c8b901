using System.Collections.Concurrent;
using LogCluster.Core.Security;

namespace LogCluster.Core.Buffers;

/// <summary>
/// Limits the memory that many owners share, such as all buffered requests or one user's part of them. Memory is granted in call order. An
/// amount above the whole budget is granted when no other owner holds memory, so one large request always succeeds. If every owner is
/// waiting for more memory, the largest owner receives it, which prevents deadlock. Thread-safe.
/// <para>
/// Work for a client goes through <see cref="ShareOf"/>. A user may hold seven times as much as it leaves free. So a lone user gets seven
/// eighths, and the next one always finds room. A caller that waits for its user's share holds up no other user.
/// </para>
/// <para>
/// While the oldest caller waits for the whole budget, other users may pass it, as long as all that they hold leaves room for it. So it
/// waits only for memory that was in use before, and cannot starve (backfilling).
/// </para>
/// <para>
/// Every request passes here, so the lock is only for the queues of waiters. A waiter enters its queue and then looks at the used bytes; a
/// release changes the used bytes and then looks for waiters. Both steps are interlocked, so at least one of them sees the other.
/// </para>
/// </summary>
public sealed class MemoryBudget
{
    private const int TimesFree = 7;

    /// <summary>The number of new user shares after which the budget removes the idle shares.</summary>
    private const int NewSharesMax = 4_096;

    private readonly MemoryBudget _whole;
    private readonly Ledger _ledger;
    private readonly LinkedList<Waiter> _waiting = new();

    /// <summary>
    /// The total bytes requested by the callers in <see cref="_waiting"/>. The next field totals the bytes they already hold.
    /// </summary>
    private long _queuedBytes;
    private long _heldByWaiters;

    private long _usedBytes;

    public MemoryBudget(string name, long limitBytes) => (Name, LimitBytes, _whole, _ledger) = (name, limitBytes, this, new());

    private MemoryBudget(MemoryBudget whole) => (Name, LimitBytes, _whole, _ledger) = (whole.Name, whole.LimitBytes, whole, whole._ledger);

    public string Name { get; }

    /// <summary>The maximum size of the whole budget, also for a share.</summary>
    public long LimitBytes { get; }

    /// <summary>The limit that applies now. It is below the maximum while other pools fill the <see cref="MemoryLimit"/>.</summary>
    public long CurrentLimitBytes => _whole.Grant?.ReachableBytes ?? LimitBytes;

    /// <summary>Memory for small amounts while this budget is exhausted, so that they do not queue behind large ones.</summary>
    public MemoryBudget? Spare { get; init; }

    /// <summary>
    /// The bytes by which a user's sole memory owner may exceed the limit without waiting, in one or several acquisitions. Set it if a
    /// single acquisition can exceed an eighth of the budget.
    /// </summary>
    public long OverdraftBytes { get; init; }

    public long UsedBytes => Volatile.Read(ref _usedBytes);

    /// <summary>The bytes that are still available. For a share, this is what its user may still acquire.</summary>
    public long FreeBytes => Math.Max(0, IsShare ? RoomOf(UsedBytes, CurrentLimitBytes - _whole.UsedBytes) : CurrentLimitBytes - UsedBytes);

    /// <summary>
    /// The total bytes that callers are waiting for, counting at least 1 per caller. A share counts only its own callers. The whole budget
    /// excludes callers that are blocked by their user's share.
    /// </summary>
    public long AwaitedBytes => IsShare ? Volatile.Read(ref _queuedBytes) : Volatile.Read(ref _ledger.AwaitedBytes);

    /// <summary>Whether a new caller may have to queue behind others.</summary>
    public bool IsExhausted => Volatile.Read(ref _queuedBytes) > 0 || Volatile.Read(ref _ledger.AwaitedBytes) > 0;

    /// <summary>The number of times that any caller waited, was rejected, or charged bytes with less than an eighth available.</summary>
    public long ShortageCount => Volatile.Read(ref _ledger.ShortageCount);

    /// <summary>This budget's part of a shared memory limit; null for a user share or an independent budget.</summary>
    internal MemoryLimit.PoolGrant? Grant { get; set; }

    private bool IsShare => _whole != this;

    /// <summary>Returns how many more bytes a user may acquire; negative if the user exceeds its share.</summary>
    /// <param name="freeBytes">The unused bytes of the whole budget.</param>
    public static long RoomOf(long userBytes, long freeBytes) => freeBytes - 1 - ((freeBytes + userBytes - 1) / (TimesFree + 1));

    /// <summary>
    /// Returns a user's share, whose bytes also count against the whole budget. Release bytes to the share that granted them.
    /// </summary>
    /// <param name="user">Null for the node's own work, which only the whole budget limits.</param>
    public MemoryBudget ShareOf(Principal? user)
    {
        if (user is null)
            return _whole;
        if (_ledger.Shares.TryGetValue(user, out var share))
            return share;
        lock (_ledger.Lock)
        {
            ForgetIdleShares();
            return _ledger.Shares.GetOrAdd(user, new MemoryBudget(_whole) { Spare = _whole.Spare?.ShareOf(user) });
        }
    }

    /// <summary>
    /// Acquires bytes from the budget, waiting until they are available. The caller returns them with <see cref="Release"/>. A cancelled
    /// call acquires nothing.
    /// </summary>
    /// <param name="heldBytes">The bytes that the caller already holds, as it cannot wait for itself.</param>
    public ValueTask AcquireAsync(long bytes, long heldBytes = 0, CancellationToken cancellation = default)
    {
        if (!IsExhausted && FitsShare(bytes, heldBytes) && TryUse(bytes, heldBytes))
            return default;
        Interlocked.Increment(ref _ledger.ShortageCount);
        Waiter waiter;
        lock (_ledger.Lock)
        {
            waiter = new(this, _ledger.NextTicket++, bytes, heldBytes);
            if (_waiting.Count == 0)
                _ledger.Queues.Add(this);
            _waiting.AddLast(waiter);
            Count(waiter, 1);
            GrantWaiting();
        }

        return WaitAsync(waiter, cancellation);
    }

    /// <summary>
    /// Acquires the bytes without waiting. Returns false if they exceed the limit, or a waiting caller has a prior claim.
    /// </summary>
    public bool TryAcquire(long bytes)
    {
        if (FitsShare(bytes, heldBytes: null) && (IsExhausted ? TryPassAtOnce(bytes) : TryUse(bytes, heldBytes: null)))
            return true;
        Interlocked.Increment(ref _ledger.ShortageCount);
        return false;
    }

    /// <summary>
    /// Acquires bytes without waiting, from this budget or its <see cref="Spare"/>. Returns the granting budget, or null if both are
    /// exhausted.
    /// </summary>
    public MemoryBudget? TryAcquireOrSpare(long bytes) => TryAcquire(bytes) ? this : Spare?.TryAcquireOrSpare(bytes);

    /// <summary>
    /// Charges memory that is already in use, even above the limit. The owner must adjust its usage to <see cref="FreeBytes"/>.
    /// </summary>
    public void Charge(long bytes)
    {
        // Such owners take less and less as the budget fills, so they may never reach its limit.
        Add(bytes);
        if (FreeBytes < CurrentLimitBytes / 8)
            Interlocked.Increment(ref _ledger.ShortageCount);
    }

    public void Release(long bytes)
    {
        var usedBytes = Add(-bytes);
        Invariant.Check(usedBytes >= 0 && UsedBytes >= 0);
        WakeWaiters();
    }

    /// <summary>Grants memory to the waiting callers whose requests now fit.</summary>
    internal void WakeWaiters()
    {
        if (Volatile.Read(ref _ledger.WaiterCount) == 0)
            return;
        lock (_ledger.Lock)
            GrantWaiting();
    }

    /// <summary>Adds to the used bytes, and returns the new usage of the whole budget.</summary>
    private long Add(long bytes)
    {
        if (IsShare)
            Interlocked.Add(ref _usedBytes, bytes);
        var usedBytes = Interlocked.Add(ref _whole._usedBytes, bytes);
        _whole.Grant?.OnUsageChanged(usedBytes - bytes, usedBytes);
        return usedBytes;
    }

    private void ForgetIdleShares()
    {
        if (++_ledger.NewShareCount < NewSharesMax)
            return;
        _ledger.NewShareCount = 0;
        foreach (var (user, share) in _ledger.Shares)
        {
            if (share is { UsedBytes: 0, AwaitedBytes: 0 })
                _ledger.Shares.TryRemove(user, out _);
        }
    }

    private async ValueTask WaitAsync(Waiter waiter, CancellationToken cancellation)
    {
        using var registration = cancellation.Register(() => Cancel(waiter));
        await waiter.Granted.Task;
    }

    private void Cancel(Waiter waiter)
    {
        lock (_ledger.Lock)
        {
            if (waiter.Granted.Task.IsCompleted)
                return;
            Remove(waiter);
            waiter.Granted.SetCanceled(CancellationToken.None);
            GrantWaiting();
        }
    }

    private void GrantWaiting()
    {
        while (FindOldestAllowed(out var awaitedBytes) is var next)
        {
            if (next is null || !next.Budget.TryUse(next.Bytes, next.HeldBytes))
            {
                if (next is null || _whole.UsedBytes != _ledger.Queues.Sum(queue => queue._heldByWaiters))
                {
                    _ledger.Block(next);
                    if (next is not null && GrantPassing())
                        continue;
                    Volatile.Write(ref _ledger.AwaitedBytes, awaitedBytes);
                    return;
                }

                next = _ledger.Queues.SelectMany(queue => queue._waiting).MaxBy(waiter => waiter.HeldBytes)!;
                next.Budget.Add(next.Bytes);
            }

            next.Budget.Remove(next);
            next.Granted.SetResult();
        }
    }

    /// <summary>Grants memory to one waiter that may overtake the blocked waiter. Returns false if no waiter qualifies.</summary>
    private bool GrantPassing()
    {
        foreach (var queue in _ledger.Queues)
        {
            var first = queue._waiting.First!.Value;
            if (!queue.TryPass(first.Bytes, first.HeldBytes))
                continue;
            queue.Remove(first);
            first.Granted.SetResult();
            return true;
        }

        return false;
    }

    private bool TryPassAtOnce(long bytes)
    {
        lock (_ledger.Lock)
            return _waiting.Count == 0 && TryPass(bytes, heldBytes: null);
    }

    private bool TryPass(long bytes, long? heldBytes)
    {
        if (!IsShare || _ledger.Blocked is not { } blocked || blocked.Budget == this || !FitsShare(bytes, heldBytes))
            return false;
        var passedBytes = _ledger.Passers.Where(share => share != this).Sum(share => share.UsedBytes) + UsedBytes + bytes;
        if (passedBytes + blocked.HeldBytes + blocked.Bytes > CurrentLimitBytes || !TryUse(bytes, heldBytes))
            return false;
        _ledger.Passers.Add(this);
        return true;
    }

    /// <summary>Finds the oldest waiter that is not blocked by its user's share.</summary>
    /// <param name="awaitedBytes">The bytes that the queues of all such waiters ask for.</param>
    private Waiter? FindOldestAllowed(out long awaitedBytes)
    {
        Waiter? oldest = null;
        awaitedBytes = 0;
        foreach (var queue in _ledger.Queues)
        {
            var first = queue._waiting.First!.Value;
            if (!queue.FitsShare(first.Bytes, first.HeldBytes))
            {
                if (queue.UsedBytes != queue._heldByWaiters)
                    continue;
                first = queue._waiting.MaxBy(waiter => waiter.HeldBytes)!;
            }

            awaitedBytes += queue._queuedBytes;
            if (oldest is null || first.Ticket < oldest.Ticket)
                oldest = first;
        }

        return oldest;
    }

    private void Remove(Waiter waiter)
    {
        _waiting.Remove(waiter);
        if (_waiting.Count == 0)
            _ledger.Queues.Remove(this);
        Count(waiter, -1);
    }

    private void Count(Waiter waiter, int sign)
    {
        _heldByWaiters += sign * waiter.HeldBytes;
        Interlocked.Add(ref _queuedBytes, sign * Math.Max(waiter.Bytes, 1));
        Interlocked.Add(ref _ledger.WaiterCount, sign);
    }

    /// <summary>Returns whether the bytes fit into the user's share.</summary>
    /// <param name="heldBytes">A user's only owner of memory may exceed the share; null for a caller that must not.</param>
    private bool FitsShare(long bytes, long? heldBytes) =>
        !IsShare || UsedBytes == heldBytes || bytes <= RoomOf(UsedBytes, CurrentLimitBytes - _whole.UsedBytes);

    /// <summary>Counts the bytes as used if the limit allows it, and returns whether it did.</summary>
    /// <param name="heldBytes">The only owner of memory may exceed the limit; null for a caller that must not.</param>
    private bool TryUse(long bytes, long? heldBytes)
    {
        var overdraftBytes = IsShare && UsedBytes == heldBytes && heldBytes < _whole.OverdraftBytes ? _whole.OverdraftBytes : 0;
        long usedBytes;
        while (true)
        {
            usedBytes = _whole.UsedBytes;
            if (usedBytes != heldBytes && usedBytes + bytes > CurrentLimitBytes + overdraftBytes)
                return false;
            if (Interlocked.CompareExchange(ref _whole._usedBytes, usedBytes + bytes, usedBytes) == usedBytes)
                break;
        }

        if (IsShare)
            Interlocked.Add(ref _usedBytes, bytes);
        _whole.Grant?.OnUsageChanged(usedBytes, usedBytes + bytes);
        return true;
    }

    /// <summary>The state that a budget and all its shares have in common.</summary>
    private sealed class Ledger
    {
#pragma warning disable MA0069, CA1051 // Interlocked needs fields.
        public long AwaitedBytes;
        public long ShortageCount;
        public int WaiterCount;
#pragma warning restore MA0069, CA1051

        public Lock Lock { get; } = new();

        public ConcurrentDictionary<Principal, MemoryBudget> Shares { get; } = new();

        /// <summary>The budgets that have waiters: the whole budget, user shares, or both.</summary>
        public List<MemoryBudget> Queues { get; } = [];

        public long NextTicket { get; set; }

        /// <summary>The number of shares created since idle shares were last removed.</summary>
        public int NewShareCount { get; set; }

        /// <summary>The oldest waiter that fits its user's share but not the whole budget; null if there is none.</summary>
        public Waiter? Blocked { get; private set; }

        /// <summary>The shares that have overtaken the <c>Blocked</c> waiter.</summary>
        public HashSet<MemoryBudget> Passers { get; } = [];

        public void Block(Waiter? waiter)
        {
            if (waiter != Blocked)
                Passers.Clear();
            Blocked = waiter;
        }
    }

    private sealed class Waiter(MemoryBudget budget, long ticket, long bytes, long heldBytes)
    {
        public MemoryBudget Budget => budget;

        public long Ticket => ticket;

        public long Bytes => bytes;

        public long HeldBytes => heldBytes;

        public TaskCompletionSource Granted { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}

/// <summary>Charges one owner's measured memory usage to a budget, without ever waiting. Not thread-safe.</summary>
public sealed class MemoryCharge(MemoryBudget budget)
{
    public MemoryBudget Budget { get; private set; } = budget;

    public long Bytes { get; private set; }

    /// <summary>Transfers the current and future charges to this user's share.</summary>
    public void MoveTo(Principal user)
    {
        var share = Budget.ShareOf(user);
        if (share == Budget)
            return;
        share.Charge(Bytes);
        Budget.Release(Bytes);
        Budget = share;
    }

    /// <summary>Sets the number of charged bytes. The owner must set 0 when it is finished.</summary>
    public void Set(long bytes)
    {
        if (bytes > Bytes)
            Budget.Charge(bytes - Bytes);
        else if (bytes < Bytes)
            Budget.Release(Bytes - bytes);
        Bytes = bytes;
    }
}
