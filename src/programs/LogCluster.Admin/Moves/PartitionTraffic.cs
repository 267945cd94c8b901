using LogCluster.Admin.Search;

namespace LogCluster.Admin.Moves;

/// <summary>
/// Estimates the recent produce throughput of each partition from its record timestamps and its average record size. This requires no
/// waiting and no metrics, and also works on Apache Kafka.
/// </summary>
public static class PartitionTraffic
{
    private const long WindowSeconds = 15 * 60;

    /// <summary>Returns the bytes/s of the partitions that have received records in the last 15 minutes.</summary>
    public static async Task<Dictionary<TopicPartition, long>> MeasureAsync(AdminClient admin)
    {
        // A partition without a leader has no traffic, so it is no gap in the result.
        var (traffic, _) = await admin.Cluster.WithGapsAsync(async () =>
        {
            var topics = await TopicSurvey.RunAsync(admin, (await admin.Cluster.DescribeAsync(null)).Topics.Values);
            var logs = topics.SelectMany(topic => topic.Partitions).Where(log => log is { Records: > 0, Bytes: > 0 }).ToList();
            var sinceMs = Math.Max(0, admin.Cluster.Time.WallClockMs() - (WindowSeconds * TimeSpan.MillisecondsPerSecond));
            var firsts = await admin.Offsets.FindKnownAsync(logs.Select(log => log.Place), sinceMs);
            return logs.Where(log => firsts.TryGetValue(log.Place.Id, out var first) && first.Offset >= 0)
                .ToDictionary(log => log.Place.Id, log => BytesPerSecondOf(log, firsts[log.Place.Id].Offset));
        });
        return traffic;
    }

    private static long BytesPerSecondOf(PartitionExtent log, long firstOffset)
    {
        var recordBytes = (double)Math.Max(log.Bytes!.Value, log.RemoteBytes ?? 0) / log.Records!.Value;
        return (long)(Math.Max(0, log.EndOffset!.Value - firstOffset) * recordBytes / WindowSeconds);
    }
}
