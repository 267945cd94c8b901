using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;

namespace LogCluster.Admin.Search;

/// <summary>
/// One page of a topic scan, limited by time and by matches per partition. A caller can show progress, and needs no resources between
/// pages.
/// </summary>
/// <param name="Next">The offsets at which the next page begins.</param>
/// <param name="LeftCount">The number of offsets that remain after this page.</param>
public sealed record RecordPage(List<ConsumedRecord> Records, SortedDictionary<TopicPartition, long> Next, long ReadCount, long LeftCount)
{
    private const int UsualRecords = 48;
    private const int ShareMin = 4;
    private const int BytesMax = 8 << 20;
    private static readonly TimeSpan DurationMax = TimeSpan.FromSeconds(1);

    /// <summary>Returns how many records each partition may contribute to a page.</summary>
    public static int ShareOf(int partitionCount) => Math.Max(ShareMin, UsualRecords / Math.Max(1, partitionCount));

    /// <summary>Reads one page, including open and aborted transactions. An offset outside its log stands for the nearer end.</summary>
    /// <param name="staysAtEnd">Skips records that do not fit, to follow a fast topic.</param>
    public static async Task<RecordPage> ReadAsync(
        AdminClient admin,
        IReadOnlyDictionary<TopicPartition, long> from,
        RecordFilter filter,
        bool staysAtEnd,
        CancellationToken cancellation
    )
    {
        var fetcher = await admin.Records.OpenAsync([.. from.Keys], isCommittedOnly: false);
        var ends = fetcher.Ends.ToDictionary();
        var share = ShareOf(from.Count(start => start.Value < ends[start.Key]));
        foreach (var (id, offset) in from)
            fetcher.Positions[id] = Math.Max(Math.Clamp(offset, 0, ends[id]), fetcher.Positions[id]);
        var newest = staysAtEnd ? from.Keys.Select(id => new LastRecords(id, fetcher.Positions[id], ends[id], share)) : [];
        foreach (var (id, offset) in await LastRecords.FindAsync(admin.Cluster, newest))
            fetcher.Positions[id] = offset;
        var counts = from.Keys.ToDictionary(id => id, _ => 0);
        var (records, readCount, bytes, startedAt) = (new List<ConsumedRecord>(), 0L, 0L, admin.Cluster.Time.GetTimestamp());
        await foreach (var record in fetcher.ReadAsync(cancellation).Where(record => record.Offset < fetcher.Ends[record.Partition]))
        {
            readCount++;
            var decoded = await admin.Schemas.DecodeAsync(record);
            if (filter.Matches(decoded))
            {
                records.Add(decoded);
                bytes += (decoded.KeyContent?.Json?.Length ?? 0) + (decoded.ValueContent?.Json?.Length ?? 0);
                bytes += record.SizeBytes + ReadThrottle.RecordOverheadBytes;
                counts[record.Partition]++;
                if (counts[record.Partition] == share)
                    fetcher.Ends[record.Partition] = record.Offset + 1;
            }

            if (bytes > BytesMax || admin.Cluster.Time.GetElapsedTime(startedAt) > DurationMax)
                break;
        }

        var next = from.Keys.ToDictionary(id => id, id => Math.Min(fetcher.Positions[id], fetcher.Ends[id]));
        return new(records, new(next), readCount, next.Sum(position => ends[position.Key] - position.Value));
    }
}
