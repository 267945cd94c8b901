using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.StateMachines;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Elects leaders for partitions without a replica that is known to be complete, as the unclean recovery of KIP-966 does. The log with the
/// latest epoch, and among those the longest, has every committed record that is left. The wait for logs depends on the partition's state:
/// <list type="bullet">
/// <item>In doubt (<see cref="PartitionImage.IsInDoubt"/>): any replica may have the best log, so all registered replicas report.</item>
/// <item>
/// Crashed (<see cref="PartitionImage.CrashedReplicas"/>): a crashed replica that reports an intact log is still complete, so no other
/// report is required. If no crashed replica does, the partition is in doubt. That is stored, because a restart forgets the damage.
/// </item>
/// </list>
/// </summary>
internal static class ElectionByLogs
{
    /// <summary>Returns the active brokers with a replica of a partition that awaits the reports of its logs.</summary>
    public static List<BrokerImage> BrokersToSurvey(ControllerState state)
    {
        var view = state.View;
        var replicas = Awaiting(state).SelectMany(waiting => waiting.Topic.Partitions[waiting.Index].Replicas);
        return [.. replicas.Distinct().Where(view.IsActive).Order().Select(id => view.Image.Brokers[id])];
    }

    public static MetadataDecision<NoReply> Decide(ControllerState state, SurveyedLogEnds survey)
    {
        var view = state.View;
        state.LogEnds = survey;
        var changes = Awaiting(state).Select(waiting => Elect(view, waiting.Topic, waiting.Index, survey));
        return new(default, [.. changes.OfType<IMetadataRecord>().Take(PartitionSweep.RecordsMax)]);
    }

    /// <summary>
    /// Elects the best of the replicas that have reported, at an operator's request. Returns null if there is none, or if the partition
    /// does not await its logs.
    /// </summary>
    public static PartitionChangeRecord? ElectWithoutWaiting(ClusterView view, TopicImage topic, int index, IEnumerable<ReplicaLogEnd> ends)
    {
        var partition = topic.Partitions[index];
        if (!view.AwaitsLogs(topic, partition))
            return null;
        var hasAnyDisk = partition.Replicas.Any(replica => view.CanLead(replica, partition.DirectoryOf(replica)));
        var best = BestOf(view, partition, ends, acceptsNewDisk: !hasAnyDisk);
        return Change(view, topic, index, best, isUnclean: !partition.IsInDoubt);
    }

    private static IEnumerable<(TopicImage Topic, int Index)> Awaiting(ControllerState state)
    {
        var view = state.View;
        return from key in state.Index.Leaderless
            let topic = view.Image.FindTopic(key.TopicId)!
            where view.AwaitsLogs(topic, topic.Partitions[key.Partition])
            select (topic, key.Partition);
    }

    private static PartitionChangeRecord? Elect(ClusterView view, TopicImage topic, int index, SurveyedLogEnds survey)
    {
        var partition = topic.Partitions[index];
        var ends = survey.Of(new(topic.Id, index), view).ToList();
        var best = BestOf(view, partition, ends, acceptsNewDisk: false);
        // A replica on a new disk reports an empty log. One whose directory is offline reports nothing, and may have the best log.
        var missing = partition.Replicas.Where(view.Image.Brokers.ContainsKey).Except(ends.Select(end => end.Broker)).ToList();
        if (partition.IsInDoubt)
            return missing.Count == 0 ? Change(view, topic, index, best, isUnclean: false) : null;

        // A disk that is not mounted looks like a new one, so only an operator gives up all the disks that were complete.
        var crashed = partition.CrashedReplicas.Where(replica => HasDisk(view, partition, replica)).ToList();
        foreach (var replica in crashed)
        {
            // A firewall between the controller and the brokers must not keep the partition offline.
            if (survey.IsUnreachable(replica, view))
                return Change(view, topic, index, replica, isUnclean: true);
            if (missing.Contains(replica))
                return null;
            if (ends.Exists(end => end.Broker == replica && end.IsIntact))
                return Change(view, topic, index, best, isUnclean: false);
        }

        if (crashed.Count == 0)
            return null;
        if (missing.TrueForAll(replica => survey.IsUnreachable(replica, view)))
            return Change(view, topic, index, best, isUnclean: true);
        // An active broker reports within moments. A Kafka controller would never elect a leader for a partition in doubt.
        var waitsLong = !missing.TrueForAll(view.IsActive) && view.Image.IsFinalizedAt(MigrationLevel.Target);
        return waitsLong ? PartitionChangeBuilder.Doubt(topic, index) : null;
    }

    private static bool HasDisk(ClusterView view, PartitionImage partition, NodeId replica) =>
        partition.Replicas.Contains(replica)
        && view.Image.Brokers.TryGetValue(replica, out var broker)
        && DirectoryIds.IsOnline(partition.DirectoryOf(replica), broker.LogDirectories);

    /// <summary>Returns the replica with the most complete of these logs; null if there is none.</summary>
    /// <param name="acceptsNewDisk">Whether an empty log on a new disk may lead. The old disk may only be unmounted.</param>
    private static NodeId? BestOf(ClusterView view, PartitionImage partition, IEnumerable<ReplicaLogEnd> ends, bool acceptsNewDisk)
    {
        var candidates = ends.Where(end => acceptsNewDisk || end.Offset > 0 || !view.HasLost(end.Broker, partition.DirectoryOf(end.Broker)))
            .ToList();
        // A log whose records were all deleted has no epoch. Only committed records are deleted, so every shorter log is behind it.
        var offsetMin = candidates.Where(end => end.Epoch == LeaderEpoch.None).Select(end => end.Offset).DefaultIfEmpty().Max();
        return candidates
            .Where(end => end.Offset >= offsetMin)
            .MaxBy(end => (end.Epoch.Value, end.Offset, end.IsIntact, -partition.Replicas.IndexOf(end.Broker)))
            ?.Broker;
    }

    private static PartitionChangeRecord? Change(ClusterView view, TopicImage topic, int index, NodeId? leader, bool isUnclean) =>
        leader is { } elected
            ? new PartitionChangeBuilder(view, topic, index, topic.Partitions[index])
            {
                ElectedByLog = (elected, isUnclean),
                InSyncReplicas = [elected],
                LeaderRecoveryState = isUnclean ? LeaderRecovery.Recovering : LeaderRecovery.Recovered,
            }.Build()
            : null;
}

/// <summary>
/// The log end offsets collected in one survey. A report is valid only until its broker registers again, possibly with another log, or its
/// partition has had a leader. Immutable.
/// </summary>
/// <param name="surveyed">The survey asked the active brokers of this image.</param>
/// <param name="unreachable">The brokers that have not responded to any recent survey.</param>
internal sealed class SurveyedLogEnds(MetadataImage surveyed, IEnumerable<ReplicaLogEnd> ends, IReadOnlyList<NodeId> unreachable)
{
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
}
