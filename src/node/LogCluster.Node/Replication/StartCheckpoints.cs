using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Networking;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Replication;

/// <summary>
/// Checkpoints the log start offsets of a fetcher's partitions, for DeleteRecords. The work runs on another thread, because it may flush
/// many logs while the other partitions must continue to replicate. The leader repeats its request until a fetch reports the durable
/// offset, which also retries a failure. Belongs to the fetcher.
/// </summary>
internal sealed class StartCheckpoints(INetwork network, Action<Partition, Exception> failed, TimeProvider time)
{
    /// <summary>How long the next fetch waits for new checkpoints. A fetch that misses them may wait at the leader for long.</summary>
    private static readonly TimeSpan WaitMax = TimeSpan.FromMilliseconds(50);

    private HashSet<Partition> _due = [];

    /// <summary>Completes when the checkpoints in progress have ended. Never throws.</summary>
    public Task Completion { get; private set; } = Task.CompletedTask;

    /// <summary>Schedules a checkpoint if the partition requires one after a fetch response.</summary>
    public void OnFetched(Partition partition, bool isRequested)
    {
        var start = partition.Log.DurableStart;
        if (isRequested ? !start.IsCurrent : start.RequiresRetry)
            _due.Add(partition);
    }

    /// <summary>Starts the scheduled checkpoints unless others are in progress, and waits briefly for them.</summary>
    public async ValueTask StartAsync()
    {
        if (_due.Count == 0 || !Completion.IsCompleted)
            return;
        (var due, _due) = (_due, []);
        Completion = network.RunBlockingAsync(() => due.Count(TryCheckpoint));
        _ = await Completion.CompletesWithinAsync(WaitMax, time);
    }

    private bool TryCheckpoint(Partition partition)
    {
        try
        {
            return partition.Log.TryCheckpointStart(time.MonotonicMs());
        }
        catch (Exception e)
        {
            failed(partition, e);
            return false;
        }
    }
}
