using LogCluster.Core;
using LogCluster.Simulation.Clusters;
using LogCluster.Storage;

namespace LogCluster.Simulation.Buckets;

/// <summary>
/// After the repair the disks must give up their sealed segments, and the bucket must keep no leftovers. Those are the objects of deleted
/// topics, the objects of copies that never finished, and unfinished puts.
/// </summary>
internal static class BucketAudit
{
    /// <summary>A copy counts as given up after 30 seconds here. A call that hangs ends after about a minute.</summary>
    private static readonly TimeSpan TidyMax = TimeSpan.FromSeconds(180);

    /// <summary>The records, the indexes and the manifest.</summary>
    private const int ObjectsOfSegment = 3;

    /// <summary>Does nothing without a tiered topic.</summary>
    public static void Run(SimulatedCluster cluster)
    {
        if (cluster.Plan.Topics.Any(topic => topic.IsTiered))
            cluster.WaitUntilNo(() => FindSegmentOnDisk(cluster) ?? FindLeftover(cluster), TidyMax);
    }

    private static string? FindSegmentOnDisk(SimulatedCluster cluster) =>
        cluster
            .Ids.SelectMany(id => cluster[id].Logs, (id, log) => (Node: id, Log: log))
            // A local retention of one byte keeps the last segment that has any.
            .Where(replica =>
                replica.Log.Config.IsTiered
                && replica.Log.SegmentCount > (replica.Log.View.ActiveBaseOffset == replica.Log.LogEndOffset ? 2 : 1)
                && !ReachesIntoActiveSegment(cluster, replica.Log)
            )
            .Select(replica =>
                $"node {replica.Node} still has {replica.Log.Partition} from offset {replica.Log.LocalStartOffset}; "
                + $"the bucket has it up to {replica.Log.Tier.CopiedEndOffset}, "
                + $"and its active segment begins at {replica.Log.View.ActiveBaseOffset}"
            )
            .FirstOrDefault();

    /// <summary>
    /// A follower may roll at other offsets than its leader. It must keep the one segment whose end cannot be copied yet.
    /// </summary>
    private static bool ReachesIntoActiveSegment(SimulatedCluster cluster, PartitionLog log)
    {
        var leader = cluster.Truth.Newest.FindTopic(log.Partition.Topic)?.Partitions[log.Partition.Partition].Leader ?? NodeId.None;
        return leader != NodeId.None
            && log.SegmentCount == 2
            && log.Tier.CopiedEndOffset < log.View.ActiveBaseOffset
            && cluster[leader.Value]
                .Logs.Any(led => led.Partition == log.Partition && led.View.ActiveBaseOffset == log.Tier.CopiedEndOffset);
    }

    private static string? FindLeftover(SimulatedCluster cluster)
    {
        var bucket = cluster.World.Bucket;
        if (bucket.UnfinishedPuts.Min is { } unfinished)
            return $"the put of {unfinished} is neither completed nor aborted";
        foreach (var segment in bucket.Objects.Keys.GroupBy(key => key[..key.LastIndexOf('.')], StringComparer.Ordinal))
        {
            if (
                !cluster.Truth.Newest.Topics.Values.Any(topic =>
                    segment.Key.Contains($"{topic.Name}-{topic.Id}/", StringComparison.Ordinal)
                )
            )
                return $"the bucket still has {segment.First()}, whose topic is deleted";
            if (segment.Count() != ObjectsOfSegment)
                return $"the bucket still has {segment.First()}, whose copy never finished";
        }

        return null;
    }
}
