using System.Collections.Immutable;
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

    private const int LeasesMax = 8;

    private readonly AsyncSignal _resumed = new(time);
    private ImmutableList<Lease> _leases = [];

    /// <summary>Pauses commits. A backup and each standby may hold a lease at the same time.</summary>
    public void Pause(Uuid leaseId, int durationMs)
    {
        var added = new Lease(leaseId, time.MonotonicMs() + Math.Min(durationMs, LeaseMsMax));
        ImmutableInterlocked.Update(ref _leases, leases => [.. leases.TakeLast(LeasesMax - 1), added]);
    }

    /// <summary>Releases a lease. Returns true only if no commit was admitted since the lease began.</summary>
    public bool Resume(Uuid leaseId)
    {
        var wasHeld = ImmutableInterlocked.Update(ref _leases, leases => leases.RemoveAll(lease => lease.Id == leaseId));
        _resumed.Set();
        return wasHeld;
    }

    /// <summary>Admits a commit unless commits are paused. Call it in the state machine command that decides the commit.</summary>
    internal bool TryPass() =>
        Volatile.Read(ref _leases) is var leases
        && (leases.IsEmpty || (LeftMsOf(leases) <= 0 && Interlocked.CompareExchange(ref _leases, [], leases) == leases));

    /// <summary>Waits until a lease is released, or all have expired.</summary>
    internal async ValueTask WaitAsync()
    {
        var seen = _resumed.Version;
        if (LeftMsOf(Volatile.Read(ref _leases)) is > 0 and var leftMs)
            await _resumed.WaitAsync(seen, TimeSpan.FromMilliseconds(leftMs + 1));
    }

    private long LeftMsOf(ImmutableList<Lease> leases) => leases.IsEmpty ? 0 : leases.Max(lease => lease.EndMs) - time.MonotonicMs();

    private sealed record Lease(Uuid Id, long EndMs);
}
