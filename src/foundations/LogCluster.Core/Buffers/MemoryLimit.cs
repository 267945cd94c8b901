using System.Numerics;

namespace LogCluster.Core.Buffers;

/// <summary>
/// The common limit of several memory pools, whose own limits may add up to more (docs/internals/runtime.md#modules). Thread-safe.
/// <para>
/// Each pool has a <i>grant</i>: the part of the limit that no other pool can take. The grant is at least the pool's <i>reserve</i>. It
/// grows with the pool's usage while unclaimed memory remains, and shrinks only when that usage falls. A pool that cannot grow behaves like
/// a smaller pool. Its callers then depend only on its own users, so pools cannot deadlock each other.
/// </para>
/// <para>
/// Grants change in steps, and only for pools that approach their reserve. Other allocations take no lock, and write no common state.
/// </para>
/// </summary>
public sealed class MemoryLimit(long limitBytes)
{
    private readonly Lock _lock = new();
    private volatile MemoryBudget[] _pools = [];
    private long _claimedBytes;

    public long LimitBytes => limitBytes;

    /// <summary>The sum of all grants, plus the memory that pools have charged beyond their grants.</summary>
    public long ClaimedBytes => Volatile.Read(ref _claimedBytes);

    /// <summary>Adds an unused pool. Its reserve is an eighth of its size, but at most a sixteenth of this limit.</summary>
    /// <param name="hasPriority">
    /// Whether the pool may also use the last eighth of this limit, so that a traffic burst in other pools does not stop its growth.
    /// </param>
    public void Add(MemoryBudget pool, bool hasPriority)
    {
        Invariant.Check(pool is { Grant: null, UsedBytes: 0 });
        var reserveBytes = Math.Min(pool.LimitBytes / 8, limitBytes / 16);
        lock (_lock)
        {
            pool.Grant = new(this, pool, reserveBytes, ceilingBytes: hasPriority ? limitBytes : limitBytes / 8 * 7);
            _pools = [.. _pools, pool];
            _claimedBytes += reserveBytes;
        }
    }

    /// <summary>One pool's part of the limit.</summary>
    /// <param name="ceilingBytes">The <see cref="ClaimedBytes"/> up to which this grant may grow.</param>
    internal sealed class PoolGrant(MemoryLimit limit, MemoryBudget pool, long reserveBytes, long ceilingBytes)
    {
        private readonly long _reserveBytes = reserveBytes;
        private readonly int _stepBits = BitOperations.Log2((ulong)reserveBytes / 8);
        private long _grantedBytes = reserveBytes;

        /// <summary>The bytes claimed from the shared limit: the larger of the grant and the pool's usage at the last resize.</summary>
        private long _claimedBytes = reserveBytes;

        /// <summary>The size that the pool can reach now.</summary>
        public long ReachableBytes
        {
            get
            {
                var claimedByOthers = limit.ClaimedBytes - Volatile.Read(ref _claimedBytes);
                return Math.Clamp(ceilingBytes - claimedByOthers, Volatile.Read(ref _grantedBytes), pool.LimitBytes);
            }
        }

        /// <summary>
        /// Resizes the grant after a change in pool usage. When reporting a decrease, the caller must not hold any pool's lock.
        /// </summary>
        public void OnUsageChanged(long fromBytes, long toBytes)
        {
            if (fromBytes >> _stepBits == toBytes >> _stepBits || Math.Max(fromBytes, toBytes) < _reserveBytes / 2)
                return;
            Resize();
            if (toBytes > fromBytes)
                return;
            foreach (var other in limit._pools)
                other.WakeWaiters();
        }

        private void Resize()
        {
            lock (limit._lock)
            {
                // Include one eighth of headroom, which the per-user limit reserves for the pool's next user.
                var usedBytes = pool.UsedBytes;
                var wantedBytes = (((usedBytes >> _stepBits) + 1) << _stepBits) / 7 * 8;
                Volatile.Write(ref _grantedBytes, Math.Clamp(wantedBytes, _reserveBytes, ReachableBytes));
                var change = Math.Max(_grantedBytes, usedBytes) - _claimedBytes;
                Interlocked.Add(ref _claimedBytes, change);
                Interlocked.Add(ref limit._claimedBytes, change);
                Invariant.Check(_claimedBytes >= _reserveBytes && limit._claimedBytes >= _claimedBytes);
            }
        }
    }
}
