using LogCluster.Broker.Tests.Support;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;

namespace LogCluster.Broker.Tests.Failures;

/// <summary>Memory pools share one limit, but no pool can block another.</summary>
public sealed class MemoryLimitTests
{
    private const int Megabyte = 1 << 20;
    private const int PieceBytes = 16 << 10;

    private readonly MemoryLimit _limit = new(80 * Megabyte);

    [Fact]
    public void Each_pool_of_a_node_can_fill_up_alone_but_together_they_stay_within_the_limit()
    {
        using var broker = new TestBroker();
        var budgets = broker.Node.Budgets!;
        var idleBytes = budgets.Limit.ClaimedBytes;
        foreach (var pool in budgets.All)
        {
            var bytes = Fill(pool);
            Assert.InRange(pool.UsedBytes, pool.LimitBytes - PieceBytes, pool.LimitBytes);
            pool.Release(bytes);
        }

        var filled = budgets.All.Select(pool => (Pool: pool, Bytes: Fill(pool))).ToList();
        Assert.InRange(filled.Sum(one => one.Bytes), budgets.HeapBytes / 2, budgets.Limit.LimitBytes);
        Assert.All(budgets.All, pool => Assert.True(pool.UsedBytes > (pool.LimitBytes / 8) - PieceBytes, pool.Name));
        filled.ForEach(one => one.Pool.Release(one.Bytes));
        Assert.Equal(idleBytes, budgets.Limit.ClaimedBytes);
    }

    [Fact]
    public async Task A_pool_progresses_while_another_exceeds_the_whole_limit()
    {
        var (stuck, pool) = (AddPool(), AddPool());
        stuck.Charge(2 * _limit.LimitBytes);
        await pool.AcquireAsync(20 * Megabyte);
        var next = pool.AcquireAsync(20 * Megabyte);
        Assert.True(pool.IsExhausted);
        pool.Release(20 * Megabyte);
        Assert.False(pool.IsExhausted);
        await next;
    }

    [Fact]
    public async Task A_release_wakes_the_waiters_of_other_pools()
    {
        var (first, second) = (AddPool(), AddPool());
        var bytes = Fill(first);
        Fill(second);
        var waiting = second.AcquireAsync(Megabyte);
        Assert.True(second.IsExhausted);
        first.Release(bytes);
        Assert.False(second.IsExhausted);
        await waiting;
    }

    [Fact]
    public void One_user_in_all_pools_leaves_room_for_other_users_and_for_priority_pools()
    {
        MemoryBudget[] pools = [AddPool(), AddPool(), AddPool()];
        var state = AddPool(hasPriority: true);
        foreach (var pool in pools)
            Fill(pool.ShareOf(Principal.User("greedy")));
        Assert.All(pools, pool => Assert.True(pool.ShareOf(Principal.User("next")).FreeBytes > pool.UsedBytes / 10));
        Assert.Equal(15 * Megabyte, Fill(state));
    }

    [Fact]
    public void Concurrent_users_return_all_that_they_borrow()
    {
        MemoryBudget[] pools = [AddPool(), AddPool()];
        var idleBytes = _limit.ClaimedBytes;
        Parallel.For(0, 200, round => pools[round % 2].Release(Fill(pools[round % 2])));
        Assert.Equal(idleBytes, _limit.ClaimedBytes);
    }

    [Fact]
    public void Borrowing_allocates_nothing()
    {
        var pool = AddPool();
        pool.Release(Fill(pool));
        var before = GC.GetAllocatedBytesForCurrentThread();
        pool.Release(Fill(pool));
        Assert.Equal(before, GC.GetAllocatedBytesForCurrentThread());
    }

    private static long Fill(MemoryBudget pool)
    {
        var bytes = 0L;
        while (pool.TryAcquire(PieceBytes))
            bytes += PieceBytes;
        return bytes;
    }

    private MemoryBudget AddPool(bool hasPriority = false)
    {
        var pool = new MemoryBudget("test", 64 * Megabyte);
        _limit.Add(pool, hasPriority);
        return pool;
    }
}
