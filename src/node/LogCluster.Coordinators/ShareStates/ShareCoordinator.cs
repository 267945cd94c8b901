using LogCluster.Coordinators.Shards;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Replication;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.ShareStates;

/// <summary>The share coordinator of a node (KIP-932): the states in the partitions of <c>__share_group_state</c> that it leads.</summary>
public sealed class ShareCoordinator(IShareContext context, TimeProvider time) : ICoordinator, IShareStates
{
    private readonly TimeSpan _timeout = context.Config.ShareCoordinatorWriteTimeout;

    private readonly CoordinatorShards<ShareStateMachine> _shards = new(context, log => new(
            log,
            new ShareStateMachine(log.TopicPartition.Partition, context),
            time
        )
        {
            FailureReport = reason => context.OnFailure(log.TopicPartition.Partition, reason),
            SkipsDamage = true,
            BaseSequence = 0,
        });

    public int PartitionCount
    {
        get => _shards.PartitionCount;
        set => _shards.PartitionCount = value;
    }

    /// <summary>Receives state resets and deletions.</summary>
    public ExtensionPoint<IShareStateObserver> Observer { get; } = new();

    /// <summary>The shards that this node leads, exposed for the simulator.</summary>
    internal IEnumerable<Shard<ShareStateMachine>> Shards => _shards.All;

    public void Lead(int partition, IReplicatedLog log) => _shards.Lead(partition, log);

    public void Resign(int partition) => _shards.Resign(partition);

    public Task<int?> CountLoadedAsync(int partition) => _shards.CountLoadedAsync(partition, machine => machine.States.Count);

    public Task StopAsync() => _shards.StopAsync();

    public Task<ErrorCode> InitializeAsync(ShareKey key, int stateEpoch, long startOffset) =>
        ReplaceAsync(key, stateEpoch, machine => machine.Initialize(key, stateEpoch, startOffset));

    public Task<ErrorCode> SkipAsync(ShareKey key, int stateEpoch, long offset) =>
        ReplaceAsync(key, stateEpoch, machine => machine.Skip(key, stateEpoch, offset));

    public Task<(ErrorCode Error, ShareState State)> ReadAsync(ShareKey key, int leaderEpoch) =>
        RunAsync(key, leaderEpoch, machine => machine.Read(key, leaderEpoch), error => (error, ShareState.None));

    public Task<ErrorCode> WriteAsync(ShareKey key, ShareState change) =>
        RunAsync(key, Math.Min(change.LeaderEpoch, change.StateEpoch), machine => machine.Write(key, change), error => error);

    public Task<(ErrorCode Error, ShareState State)> SummarizeAsync(ShareKey key, bool wantsOutline = false) =>
        RunAsync(key, epoch: 0, machine => machine.Summarize(key, wantsOutline), error => (error, ShareState.None), mayWrite: false);

    public Task<ErrorCode> DeleteAsync(ShareKey key) => ReplaceAsync(key, epoch: 0, machine => machine.Delete(key));

    /// <summary>
    /// Lists the share states in a <c>__share_group_state</c> partition; null if this node cannot currently serve that partition.
    /// </summary>
    public Task<List<(ShareKey Key, ShareState State)>?> ListAsync(int shard) =>
        _shards.RunAsync(shard, (machine, _) => machine.List(), _ => null, _timeout, mayWrite: false);

    /// <summary>Lists the start offsets of these topics in a shard; null if this node cannot currently serve that shard.</summary>
    public Task<List<(ShareKey Key, long StartOffset)>?> ListStartOffsetsAsync(int shard, IReadOnlySet<Uuid> topicIds) =>
        _shards.RunAsync(shard, (machine, _) => machine.ListStartOffsets(topicIds), _ => null, _timeout, mayWrite: false);

    /// <summary>Restores a share partition's state from a backup, unless the queue is in use.</summary>
    public Task<ErrorCode> RestoreAsync(ShareKey key, ShareState state) =>
        ReplaceAsync(key, epoch: 0, machine => machine.Restore(key, state));

    /// <summary>
    /// Lists, per shard, the share partitions that their current leader has not loaded. The entry for a shard that is not ready is null.
    /// </summary>
    public async Task<List<List<ShareKey>?>> FindUnloadedAsync() =>
        await _shards
            .Partitions.Select(shard =>
                _shards.RunAsync<List<ShareKey>?>(shard, (machine, _) => machine.FindUnloaded(), _ => null, _timeout, mayWrite: false)
            )
            .InOrderAsync();

    private async Task<ErrorCode> ReplaceAsync(ShareKey key, int epoch, Func<ShareStateMachine, Decision<ErrorCode>> command)
    {
        var hasExisted = false;
        var result = await RunAsync(
            key,
            epoch,
            machine =>
            {
                hasExisted = machine.States.ContainsKey(key);
                return command(machine);
            },
            error => error
        );
        if (hasExisted)
            Observer.Current?.OnReplaced(key);
        return result;
    }

    private Task<T> RunAsync<T>(
        ShareKey key,
        int epoch,
        Func<ShareStateMachine, Decision<T>> command,
        Func<ErrorCode, T> reject,
        bool mayWrite = true
    )
    {
        if (epoch < 0 || key.Partition.Partition < 0 || key.GroupId.Length == 0)
            return Task.FromResult(reject(ErrorCode.InvalidRequest));
        return key.Partition.Partition < context.Image.FindTopic(key.Partition.TopicId)?.Partitions.Count
            ? _shards.RunAsync(key.ToString(), command, reject, _timeout, mayWrite)
            : Task.FromResult(reject(ErrorCode.UnknownTopicOrPartition));
    }
}

/// <summary>The node services that the share coordinator uses. Thread-safe.</summary>
public interface IShareContext : ICoordinatorContext
{
    MetadataImage Image { get; }

    NodeConfig Config { get; }

    /// <summary>Deletes the records of a partition of <c>__share_group_state</c> below an offset, if it can.</summary>
    void DeleteBelow(int partition, long offset);
}

/// <summary>Observes the state changes that a share partition's leader did not request. Thread-safe.</summary>
public interface IShareStateObserver
{
    /// <summary>Called for each share partition whose state may have been reset or deleted.</summary>
    void OnReplaced(ShareKey key);
}
