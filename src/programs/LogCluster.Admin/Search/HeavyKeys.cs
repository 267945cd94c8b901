using System.Text;
using LogCluster.Admin.Logs;

namespace LogCluster.Admin.Search;

/// <summary>Estimates the most frequent keys from the newest records.</summary>
public static class HeavyKeys
{
    private const int SampledRecordsMax = 20_000;
    private const int KeysMax = 10;

    /// <summary>Estimates the most frequent keys, heaviest first. Records without a key count in the shares, but are not listed.</summary>
    /// <param name="recordCounts">The number of most recent offsets to consider in each partition.</param>
    public static async Task<List<HeavyKey>> FindAsync(
        AdminClient admin,
        IReadOnlyDictionary<TopicPartition, long> recordCounts,
        CancellationToken cancellation
    )
    {
        var fetcher = await admin.Records.OpenAsync([.. recordCounts.Keys], isCommittedOnly: false);
        var sampled = Math.Min(1, (double)SampledRecordsMax / Math.Max(1, recordCounts.Values.Sum()));
        var samples = recordCounts.Select(range => new LastRecords(
            range.Key,
            Math.Max(fetcher.Positions[range.Key], fetcher.Ends[range.Key] - range.Value),
            fetcher.Ends[range.Key],
            (long)Math.Ceiling(range.Value * sampled)
        ));
        foreach (var (id, offset) in await LastRecords.FindAsync(admin.Cluster, samples))
            fetcher.Positions[id] = offset;
        // Latin-1 keeps any bytes apart.
        var counts = await fetcher
            .ReadAsync(cancellation)
            .CountBy(record => (record.Partition, Text: record.Key is null ? null : Encoding.Latin1.GetString(record.Key)))
            .ToListAsync(cancellation);
        double total = counts.Sum(count => count.Value);
        return
        [
            .. counts
                .Where(count => count.Key.Text is not null)
                .OrderByDescending(count => count.Value)
                .Take(KeysMax)
                .Select(count => new HeavyKey(count.Key.Partition, Encoding.Latin1.GetBytes(count.Key.Text!), count.Value / total)),
        ];
    }
}

/// <summary>A key and its share of the records, from 0 to 1.</summary>
public sealed record HeavyKey(TopicPartition Partition, byte[] Key, double Share);
