using LogCluster.Admin.Connections;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Search;

/// <summary>Derives the past traffic of a topic from the timestamps of its records, so no broker keeps a history.</summary>
public static class TopicGrowth
{
    /// <summary>
    /// Counts the offsets written in each interval between consecutive ascending timestamps. Omits partitions without a leader.
    /// </summary>
    public static async Task<List<long>> CountAsync(AdminClient admin, TopicInfo topic, IEnumerable<long> timesMs)
    {
        var ends = await admin.Offsets.FindKnownAsync(topic.Places, OffsetClient.Latest);
        var places = topic.Places.Where(place => ends.ContainsKey(place.Id)).ToList();
        var since = new List<long>();
        foreach (var timeMs in timesMs)
        {
            var firsts = await admin.Offsets.FindKnownAsync(places, timeMs);
            // A partition without a record since this time has none since a later one.
            places.RemoveAll(place => !firsts.TryGetValue(place.Id, out var first) || first.Offset < 0);
            since.Add(places.Sum(place => Math.Max(0, ends[place.Id].Offset - firsts[place.Id].Offset)));
        }

        return [.. since.Zip(since.Skip(1), (earlier, later) => Math.Max(0, earlier - later))];
    }
}
