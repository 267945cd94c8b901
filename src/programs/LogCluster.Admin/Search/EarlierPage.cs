using LogCluster.Admin.Logs;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Search;

/// <summary>Pages backwards through a topic by reading the last matching records before an offset in each partition.</summary>
public static class EarlierPage
{
    /// <summary>The approximate number of offsets that a search reads per step.</summary>
    private const int SearchedOffsets = 5_000;

    /// <summary>
    /// Reads the previous page. Returns its matches, the offsets at which to continue, and the same counts as <see cref="RecordPage"/>.
    /// </summary>
    /// <param name="filter">Null matches every record.</param>
    /// <param name="shorten">
    /// Reduces a record to the required fields. A page cannot stop early, so whole records could exhaust memory.
    /// </param>
    public static async Task<(List<T> Rows, SortedDictionary<TopicPartition, long> Next, long ReadCount, long LeftCount)> ReadAsync<T>(
        AdminClient admin,
        IReadOnlyDictionary<TopicPartition, long> before,
        RecordFilter? filter,
        Func<ConsumedRecord, T> shorten,
        CancellationToken cancellation
    )
    {
        var fetcher = await admin.Records.OpenAsync([.. before.Keys], new OffsetPosition.Earliest(), isCommittedOnly: false);
        var starts = fetcher.Positions.ToDictionary();
        var share = RecordPage.ShareOf(before.Count(end => end.Value > starts[end.Key]));
        foreach (var (id, offset) in before)
            fetcher.Ends[id] = Math.Max(starts[id], Math.Min(offset, fetcher.Ends[id]));
        var next = filter is null
            ? await LastRecords.FindAsync(admin.Cluster, before.Keys.Select(id => new LastRecords(id, starts[id], fetcher.Ends[id], share)))
            : new(
                before.Keys.ToDictionary(id => id, id => Math.Max(starts[id], fetcher.Ends[id] - share - (SearchedOffsets / before.Count)))
            );
        foreach (var (id, offset) in next)
            fetcher.Positions[id] = offset;
        var found = before.Keys.ToDictionary(id => id, _ => new Queue<(long Offset, T Row)>());
        var readCount = 0L;
        await foreach (var record in fetcher.ReadAsync(cancellation))
        {
            readCount++;
            var last = found[record.Partition];
            var decoded = await admin.Schemas.DecodeAsync(record);
            if (filter?.Matches(decoded) != false)
                last.Enqueue((record.Offset, shorten(decoded)));
            if (last.Count > share)
                next[record.Partition] = last.Dequeue().Offset + 1;
        }

        return (
            [.. found.Values.SelectMany(last => last, (_, one) => one.Row)],
            next,
            readCount,
            next.Sum(end => end.Value - starts[end.Key])
        );
    }
}
