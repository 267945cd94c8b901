using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Coordinators.Shards;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Waiting;

namespace LogCluster.Coordinators.Groups;

/// <summary>
/// Deletes idle groups when the node's group memory pool runs low. A round collects the candidates of all shards, and deletes them until
/// the pool is below its target: first the groups that never committed, then the longest idle. Thread-safe.
/// </summary>
internal sealed class GroupEviction(
    CoordinatorShards<GroupStateMachine> shards,
    GroupSettings settings,
    IGroupContext context,
    TimeProvider time
)
{
    /// <summary>The pool usage at which a round starts. No user is rejected below seven eighths.</summary>
    private const int PressurePercent = 75;

    private const int TargetPercent = 70;

    /// <summary>The pause after a round that found too few candidates. Each round reads all groups.</summary>
    private const int FutilePauseMs = 30_000;

    private static int GroupsPerCommandMax => Knob.Of(200);

    private long _nextRoundMs = long.MinValue;

    /// <summary>Starts a round if memory is short and none is running. Cheap enough for every request.</summary>
    public void Check()
    {
        if (context.Memory is not { } pool || ExcessOf(pool, PressurePercent) <= 0)
            return;
        var dueMs = Volatile.Read(ref _nextRoundMs);
        if (time.MonotonicMs() < dueMs)
            return;
        if (Interlocked.CompareExchange(ref _nextRoundMs, long.MaxValue, dueMs) == dueMs)
            _ = RunAsync(pool);
    }

    private static long ExcessOf(MemoryBudget pool, int percent) => pool.UsedBytes - (pool.CurrentLimitBytes / 100 * percent);

    private async Task RunAsync(MemoryBudget pool)
    {
        try
        {
            var (_, idle) = await shards.ListAsync(machine => machine.ListIdle(), settings.CommitTimeout);
            var (selected, excess) = (new List<string>(), ExcessOf(pool, TargetPercent));
            foreach (
                var group in idle.OrderBy(group => group.HasOffsets).ThenByDescending(group => group.IdleMs).TakeWhile(_ => excess > 0)
            )
            {
                selected.Add(group.Id);
                excess -= group.Bytes;
            }

            var evicted = await selected.GroupBy(shards.PartitionOf).Select(own => EvictAsync(own.Key, own)).InOrderAsync();
            if (evicted.SelectMany(groups => groups).OrderByDescending(group => group.IdleMs).ToList() is [_, ..] all)
                context.OnEvicted(all);
        }
        catch (Exception e)
        {
            context.OnFailure(partition: -1, e);
        }
        finally
        {
            Volatile.Write(ref _nextRoundMs, time.MonotonicMs() + (ExcessOf(pool, PressurePercent) > 0 ? FutilePauseMs : 0));
        }
    }

    private async Task<List<IdleGroup>> EvictAsync(int partition, IEnumerable<string> groupIds)
    {
        var evicted = new List<IdleGroup>();
        foreach (var some in groupIds.Chunk(GroupsPerCommandMax))
            evicted.AddRange(await shards.RunAsync(partition, (machine, _) => machine.Evict(some), _ => [], settings.CommitTimeout));
        return evicted;
    }
}
