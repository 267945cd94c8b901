using LogCluster.Admin.Connections;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Operations;

/// <summary>Trims partitions beyond a stalled high watermark. Create one instance per trim.</summary>
/// <remarks>
/// DeleteRecords accepts only committed offsets, but followers with full disks commit nothing until a trim frees their space. So the trim
/// repeats these steps until each partition has reached its target, or the cluster timeout expires:
/// <list type="number">
/// <item>Read the high watermark. The records below it can no longer change.</item>
/// <item>Lower the target to the end of the last previewed record's leader epoch (KIP-101), or fail if the log lacks that epoch. A new
/// leader may have truncated the uncommitted records, and stored other records at their offsets.</item>
/// <item>Delete the records below both offsets.</item>
/// </list>
/// </remarks>
/// <param name="offsets">Must have <see cref="OffsetClient.IncludesUncommitted"/> set.</param>
/// <param name="targets">The first offset to keep in each partition, and the leader epoch of the last previewed record.</param>
/// <param name="delete">Deletes the records below the given offsets, and returns the errors.</param>
internal sealed class UncommittedTrim(
    AdminClient admin,
    OffsetClient offsets,
    Dictionary<TopicPartition, OffsetAndEpoch> targets,
    Func<Dictionary<TopicPartition, long>, Task<SortedDictionary<TopicPartition, ErrorCode>>> delete
)
{
    private readonly SortedSet<TopicPartition> _pending = [.. targets.Keys];

    /// <summary>The offset up to which each partition has been trimmed so far.</summary>
    public Dictionary<TopicPartition, long> Starts { get; } = [];

    /// <summary>The error of each partition that did not reach its target.</summary>
    public Dictionary<TopicPartition, string> Failed { get; } = [];

    /// <summary>Whether the timeout expired while records were still uncommitted.</summary>
    public bool HasTimedOut { get; private set; }

    /// <summary>Runs the trim. Errors are recorded in <see cref="Failed"/>, so the caller can report the partial result.</summary>
    public async Task RunAsync()
    {
        if (targets.Count == 0)
            return;
        var delay = new RetryDelay(admin.Cluster.Time, admin.Cluster.Timeout);
        using var notice = admin.Cluster.Waits.Begin(() => "the followers to catch up, so that the remaining records can be deleted");
        try
        {
            await TrimCommittedAsync();
            while (_pending.Count > 0 && !delay.IsOver)
            {
                await delay.WaitAsync();
                await TrimCommittedAsync();
            }

            HasTimedOut = _pending.Count > 0;
            foreach (var id in _pending)
                Failed[id] = "uncommitted records remain";
        }
        catch (AdminException e)
        {
            foreach (var id in _pending)
                Failed[id] = e.Message.TrimEnd('.');
        }
    }

    private async Task TrimCommittedAsync()
    {
        var ends = await offsets.FindAsync(_pending, OffsetClient.Latest);
        var epochEnds = await offsets.FindEpochEndsAsync(_pending.ToDictionary(id => id, id => targets[id].Epoch));
        foreach (var id in _pending.Where(id => epochEnds[id] is null))
            Failed[id] = "a new leader has other records than the preview; repeat the trim to delete them";
        _pending.ExceptWith(Failed.Keys);
        var limits = _pending.ToDictionary(id => id, id => Math.Min(targets[id].Offset, epochEnds[id]!.Value));
        var starts = _pending
            .Select(id => KeyValuePair.Create(id, Math.Min(limits[id], ends[id].CommittedOffset)))
            .Where(start => start.Value > Starts.GetValueOrDefault(start.Key, -1))
            .ToDictionary();
        var errors = await delete(starts);
        foreach (var (id, start) in starts)
        {
            Invariant.Check(start <= targets[id].Offset);
            if (!errors.TryGetValue(id, out var error))
                Starts[id] = start;
            // The high watermark of a new leader may lag behind the previous leader's. The next attempt reads it again.
            else if (error != ErrorCode.OffsetOutOfRange)
                Failed[id] = TopicClient.DescribeTrimError(error);
        }

        _pending.RemoveWhere(id => Failed.ContainsKey(id) || Starts.GetValueOrDefault(id, -1) >= limits[id]);
    }
}
