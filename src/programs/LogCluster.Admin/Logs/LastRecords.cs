using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Logs;

/// <summary>
/// Finds the last N records in an offset range of one partition, by reading backwards in windows that double in size. Subtracting offsets
/// is insufficient because of compaction gaps, transaction markers and aborted records.
/// </summary>
internal sealed class LastRecords(TopicPartition partition, long startOffset, long endOffset, long count)
{
    /// <summary>The offsets of the last records in the current window, limited to the number still required.</summary>
    private readonly Queue<long> _found = new();

    /// <summary>The start of the offset range whose records have already been counted.</summary>
    private long _countedFrom = Math.Max(startOffset, endOffset);
    private long _missingCount = count;
    private long _windowLength = count;

    private TopicPartition Partition => partition;

    private long Result => Math.Max(startOffset, _countedFrom - _missingCount);

    /// <summary>
    /// Whether another window must be read: records are still missing, and the remaining range has more offsets than that count.
    /// </summary>
    private bool NeedsReading => _missingCount > 0 && Result > startOffset;

    private long WindowStart => Math.Max(startOffset, _countedFrom - _windowLength);

    /// <summary>
    /// Returns the offset at which each partition's last N records begin, or the range start if there are fewer. Without read permission,
    /// or at a damaged batch, each offset counts as one record.
    /// </summary>
    public static async Task<SortedDictionary<TopicPartition, long>> FindAsync(
        Cluster cluster,
        IEnumerable<LastRecords> wanted,
        bool isCommittedOnly = false
    )
    {
        var searches = wanted.ToDictionary(search => search.Partition);
        try
        {
            while (searches.Values.Where(search => search.NeedsReading).ToList() is [_, ..] open)
            {
                var fetcher = new RecordFetcher(cluster, new() { IsCommittedOnly = isCommittedOnly, MaxWaitMs = 0 });
                foreach (var search in open)
                    (fetcher.Positions[search.Partition], fetcher.Ends[search.Partition]) = (search.WindowStart, search._countedFrom);
                await foreach (var record in fetcher.ReadAsync(CancellationToken.None))
                    searches[record.Partition].Add(record.Offset);
                open.ForEach(search => search.EndWindow());
            }
        }
        catch (AdminException e) when (e.Error.IsDenial() || e.Fault == AdminFault.DamagedRecords)
        {
            // A caller that reads the records meets the same fault, and reports it.
        }

        return new(searches.ToDictionary(search => search.Key, search => search.Value.Result));
    }

    private void Add(long offset)
    {
        _found.Enqueue(offset);
        if (_found.Count > _missingCount)
            _found.Dequeue();
    }

    private void EndWindow()
    {
        _missingCount -= _found.Count;
        _countedFrom = _missingCount == 0 ? _found.Peek() : WindowStart;
        _windowLength *= 2;
        _found.Clear();
    }
}
