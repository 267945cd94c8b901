using LogCluster.Core;
using LogCluster.Core.Waiting;

namespace LogCluster.Coordinators.Transactions;

/// <summary>
/// Delays the transaction commits of one broker while a backup captures its end offsets. The pause is a lease: it expires by itself, so a
/// failed backup cannot block commits. Thread-safe.
/// </summary>
public sealed class CommitGate(TimeProvider time)
{
    /// <summary>The longest lease, which is far below the request timeout of any client.</summary>
    public const int LeaseMsMax = 4_000;

    private readonly AsyncSignal _resumed = new(time);
    private Lease? _lease;

    /// <summary>Pauses commits, and invalidates any earlier lease.</summary>
    public void Pause(Uuid leaseId, int durationMs) =>
        Interlocked.Exchange(ref _lease, new(leaseId, time.MonotonicMs() + Math.Min(durationMs, LeaseMsMax)));

    /// <summary>Releases a lease, and resumes commits. Returns true only if no commit was admitted since the lease began.</summary>
    public bool Resume(Uuid leaseId)
    {
        if (Volatile.Read(ref _lease) is not { } lease || lease.Id != leaseId || !TryEnd(lease))
            return false;
        _resumed.Set();
        return true;
    }

    /// <summary>Admits a commit unless commits are paused. Call it in the state machine command that decides the commit.</summary>
    internal bool TryPass() => Volatile.Read(ref _lease) is not { } lease || (time.MonotonicMs() >= lease.EndMs && TryEnd(lease));

    /// <summary>Waits until the current lease ends.</summary>
    internal async ValueTask WaitAsync()
    {
        var seen = _resumed.Version;
        if (Volatile.Read(ref _lease)?.EndMs - time.MonotonicMs() is > 0 and var leftMs)
            await _resumed.WaitAsync(seen, TimeSpan.FromMilliseconds(leftMs + 1));
    }

    private bool TryEnd(Lease lease) => ReferenceEquals(Interlocked.CompareExchange(ref _lease, null, lease), lease);

    private sealed record Lease(Uuid Id, long EndMs);
}
