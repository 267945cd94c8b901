using LogCluster.Core.Waiting;

namespace LogCluster.Node.Replication;

/// <summary>
/// Tracks the partitions of a fetcher whose fetched records are not durable yet, and delays the next fetch for them. Belongs to the
/// fetcher.
/// <para>
/// A fetch normally acknowledges all records below its offset, so it waits for the flush. If the leader permits it, a partition
/// <em>fetches ahead</em> instead: it waits only for the records of earlier responses, and reports its durable offset separately. Such a
/// fetch must not wait at the leader, because the following fetch carries the acknowledgement.
/// </para>
/// </summary>
internal sealed class UnsyncedPartitions(TimeProvider time)
{
    private readonly HashSet<FollowedPartition> _partitions = [];

    /// <summary>The longest delay of the next fetch. Slower partitions are then omitted from it.</summary>
    public static TimeSpan WaitMax { get; } = TimeSpan.FromMilliseconds(100);

    /// <summary>Whether the next fetch acknowledges everything that the partitions in its session have received.</summary>
    public bool IsEmpty => _partitions.Count == 0;

    /// <summary>Ends the permissions of the previous response, and marks their partitions for a new report of their offsets.</summary>
    public void OnResponse(PartitionQueue outdated)
    {
        foreach (var followed in _partitions)
        {
            followed.FetchesAhead = false;
            outdated.Add(followed.Key);
        }
    }

    public void Add(FollowedPartition followed, bool mayFetchAhead)
    {
        followed.FetchesAhead = mayFetchAhead;
        _partitions.Add(followed);
    }

    /// <summary>
    /// Waits until the next fetch is due. One flush covers a whole log directory, so many partitions take little longer than one.
    /// </summary>
    public async Task WaitAsync()
    {
        var startedAt = time.GetTimestamp();
        foreach (var followed in _partitions)
        {
            var left = WaitMax - time.GetElapsedTime(startedAt);
            var offset = followed.FetchesAhead ? followed.FetchOffset : followed.Partition.Log.LogEndOffset;
            var outcome = await followed.Partition.WaitUntilSyncedAsync(offset, left > TimeSpan.Zero ? left : TimeSpan.Zero);
            followed.FetchesAhead &= outcome == WaitOutcome.Reached;
            followed.Partition.Faults.ReportJournalShortage();
        }

        _partitions.RemoveWhere(static followed => !followed.FetchesAhead);
    }
}
