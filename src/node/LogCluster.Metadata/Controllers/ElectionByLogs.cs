using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.StateMachines;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Elects leaders for partitions without an active replica that is known to be complete, as the unclean recovery of KIP-966 does. The log
/// with the latest epoch, and among those the longest, has every committed record that is left. The wait for logs depends on the partition:
/// <list type="bullet">
/// <item>In doubt (<see cref="PartitionImage.IsInDoubt"/>): any replica may have the best log, so all registered replicas report.</item>
/// <item>An unclean election, for a topic that allows it or for an operator, waits only for the active replicas.</item>
/// <item>Once the reports include a complete log (<see cref="IncludeCompleteLog"/>), even an eligible leader is not awaited.</item>
/// <item>
/// Crashed (<see cref="PartitionImage.CrashedReplicas"/>): a crashed replica that reports an intact log is still complete, so no other
/// report is required. If no crashed replica does, the partition is in doubt. That is stored, because a restart forgets the damage.
/// </item>
/// </list>
/// A log that cannot be opened never leads. If it may have committed records that the other logs lack, only an unclean election proceeds.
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

    /// <summary>Returns whether an unclean election would now overlook the log of an active replica.</summary>
    public static bool ExpectsReports(ControllerState state)
    {
        var view = state.View;
        return Awaiting(state)
            .Where(waiting => waiting.Topic.Partitions[waiting.Index].Replicas.Any(view.IsActive))
            .Any(waiting => state.LogEnds?.IsFinal(new(waiting.Topic.Id, waiting.Index), view) != true);
    }

    public static MetadataDecision<NoReply> Decide(ControllerState state, SurveyedLogEnds survey)
    {
        var view = state.View;
        survey.Follow(state.LogEnds, Awaiting(state).Select(waiting => new TopicIdPartition(waiting.Topic.Id, waiting.Index)), view);
        state.LogEnds = survey;
        var changes = Awaiting(state).Select(waiting => Elect(view, waiting.Topic, waiting.Index, survey));
        return new(default, [.. changes.OfType<IMetadataRecord>().Take(PartitionSweep.RecordsMax)]);
    }

    /// <summary>Elects the best of the replicas that have reported, at an operator's request. Returns null if none can lead.</summary>
    public static PartitionChangeRecord? ElectWithoutWaiting(ClusterView view, TopicImage topic, int index, List<ReplicaLogEnd> ends)
    {
        var partition = topic.Partitions[index];
        var hasAnyDisk = partition.Replicas.Any(replica => CanLead(view, partition, replica));
        var hasLostAll = partition.Replicas.All(replica => view.HasLost(replica, partition.DirectoryOf(replica)));
        var hasCompleteReplica = !partition.IsInDoubt && partition.CrashedReplicas.IsEmpty;
        var best = BestOf(view, partition, ends, acceptsNewDisk: hasLostAll || (!hasAnyDisk && !hasCompleteReplica));
        var leader = best?.Broker
            ?? FirstSilent(partition, ends, replica => hasLostAll ? view.IsActive(replica) : CanLead(view, partition, replica));
        return Change(view, topic, index, leader, isUnclean: !partition.IsInDoubt || best is not { IsDamaged: false });
    }

    private static IEnumerable<(TopicImage Topic, int Index)> Awaiting(ControllerState state)
    {
        var view = state.View;
        return from key in state.Index.Leaderless
            let topic = view.Image.FindTopic(key.TopicId)!
            where view.AwaitsLogs(topic.Partitions[key.Partition])
            select (topic, key.Partition);
    }

    private static PartitionChangeRecord? Elect(ClusterView view, TopicImage topic, int index, SurveyedLogEnds survey)
    {
        var partition = topic.Partitions[index];
        var ends = survey.Of(new(topic.Id, index), view).ToList();
        // A replica on a new disk reports an empty log. One whose directory is offline reports nothing, and may have the best log.
        var missing = partition.Replicas.Where(view.Image.Brokers.ContainsKey).Except(ends.Select(end => end.Broker)).ToList();
        if (partition.IsInDoubt)
            return missing.Count == 0 ? ElectBest(isUnclean: false) : null;
        if (IncludeCompleteLog(view, topic, partition, ends))
            return ElectUndamaged();
        if (view.AllowsUncleanElection(topic))
            return survey.IsFinal(new(topic.Id, index), view) ? ElectUncleanly(view, topic, index, ends) : null;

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
                return ElectUndamaged();
        }

        if (crashed.Count == 0)
            return null;
        if (missing.TrueForAll(replica => survey.IsUnreachable(replica, view)))
            return ElectBest(isUnclean: true);
        // An active broker reports within moments. A Kafka controller would never elect a leader for a partition in doubt.
        var waitsLong = !missing.TrueForAll(view.IsActive) && view.Image.IsFinalizedAt(MigrationLevel.Target);
        return waitsLong ? PartitionChangeBuilder.Doubt(topic, index) : null;

        // An intact log is complete, so a longer damaged log has only uncommitted records to offer.
        PartitionChangeRecord? ElectUndamaged() =>
            Change(view, topic, index, BestOf(view, partition, ends.Where(end => !end.IsDamaged))?.Broker, isUnclean: false);

        PartitionChangeRecord? ElectBest(bool isUnclean) =>
            BestOf(view, partition, ends) is { } best && !ends.Exists(end => end.IsUnopened && MayExceed(end, best))
                ? Change(view, topic, index, best.Broker, isUnclean || best.IsDamaged)
                : null;
    }

    /// <summary>
    /// Returns whether an intact log among the reports has every committed record. The last ISR that could commit had at least
    /// min.insync.replicas members, and each is now an eligible or last known leader. If fewer of those lack an intact report, then one
    /// member has sent it.
    /// </summary>
    private static bool IncludeCompleteLog(ClusterView view, TopicImage topic, PartitionImage partition, List<ReplicaLogEnd> ends)
    {
        var candidates = partition.EligibleLeaderReplicas.Union(partition.LastKnownEligibleLeaderReplicas).ToList();
        var intactCount = ends.Count(end => end.IsIntact && candidates.Contains(end.Broker) && HasDisk(view, partition, end.Broker));
        return partition.InSyncReplicas.IsEmpty
            && intactCount > 0
            && candidates.Count - intactCount < view.MinInSyncReplicas(topic, partition);
    }

    /// <summary>Returns whether an unopened log may have more records. Its epoch may be too low, so its length counts on its own.</summary>
    private static bool MayExceed(ReplicaLogEnd unopened, ReplicaLogEnd best) =>
        unopened.Offset > best.Offset || (best.Epoch != LeaderEpoch.None && unopened.Epoch > best.Epoch);

    private static PartitionChangeRecord? ElectUncleanly(ClusterView view, TopicImage topic, int index, List<ReplicaLogEnd> ends)
    {
        var partition = topic.Partitions[index];
        var best = BestOf(view, partition, ends.Where(end => CanLead(view, partition, end.Broker)));
        var leader = best?.Broker ?? FirstSilent(partition, ends, replica => CanLead(view, partition, replica));
        return Change(view, topic, index, leader, isUnclean: true);
    }

    /// <summary>
    /// Returns the leader of last resort: a suitable replica that has not reported, as behind a firewall; otherwise null.
    /// </summary>
    private static NodeId? FirstSilent(PartitionImage partition, List<ReplicaLogEnd> ends, Func<NodeId, bool> isFit) =>
        partition
            .CrashedReplicas.Union(partition.Replicas)
            .Intersect(partition.Replicas)
            .Except(ends.Select(end => end.Broker))
            .Where(isFit)
            .Cast<NodeId?>()
            .FirstOrDefault();

    private static bool CanLead(ClusterView view, PartitionImage partition, NodeId replica) =>
        view.CanLead(replica, partition.DirectoryOf(replica));

    private static bool HasDisk(ClusterView view, PartitionImage partition, NodeId replica) =>
        partition.Replicas.Contains(replica)
        && view.Image.Brokers.TryGetValue(replica, out var broker)
        && DirectoryIds.IsOnline(partition.DirectoryOf(replica), broker.LogDirectories);

    /// <summary>Returns the most complete of these logs that can be opened; null if there is none.</summary>
    /// <param name="acceptsNewDisk">Whether an empty log on a new disk may lead. The old disk may only be unmounted.</param>
    private static ReplicaLogEnd? BestOf(
        ClusterView view,
        PartitionImage partition,
        IEnumerable<ReplicaLogEnd> ends,
        bool acceptsNewDisk = false
    )
    {
        var candidates = ends.Where(end => !end.IsUnopened)
            .Where(end => acceptsNewDisk || end.Offset > 0 || !view.HasLost(end.Broker, partition.DirectoryOf(end.Broker)))
            .ToList();
        // A log whose records were all deleted has no epoch. Only committed records are deleted, so every shorter log is behind it.
        var offsetMin = candidates.Where(end => end.Epoch == LeaderEpoch.None).Select(end => end.Offset).DefaultIfEmpty().Max();
        return candidates
            .Where(end => end.Offset >= offsetMin)
            .MaxBy(end => (end.Epoch.Value, end.Offset, end.IsIntact, !end.IsDamaged, -partition.Replicas.IndexOf(end.Broker)));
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
