using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Logs;

/// <summary>Finds the offset after the next N records of partitions. It is the forward counterpart of <see cref="LastRecords"/>.</summary>
internal static class NextRecords
{
    /// <summary>
    /// Returns the offset after the first <paramref name="count"/> records of each range, or its end if it has fewer. Without read
    /// permission, or at a damaged batch, each offset counts as one record.
    /// </summary>
    public static async Task<SortedDictionary<TopicPartition, long>> FindAsync(
        Cluster cluster,
        Dictionary<TopicPartition, (long From, long To)> ranges,
        long count
    )
    {
        var left = ranges.ToDictionary(range => range.Key, range => (Offset: range.Value.From, Count: count));
        var fetcher = new RecordFetcher(cluster, new() { IsCommittedOnly = false, MaxWaitMs = 0 });
        foreach (var (id, (from, to)) in ranges.Where(range => count > 0 && range.Value.To - range.Value.From > count))
            (fetcher.Positions[id], fetcher.Ends[id]) = (from, to);
        try
        {
            await foreach (var record in fetcher.ReadAsync(CancellationToken.None))
            {
                var missingCount = left[record.Partition].Count;
                if (missingCount > 0)
                    left[record.Partition] = (record.Offset + 1, missingCount - 1);
                if (missingCount == 1)
                    fetcher.Ends[record.Partition] = record.Offset + 1;
            }

            foreach (var id in fetcher.Ends.Keys.Where(id => left[id].Count > 0))
                left[id] = (ranges[id].To, 0);
        }
        catch (AdminException e) when (e.Error.IsDenial() || e.Fault == AdminFault.DamagedRecords)
        {
            // Shifting past a damaged batch is how a group skips it.
        }

        return new(
            left.ToDictionary(one => one.Key, one => one.Value.Offset + Math.Min(one.Value.Count, ranges[one.Key].To - one.Value.Offset))
        );
    }
}
