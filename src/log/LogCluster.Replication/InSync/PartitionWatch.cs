using LogCluster.Core.Waiting;

namespace LogCluster.Replication.InSync;

/// <summary>
/// Lets one background loop wait for partition changes without polling. The loop calls <see cref="Mark"/>, checks for work, and then waits.
/// Any change after the mark ends the wait. Any thread may wake or close the watch.
/// </summary>
public sealed class PartitionWatch(Partition partition, TimeProvider time)
{
    private readonly AsyncSignal _wakes = new(time);
    private (long Wakes, long Alterations, long HighWatermark) _marked;

    public bool IsClosed => _wakes.IsClosed;

    public void Mark() => _marked = (_wakes.Version, partition.Alterations.Version, partition.HighWatermark.Current);

    /// <summary>Waits for <see cref="Wake"/>, or for a change of the partition's role, settings or log start offset.</summary>
    /// <param name="wantsRecords">If true, an advance of the high watermark also ends the wait.</param>
    public async Task WaitAsync(TimeSpan timeout, bool wantsRecords)
    {
        using var alteration = partition.Alterations.Register(_marked.Alterations, _wakes);
        using var records = wantsRecords ? partition.HighWatermark.Register(_marked.HighWatermark + 1, _wakes) : null;
        await _wakes.WaitAsync(_marked.Wakes, timeout);
    }

    /// <summary>Waits for a time, or until the watch closes.</summary>
    public async Task PauseAsync(TimeSpan pause) => await _wakes.DelayAsync(pause);

    public void Wake() => _wakes.Set();

    /// <summary>Ends all current and future waits.</summary>
    public void Close() => _wakes.Close();
}
