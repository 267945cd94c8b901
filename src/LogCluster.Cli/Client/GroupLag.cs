using LogCluster.Cli.Output;

namespace LogCluster.Cli.Client;

/// <summary>Computes the lag of groups.</summary>
internal static class GroupLag
{
    /// <summary>
    /// Covers every partition of the topics that the group reads, so that a partition without a commit counts with all its records. Reads
    /// the committed offsets before the log end offsets, so the lag is never negative. Records that arrive in between count. Deleted topics
    /// and deleted records do not.
    /// </summary>
    public static async Task<IReadOnlyList<PartitionLag>> LagAsync(
        this Cluster cluster,
        GroupDescription group,
        CancellationToken cancellation
    )
    {
        var committed = await cluster.OffsetsOfAsync(group);
        var assigned = group.Members.SelectMany(member => member.Partitions ?? []);
        var metadata = await cluster.DescribeAsync(
            committed.Keys.Concat(assigned).Select(partition => partition.Topic).Distinct(StringComparer.Ordinal)
        );
        var places = metadata.Topics.Values.SelectMany(topic => topic.Places).ToList();
        var ends = await cluster.FindKnownOffsetsAsync(places, OffsetQueries.Latest);
        var starts = await cluster.FindKnownOffsetsAsync(places.Where(place => ends.ContainsKey(place.Id)), OffsetQueries.Earliest);
        // Without a commit everything counts: members start there unless their auto.offset.reset says otherwise, which only they know.
        var next = new SortedDictionary<TopicPartition, long>(
            starts.ToDictionary(
                entry => entry.Key,
                entry => committed.TryGetValue(entry.Key, out var known) ? Math.Max(known.Offset, entry.Value.Offset) : entry.Value.Offset
            )
        );
        var behind = next.Where(entry => entry.Value < ends[entry.Key].Offset).Select(entry => entry.Key).ToHashSet();
        var times = await FirstUnreadAsync(cluster, behind, next, ends, cancellation);
        return
        [
            .. places.Select(place => new PartitionLag(
                place.Id,
                committed.TryGetValue(place.Id, out var offset) ? offset.Offset : null,
                ends.TryGetValue(place.Id, out var end) ? end.Offset : null,
                next.TryGetValue(place.Id, out var unread) ? Math.Max(0, end.Offset - unread) : null,
                !next.ContainsKey(place.Id) ? null
                    : !behind.Contains(place.Id) ? 0
                    : Age.SecondsSince(times.GetValueOrDefault(place.Id, -1))
            )),
        ];
    }

    /// <summary>
    /// Returns the timestamps, in ms, of the first unread records. Partitions with nothing but transaction markers left have none.
    /// </summary>
    private static async Task<SortedDictionary<TopicPartition, long>> FirstUnreadAsync(
        Cluster cluster,
        IReadOnlySet<TopicPartition> behind,
        SortedDictionary<TopicPartition, long> next,
        SortedDictionary<TopicPartition, ListedOffset> ends,
        CancellationToken cancellation
    )
    {
        var times = new SortedDictionary<TopicPartition, long>();
        var fetcher = new RecordFetcher(cluster, new FetchSettings { PartitionBytesMax = 1 << 20, MaxWaitMs = 0 });
        foreach (var partition in behind)
        {
            fetcher.Positions[partition] = next[partition];
            fetcher.Ends[partition] = ends[partition].Offset;
        }

        await foreach (var record in fetcher.ReadAsync(cancellation))
        {
            // One record of each partition is enough.
            if (times.TryAdd(record.Partition, record.TimestampMs))
                fetcher.Ends[record.Partition] = 0;
        }

        return times;
    }
}

/// <summary>
/// The lag of a group in a partition. The committed offset is null if there is none, and the others if the leader does not respond. Seconds
/// count from the timestamp of the first unread record; 0 if there is none, and null if it has no timestamp.
/// </summary>
internal sealed record PartitionLag(TopicPartition Partition, long? Committed, long? EndOffset, long? Records, double? LagSeconds)
{
    /// <summary>A minute is more than a healthy consumer needs, and an hour is an incident.</summary>
    private const double LateSeconds = 60;
    private const double VeryLateSeconds = 3600;

    public static Shown ShowSeconds(double? seconds) =>
        Shown.Seconds(
            seconds,
            seconds is >= VeryLateSeconds ? Tone.Bad
                : seconds is >= LateSeconds ? Tone.Warning
                : Tone.Plain
        );
}
