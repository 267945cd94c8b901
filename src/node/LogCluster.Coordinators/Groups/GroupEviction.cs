using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Coordinators.Shards;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Waiting;

namespace LogCluster.Coordinators.Groups;

/// <summary>
/// Deletes idle groups when the node's group memory pool runs low. A round collects the candidates of all shards, and deletes them until
/// the pool is below its target. Groups that never committed come first, then the longest idle offsets, and last the groups without
/// commits that may only be restarting. Thread-safe.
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

    /// <summary>The pause after such a round for a request that would otherwise be rejected.</summary>
    private const int UrgentPauseMs = 1_000;

    /// <summary>How long a group without commits may only be restarting. Each console consumer leaves such a group.</summary>
    private const long RestartMsMax = 3_600_000;

    private static int GroupsPerCommandMax => Knob.Of(200);

    private readonly Lock _lock = new();

    /// <summary>The running round; null between rounds.</summary>
    private TaskCompletionSource? _round;

    /// <summary>When the last round ended, if it found too few candidates.</summary>
    private long? _futileAtMs;

    /// <summary>Starts a round if memory is short and none is running. Cheap enough for every request.</summary>
    public void Check() => _ = StartOrJoin(FutilePauseMs);

    /// <summary>Completes when a round has freed the memory that can be freed now, or at once if memory is not short.</summary>
    public Task MakeRoomAsync() => StartOrJoin(UrgentPauseMs);

    private Task StartOrJoin(int pauseMs)
    {
        if (context.Memory is not { } pool || ExcessOf(pool, PressurePercent) <= 0)
            return Task.CompletedTask;
        TaskCompletionSource round;
        lock (_lock)
        {
            if (_round is not null || time.MonotonicMs() - _futileAtMs < pauseMs)
                return _round?.Task ?? Task.CompletedTask;
            _round = round = new(TaskCreationOptions.RunContinuationsAsynchronously);
        }

        _ = RunAsync(pool, round);
        return round.Task;
    }

    private static long ExcessOf(MemoryBudget pool, int percent) => pool.UsedBytes - (pool.CurrentLimitBytes / 100 * percent);

    private async Task RunAsync(MemoryBudget pool, TaskCompletionSource round)
    {
        var isFutile = true;
        try
        {
            var (_, idle, _) = await shards.ListAsync(machine => machine.ListIdle(), settings.CommitTimeout);
            var (selected, excess) = (new List<string>(), ExcessOf(pool, TargetPercent));
            foreach (var group in idle.OrderBy(RankOf).ThenByDescending(group => group.IdleMs).TakeWhile(_ => excess > 0))
            {
                selected.Add(group.Id);
                excess -= group.Bytes;
            }

            var evicted = await selected.GroupBy(shards.PartitionOf).Select(own => EvictAsync(own.Key, own)).InOrderAsync();
            var all = evicted.SelectMany(groups => groups).OrderByDescending(group => group.IdleMs).ToList();
            isFutile = all.Count == 0 || (excess > 0 && ExcessOf(pool, PressurePercent) > 0);
            if (all.Count > 0)
                context.OnEvicted(all);
        }
        catch (Exception e)
        {
            context.OnFailure(partition: -1, e);
        }
        finally
        {
            lock (_lock)
                (_round, _futileAtMs) = (null, isFutile ? time.MonotonicMs() : null);
            round.SetResult();
        }
    }

    private static int RankOf(IdleGroup group) =>
        group.HasOffsets ? 1
        : group.IdleMs >= RestartMsMax ? 0
        : 2;

    private async Task<List<IdleGroup>> EvictAsync(int partition, IEnumerable<string> groupIds)
    {
        var evicted = new List<IdleGroup>();
        foreach (var some in groupIds.Chunk(GroupsPerCommandMax))
            evicted.AddRange(await shards.RunAsync(partition, (machine, _) => machine.Evict(some), _ => [], settings.CommitTimeout));
        return evicted;
    }
}
