using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// The log end offsets collected in one survey. A report is valid only until its broker registers again, possibly with another log, or its
/// partition has had a leader.
/// </summary>
/// <param name="surveyed">The survey asked the active brokers of this image.</param>
/// <param name="unreachable">The brokers that have not responded to any recent survey.</param>
internal sealed class SurveyedLogEnds(MetadataImage surveyed, IEnumerable<ReplicaLogEnd> ends, IReadOnlyList<NodeId> unreachable)
{
    /// <summary>The number of surveys after which a replica that responds without a report is no longer expected to send one.</summary>
    private const int SurveysMax = 10;

    private readonly Dictionary<TopicIdPartition, int> _surveyCounts = [];
    private readonly ILookup<TopicIdPartition, ReplicaLogEnd> _ends = ends.ToLookup(end => new TopicIdPartition(
        end.TopicId,
        end.Partition
    ));

    /// <summary>Returns the valid reports of a partition's active replicas.</summary>
    public IEnumerable<ReplicaLogEnd> Of(TopicIdPartition key, ClusterView view) =>
        IsCurrent(key, view)
            ? _ends[key].Where(end => Find(view.Image, key)!.Replicas.Contains(end.Broker) && WasAsked(end.Broker, view))
            : [];

    /// <summary>Returns whether the survey queried all of a partition's currently active replicas.</summary>
    public bool Covers(TopicIdPartition key, ClusterView view) =>
        IsCurrent(key, view) && Find(view.Image, key)!.Replicas.Where(view.IsActive).All(replica => WasAsked(replica, view));

    /// <summary>Counts the consecutive surveys of the same replicas for each of these partitions.</summary>
    public void Follow(SurveyedLogEnds? previous, IEnumerable<TopicIdPartition> keys, ClusterView view)
    {
        foreach (var key in keys)
            _surveyCounts[key] = 1 + (previous?.Covers(key, view) == true ? previous._surveyCounts.GetValueOrDefault(key) : 0);
    }

    /// <summary>Returns whether no further report is expected from a partition's active replicas.</summary>
    public bool IsFinal(TopicIdPartition key, ClusterView view)
    {
        var partition = Find(view.Image, key)!;
        var silent = partition
            .Replicas.Where(replica => view.CanLead(replica, partition.DirectoryOf(replica)))
            .Except(Of(key, view).Select(end => end.Broker));
        return Covers(key, view)
            && (_surveyCounts.GetValueOrDefault(key) >= SurveysMax || silent.All(replica => IsUnreachable(replica, view)));
    }

    public bool IsUnreachable(NodeId broker, ClusterView view) => unreachable.Contains(broker) && WasAsked(broker, view);

    private static PartitionImage? Find(MetadataImage image, TopicIdPartition key) =>
        image.FindTopic(key.TopicId)?.Partitions.GetValueOrDefault(key.Partition);

    private bool IsCurrent(TopicIdPartition key, ClusterView view) =>
        Find(surveyed, key) is { } then && then.LeaderEpoch == Find(view.Image, key)?.LeaderEpoch;

    private bool WasAsked(NodeId broker, ClusterView view) =>
        view.IsActive(broker)
        && surveyed.Brokers.GetValueOrDefault(broker) is { IsActive: true } asked
        && asked.Epoch == view.Image.Brokers[broker].Epoch;
}

/// <summary>The log end offset of a replica, and the latest leader epoch in its log.</summary>
public sealed record ReplicaLogEnd(Uuid TopicId, int Partition, NodeId Broker, LeaderEpoch Epoch, long Offset)
{
    /// <summary>Whether the replica flushes records before it acknowledges them, and its recovery found none of them missing.</summary>
    public bool IsIntact { get; init; }

    /// <summary>Whether some records before the end offset are known to be corrupt or lost.</summary>
    public bool IsDamaged { get; init; }

    /// <summary>Whether the log cannot be opened, so that the replica cannot lead. An unknown end is <see cref="long.MaxValue"/>.</summary>
    public bool IsUnopened { get; init; }
}
