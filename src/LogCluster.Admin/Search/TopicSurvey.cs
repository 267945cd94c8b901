using LogCluster.Admin.Connections;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Search;

/// <summary>Measures the logs of topics, as far as their leaders respond.</summary>
public static class TopicSurvey
{
    /// <summary>Sizes are unknown to a user who may not describe the cluster.</summary>
    public static async Task<List<PartitionExtent>> RunAsync(AdminClient admin, IEnumerable<TopicInfo> topics)
    {
        var places = topics.SelectMany(topic => topic.Places).ToList();
        var ends = await admin.Offsets.FindKnownAsync(places, OffsetClient.Latest);
        var starts = await admin.Offsets.FindKnownAsync(places.Where(place => ends.ContainsKey(place.Id)), OffsetClient.Earliest);
        var sizes = new Dictionary<TopicPartition, long?>();
        try
        {
            foreach (var log in (await admin.Directories.DescribeAsync()).SelectMany(directory => directory.Logs))
                sizes[log.Partition] = Math.Max(log.Bytes, sizes.GetValueOrDefault(log.Partition) ?? 0);
        }
        catch (AdminException e) when (e.Error.IsDenial())
        {
            // The sizes stay unknown.
        }

        return places.ConvertAll(place => new PartitionExtent(
            place,
            Find(starts, place),
            Find(ends, place),
            sizes.GetValueOrDefault(place.Id)
        ));
    }

    private static long? Find(SortedDictionary<TopicPartition, ListedOffset> offsets, PartitionPlace place) =>
        offsets.TryGetValue(place.Id, out var found) ? found.Offset : null;
}

/// <summary>The offsets of a log, and the size of its largest replica. Each is null if it is unknown.</summary>
public sealed record PartitionExtent(PartitionPlace Place, long? StartOffset, long? EndOffset, long? Bytes);
