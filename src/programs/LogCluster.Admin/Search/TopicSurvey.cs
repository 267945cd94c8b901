using LogCluster.Admin.Connections;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Search;

/// <summary>Measures the offset ranges and sizes of topics. Offsets are unknown for partitions whose leader does not respond.</summary>
public static class TopicSurvey
{
    /// <summary>
    /// Measures the offsets and sizes of topics, and returns them in the given order. Sizes are unknown to a user who may not describe the
    /// cluster.
    /// </summary>
    public static async Task<List<TopicExtent>> RunAsync(AdminClient admin, IReadOnlyCollection<TopicInfo> topics, bool withSizes = true)
    {
        var places = topics.SelectMany(topic => topic.Places).ToList();
        var ends = await admin.Offsets.FindKnownAsync(places, OffsetClient.Latest);
        var starts = await admin.Offsets.FindKnownAsync(places.Where(place => ends.ContainsKey(place.Id)), OffsetClient.Earliest);
        var directories = withSizes ? await admin.Directories.DescribeAsync().IfAllowedAsync() : null;
        var sizes = (directories ?? []).SelectMany(directory => directory.Logs).ToLookup(log => log.Partition);
        return [.. topics.Select(topic => new TopicExtent(topic, [.. topic.Places.Select(ExtentOf)]))];

        PartitionExtent ExtentOf(PartitionPlace place) =>
            new(place, Find(starts, place), Find(ends, place), sizes[place.Id].Max(log => (long?)log.Bytes))
            {
                RemoteBytes = sizes[place.Id].Max(log => log.Tier?.RemoteBytes),
            };
    }

    private static long? Find(SortedDictionary<TopicPartition, ListedOffset> offsets, PartitionPlace place) =>
        offsets.TryGetValue(place.Id, out var found) ? found.Offset : null;
}

/// <summary>
/// The offsets and sizes of a topic's partitions, with totals. A total is null if any partition's value is unknown, because a partial sum
/// would mislead.
/// </summary>
public sealed record TopicExtent(TopicInfo Topic, IReadOnlyList<PartitionExtent> Partitions)
{
    public long? Records => Sum(partition => partition.Records);

    public long? Bytes => Sum(partition => partition.Bytes);

    public long? RemoteBytes => Sum(partition => partition.RemoteBytes);

    /// <summary>The number of offsets that were ever written, including deleted ones.</summary>
    public long? Written => Sum(partition => partition.EndOffset);

    private long? Sum(Func<PartitionExtent, long?> part) => Partitions.Aggregate((long?)0, (sum, partition) => sum + part(partition));
}

/// <summary>The offsets of a log, and the size of its largest replica. Each is null if it is unknown.</summary>
public sealed record PartitionExtent(PartitionPlace Place, long? StartOffset, long? EndOffset, long? Bytes)
{
    /// <summary>The partition's size in tiered storage, in bytes; null unless it is tiered.</summary>
    public long? RemoteBytes { get; init; }

    /// <summary>The number of offsets in the log, which is at least the number of records.</summary>
    public long? Records => EndOffset - StartOffset is { } count ? Math.Max(0, count) : null;
}
