using LogCluster.Core.Buffers;

namespace LogCluster.Core.Tests;

/// <summary>A budget takes its lock only for waiters, so these tests race acquires, releases and cancellations on real threads.</summary>
public sealed class MemoryBudgetThreadTests
{
    [Fact]
    public void Shortages_count_only_while_the_budget_is_used_up()
    {
        var budget = new MemoryBudget("test", limitBytes: 100);
        budget.Charge(50);
        Assert.True(budget.TryAcquire(30));
        Assert.Equal(0, budget.ShortageCount);
        Assert.False(budget.TryAcquire(30));
        budget.Charge(10);
        Assert.Equal(2, budget.ShortageCount);
    }

    [Theory]
    [InlineData(2, 100)]
    [InlineData(8, 60)]
    public async Task No_waiter_is_forgotten_and_the_limit_holds(int threads, int bytesMax)
    {
        var budget = new MemoryBudget("test", limitBytes: 100);
        await Task.WhenAll(Enumerable.Range(0, threads).Select(seed => Task.Run(() => UseAsync(new(seed)))))
            .WaitAsync(TimeSpan.FromMinutes(2));
        Assert.Equal((0, 0), (budget.UsedBytes, budget.AwaitedBytes));

        async Task UseAsync(Random random)
        {
            for (var i = 0; i < 30_000; i++)
            {
                var bytes = random.Next(bytesMax + 1);
                using var impatience = new CancellationTokenSource();
                var acquiring = budget.TryAcquire(bytes) ? default : budget.AcquireAsync(bytes, cancellation: impatience.Token);
                if (random.Next(1_000) == 0)
                    await impatience.CancelAsync();
                try
                {
                    await acquiring;
                }
                catch (OperationCanceledException)
                {
                    continue;
                }

                Assert.InRange(budget.UsedBytes, bytes, budget.LimitBytes);
                if (random.Next(10) == 0)
                    await Task.Yield();
                budget.Release(bytes);
            }
        }
    }
}
