using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Replication;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Shards;

/// <summary>
/// The shards of a coordinator on this node, one for each partition that it leads. Finds the shard of a key, runs a command there, and
/// returns Kafka's error code if that fails. Thread-safe.
/// </summary>
/// <param name="open">Creates the state machine of a partition and its host.</param>
/// <param name="close">Called when the loop of a machine has ended.</param>
public sealed class CoordinatorShards<TMachine>(
    ICoordinatorContext context,
    Func<IReplicatedLog, StateMachineHost<TMachine>> open,
    Action<TMachine>? close = null
)
    where TMachine : class, IStateMachine
{
    private readonly Lock _lock = new();
    private readonly List<Task> _stopping = [];
    private volatile ImmutableSortedDictionary<int, Shard<TMachine>> _shards = ImmutableSortedDictionary<int, Shard<TMachine>>.Empty;
    private volatile int _partitionCount;
    private bool _isStopped;

    public int PartitionCount
    {
        get => _partitionCount;
        set => _partitionCount = value;
    }

    public IEnumerable<Shard<TMachine>> All => _shards.Values;

    /// <summary>The partitions that have a shard, or are about to get one.</summary>
    public IEnumerable<int> Partitions =>
        Enumerable.Range(0, _partitionCount).Where(index => At(index) is not null || context.IsAssigned(index));

    public void Lead(int partition, IReplicatedLog log)
    {
        lock (_lock)
        {
            if (_isStopped)
                return;
            if (_shards.TryGetValue(partition, out var old))
                StopLater(old);
            var shard = new Shard<TMachine>(log, open(log));
            _shards = _shards.SetItem(partition, shard);
            shard.Start();
        }
    }

    public void Resign(int partition)
    {
        lock (_lock)
        {
            if (!_shards.TryGetValue(partition, out var shard))
                return;
            _shards = _shards.Remove(partition);
            StopLater(shard);
        }
    }

    /// <summary>Returns the shard of a partition; null when this node does not lead it.</summary>
    public Shard<TMachine>? At(int partition) => _shards.GetValueOrDefault(partition);

    /// <summary>Returns the shard that holds a key; null when this node does not lead its partition.</summary>
    public Shard<TMachine>? Find(string key) => At(PartitionOf(key));

    /// <summary>Returns the partition that holds a key; -1 while the topic does not exist.</summary>
    public int PartitionOf(string key) => _partitionCount is var count and > 0 ? KeyPartitioner.PartitionOf(key, count) : -1;

    /// <summary>Waits until a partition is loaded, and returns its object count; null if this node no longer leads it.</summary>
    public async Task<int?> CountLoadedAsync(int partition, Func<TMachine, int> count)
    {
        if (At(partition) is not { } shard)
            return null;
        try
        {
            return await shard.Host.ExecuteAsync(
                (machine, _) => new Decision<int>([], count(machine)) { DependsOnOffset = 0 },
                mayWrite: false
            );
        }
        catch (Exception e) when (e is LeaderUnavailableException or IOException or CommandFailedException)
        {
            return null;
        }
    }

    public Task<TReply> RunAsync<TReply>(
        string key,
        Func<TMachine, Decision<TReply>> command,
        Func<ErrorCode, TReply> reject,
        TimeSpan? timeout,
        bool mayWrite = true
    ) => RunAsync(PartitionOf(key), (machine, _) => command(machine), reject, timeout, mayWrite);

    /// <summary>
    /// Runs a command on a partition's shard. If the shard is unavailable or the command fails, <c>reject</c> builds the reply from the
    /// error code.
    /// </summary>
    /// <param name="timeout">Null where the reply waits for a later command.</param>
    /// <param name="hasOwnBatch">True for a command that may write a part of a transaction.</param>
    public async Task<TReply> RunAsync<TReply>(
        int partition,
        Func<TMachine, IReplicatedLog, Decision<TReply>> command,
        Func<ErrorCode, TReply> reject,
        TimeSpan? timeout,
        bool mayWrite = true,
        bool hasOwnBatch = false
    )
    {
        if (At(partition) is not { } shard)
            return reject(NotLeading(partition));
        if (shard.Host.HasFailed)
            return reject(ErrorCode.CoordinatorNotAvailable);
        if (!shard.Host.IsReady)
            return reject(shard.Log.IsLeader ? ErrorCode.CoordinatorLoadInProgress : NotLeading(partition));
        try
        {
            return await shard.Host.ExecuteAsync((machine, _) => command(machine, shard.Log), timeout, mayWrite, hasOwnBatch);
        }
        catch (LeaderUnavailableException)
        {
            return reject(NotLeading(partition));
        }
        catch (CommandFailedException e)
        {
            return reject(e.InnerException is DecisionTooLargeException ? ErrorCode.RecordListTooLarge : ErrorCode.UnknownServerError);
        }
        catch (Exception e) when (e is IOException or TimeoutException)
        {
            // The result is unknown, so the client retries.
            return reject(ErrorCode.CoordinatorNotAvailable);
        }
    }

    /// <summary>Collects a list from every shard, and names their partitions. If one shard is not ready, the result is its error.</summary>
    public async Task<(ErrorCode Error, List<T> Items, List<int> Partitions)> ListAsync<T>(
        Func<TMachine, Decision<(ErrorCode, List<T>)>> list,
        TimeSpan timeout
    )
    {
        var running = Partitions
            .Select(index => (index, RunAsync(index, (machine, _) => list(machine), error => (error, []), timeout, mayWrite: false)))
            .ToList();
        var (items, partitions) = (new List<T>(), new List<int>());
        foreach (var (index, task) in running)
        {
            var (error, found) = await task;
            // The items of a shard that has just moved are listed by its new node.
            if (error == ErrorCode.NotCoordinator)
                continue;
            if (error != ErrorCode.None)
                return (error, [], []);
            items.AddRange(found);
            partitions.Add(index);
        }

        return (ErrorCode.None, items, partitions);
    }

    /// <summary>
    /// Returns whether the tenant that owns a name may create more resources on this node, and reports a rejection. Shards do not
    /// synchronize, so concurrent commands may together exceed a limit.
    /// </summary>
    /// <param name="key">One of <see cref="LimitKeys"/>.</param>
    /// <param name="countsOf">Runs on the caller's thread, for the machines of all shards.</param>
    internal bool HasRoom(string name, string key, int count, Func<TMachine, TenantCounts> countsOf)
    {
        if (FindExceeded(name, key, count, countsOf) is not { } limit)
            return true;
        context.OnLimitReached(limit);
        return false;
    }

    /// <summary>Returns the tenant limit that would make <see cref="HasRoom"/> fail; null if there is none.</summary>
    internal TenantLimit? FindExceeded(string name, string key, int count, Func<TMachine, TenantCounts> countsOf) =>
        count > 0
        && context.LimitFor(name, key) is { } limit
        && All.Sum(shard => countsOf(shard.Host.Machine).Of(limit.Tenant)) + count > limit.CountMax
            ? limit
            : null;

    internal ErrorCode NotLeading(int partition) =>
        context.IsAssigned(partition) ? ErrorCode.CoordinatorLoadInProgress : ErrorCode.NotCoordinator;

    public async Task StopAsync()
    {
        List<Task> stopping;
        lock (_lock)
        {
            _isStopped = true;
            foreach (var shard in _shards.Values)
                StopLater(shard);
            _shards = _shards.Clear();
            stopping = [.. _stopping];
        }

        foreach (var task in stopping)
            await task;
    }

    private void StopLater(Shard<TMachine> shard)
    {
        _stopping.RemoveAll(task => task.IsCompleted);
        _stopping.Add(shard.StopAsync(close));
    }
}

/// <summary>One partition of the internal topic that this node leads: its log, and the host that runs the state machine on it.</summary>
public sealed class Shard<TMachine>(IReplicatedLog log, StateMachineHost<TMachine> host)
    where TMachine : class, IStateMachine
{
    private Task _loop = Task.CompletedTask;

    public IReplicatedLog Log { get; } = log;

    public StateMachineHost<TMachine> Host { get; } = host;

    public void Start() => _loop = Host.Start();

    /// <summary>Stops the state machine host, and completes when its loop has ended.</summary>
    public async Task StopAsync(Action<TMachine>? close)
    {
        _ = Host.StopAsync();
        await _loop;
        close?.Invoke(Host.Machine);
    }
}
