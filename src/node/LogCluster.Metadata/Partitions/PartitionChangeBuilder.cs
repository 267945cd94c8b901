using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Partitions;

/// <summary>
/// Creates the record that changes a partition. Every leader election happens here. The caller sets what it wants to change: the ISR, the
/// replicas, the kind of election. The builder derives the rest: the end of a reassignment, the eligible leader replicas (KIP-966), the
/// leader, and a new leader epoch where one is needed. A leader epoch starts when the leader changes or a replica leaves the partition, but
/// not when only the ISR shrinks.
/// </summary>
internal sealed class PartitionChangeBuilder(ClusterView cluster, TopicImage topic, int index, PartitionImage old)
{
    private IReadOnlyList<NodeId> _eligible = old.EligibleLeaderReplicas;
    private bool _isUnclean;

    public Election Election { get; init; }

    public IReadOnlyList<NodeId> InSyncReplicas { get; set; } = old.InSyncReplicas;

    public IReadOnlyList<NodeId> Replicas { get; set; } = old.Replicas;

    public IReadOnlyList<NodeId> AddingReplicas { get; set; } = old.AddingReplicas;

    public IReadOnlyList<NodeId> RemovingReplicas { get; set; } = old.RemovingReplicas;

    public sbyte LeaderRecoveryState { get; init; } = old.LeaderRecoveryState;

    /// <summary>A broker whose replica may have lost records, so it is not an eligible leader.</summary>
    public NodeId UncleanReplica { get; init; } = NodeId.None;

    /// <summary>The replica with the most complete log, and whether even that log may lack committed records.</summary>
    public (NodeId Leader, bool IsUnclean)? ElectedByLog { get; init; }

    /// <summary>The directory that a broker has reported for its replica.</summary>
    public (NodeId Broker, Uuid Directory)? AssignedDirectory { get; init; }

    /// <summary>
    /// Builds the change for a restarted leader that is the only ISR member; null if nothing changes. After an unclean shutdown, it gets a
    /// new leader epoch (KIP-101). If it can commit records alone, the last known leaders are cleared, because they will lack those
    /// records.
    /// </summary>
    public static PartitionChangeRecord? Restart(ClusterView cluster, TopicImage topic, int index, bool isClean)
    {
        var (record, old) = (new PartitionChangeRecord { TopicId = topic.Id, PartitionId = index }, topic.Partitions[index]);
        if (!isClean)
            record.Leader = old.Leader.Value;
        if (!old.LastKnownEligibleLeaderReplicas.IsEmpty && cluster.MinInSyncReplicas(topic, old) <= 1)
            record.LastKnownElr = [];
        return IsEmpty(record) ? null : record;
    }

    /// <summary>
    /// Builds the change that makes the crashed sole ISR member wait for an election by logs, in a cluster without eligible leader
    /// replicas; see <see cref="PartitionImage.CrashedReplicas"/>.
    /// </summary>
    public static PartitionChangeRecord AwaitLogs(TopicImage topic, int index) =>
        new()
        {
            TopicId = topic.Id,
            PartitionId = index,
            Leader = topic.Partitions[index].Leader == NodeId.None ? PartitionChanges.LeaderUnchanged : NodeId.None.Value,
            LeaderRecoveryState = LeaderRecovery.Recovering,
        };

    /// <summary>Builds the change that puts a leaderless partition in doubt; see <see cref="PartitionImage.IsInDoubt"/>.</summary>
    public static PartitionChangeRecord Doubt(TopicImage topic, int index) =>
        new()
        {
            TopicId = topic.Id,
            PartitionId = index,
            Isr = [],
            LastKnownElr = [],
            LeaderRecoveryState = LeaderRecovery.Recovering,
        };

    /// <summary>Returns the record for all changes of the partition; null when nothing changes.</summary>
    public PartitionChangeRecord? Build()
    {
        if (CompletedReassignment.Of(Replicas, AddingReplicas, RemovingReplicas, InSyncReplicas) is { } completed)
            (Replicas, InSyncReplicas, AddingReplicas, RemovingReplicas) = (completed.Replicas, completed.InSync, [], []);
        UpdateEligible();
        var record = new PartitionChangeRecord { TopicId = topic.Id, PartitionId = index };
        Elect(record);
        // A removed replica may return with old records. The new epoch distinguishes them from later ones.
        if (record.Leader == PartitionChanges.LeaderUnchanged && old.Replicas.Any(replica => !Replicas.Contains(replica)))
            record.Leader = old.Leader.Value;
        SetEligible(record);
        SetInSync(record);
        SetLastKnown(record);
        SetReplicas(record);
        if (LeaderRecoveryState != old.LeaderRecoveryState)
            record.LeaderRecoveryState = LeaderRecoveryState;
        return IsEmpty(record) ? null : record;
    }

    /// <summary>
    /// Updates the eligible leader replicas. A replica that was in sync when the ISR fell below the minimum has every committed record,
    /// because nothing is committed below the minimum.
    /// </summary>
    private void UpdateEligible()
    {
        if (!cluster.TracksEligibleLeaders)
            return;
        _eligible =
            InSyncReplicas.Count >= cluster.MinInSyncReplicas(topic, old)
                ? []
                :
                [
                    .. _eligible
                        .Union(old.InSyncReplicas)
                        .Where(replica => !InSyncReplicas.Contains(replica) && replica != UncleanReplica && Replicas.Contains(replica))
                        .Order(),
                ];
    }

    private void Elect(PartitionChangeRecord record)
    {
        (var leader, _isUnclean) = Choose();
        if (leader == old.Leader)
            return;
        record.Leader = leader.Value;
        if (_eligible.Contains(leader))
        {
            InSyncReplicas = [leader];
            // A leader that may commit alone soon has records that the others lack.
            _eligible = cluster.MinInSyncReplicas(topic, old) <= 1 ? [] : [.. _eligible.Where(replica => replica != leader)];
        }

        if (!_isUnclean)
            return;
        // No other replica is known to match the new leader: it is alone in the ISR and recovers first.
        InSyncReplicas = [leader];
        record.Isr = [leader.Value];
        if (old.LeaderRecoveryState == LeaderRecovery.Recovered || ElectedByLog is not null)
            record.LeaderRecoveryState = LeaderRecovery.Recovering;
    }

    private (NodeId Leader, bool IsUnclean) Choose()
    {
        if (ElectedByLog is { } elected)
            return elected;
        if (!old.CrashedReplicas.IsEmpty && WaitsForLogs)
            return (NodeId.None, false);
        if (Election == Election.Preferred && IsComplete(Replicas[0]))
            return (Replicas[0], false);
        if (Outage.ElectCleanly(old.Leader, Replicas, IsComplete, cluster.Unheard.Contains) is var clean && clean != NodeId.None)
            return (clean, false);
        if (WaitsForLogs)
            return (NodeId.None, false);
        if (LastKnownLeader() is { } lastKnown)
            return (lastKnown, true);
        var active = Election switch
        {
            Election.UncleanByOperator when Replicas.All(replica => cluster.HasLost(replica, old.DirectoryOf(replica))) => First(
                cluster.IsActive
            ),
            Election.UncleanByOperator => First(CanLead),
            // A partition in doubt waits for the election by its logs.
            Election.Unclean when !old.IsInDoubt => First(CanLead),
            _ => NodeId.None,
        };
        return (active, active != NodeId.None);
    }

    /// <summary>Whether an incomplete replica must not lead yet, because it might truncate a replica that has more records.</summary>
    private bool WaitsForLogs => Election != Election.UncleanByOperator && cluster.ComparesLogs(Replicas);

    private NodeId First(Func<NodeId, bool> isFit) => Replicas.FirstOrDefault(isFit, NodeId.None);

    private bool CanLead(NodeId replica) => cluster.CanLead(replica, DirectoryOf(replica));

    /// <summary>
    /// Returns whether an active replica has all committed records: it is in the ISR, or is an eligible leader while the ISR is empty.
    /// </summary>
    private bool IsComplete(NodeId replica) =>
        (InSyncReplicas.Contains(replica) || (InSyncReplicas.Count == 0 && _eligible.Contains(replica))) && CanLead(replica);

    /// <summary>
    /// Finds the leader of last resort. When no replica is known to be complete, a replica leads that was complete before it crashed
    /// (KIP-966). A replica on a new disk has no records and cannot lead, because its old directory is gone.
    /// </summary>
    private NodeId? LastKnownLeader()
    {
        if (!cluster.TracksEligibleLeaders || InSyncReplicas.Count > 0 || _eligible.Count > 0)
            return null;
        var known = old.LastKnownEligibleLeaderReplicas.FirstOrDefault(
            replica => Replicas.Contains(replica) && CanLead(replica),
            NodeId.None
        );
        return known == NodeId.None ? null : known;
    }

    private void SetEligible(PartitionChangeRecord record)
    {
        if (record.Isr is not null || !cluster.TracksEligibleLeaders)
            _eligible = [];
        if (!_eligible.SequenceEqual(old.EligibleLeaderReplicas))
            record.EligibleLeaderReplicas = Ids(_eligible);
    }

    /// <summary>
    /// Writes the new ISR to the record. The last member remains in the ISR, unless the cluster tracks eligible leader replicas.
    /// </summary>
    private void SetInSync(PartitionChangeRecord record)
    {
        var mayBeEmpty = cluster.TracksEligibleLeaders;
        if (record.Isr is null && (InSyncReplicas.Count > 0 || mayBeEmpty) && !InSyncReplicas.SequenceEqual(old.InSyncReplicas))
            record.Isr = Ids(InSyncReplicas);
    }

    /// <summary>
    /// Remembers replicas that were complete but may have lost their latest records in a crash, the best first: the last leader, then the
    /// replica that left last. Kafka remembers only the last leader, and so loses the partition with the disk of that one broker. The list
    /// is cleared once enough replicas are in sync to commit more, and one of them is certainly alive.
    /// </summary>
    private void SetLastKnown(PartitionChangeRecord record)
    {
        var known = cluster.TracksEligibleLeaders && !_isUnclean ? LastKnown(record).ToList() : [];
        if (!known.SequenceEqual(old.LastKnownEligibleLeaderReplicas))
            record.LastKnownElr = Ids(known);
    }

    private IEnumerable<NodeId> LastKnown(PartitionChangeRecord record)
    {
        var inSync = record.Isr is { } changed ? [.. changed.Select(id => new NodeId(id))] : old.InSyncReplicas;
        if (inSync.Length >= cluster.MinInSyncReplicas(topic, old) && !inSync.All(cluster.Unheard.Contains))
            return [];
        IEnumerable<NodeId> known = old.LastKnownEligibleLeaderReplicas;
        // While there was a leader, it may have committed more with the replicas that left later.
        if (old.InSyncReplicas.Contains(UncleanReplica) || old.EligibleLeaderReplicas.Contains(UncleanReplica))
            known = old.Leader == NodeId.None ? known.Append(UncleanReplica) : known.Prepend(UncleanReplica);
        if (inSync.IsEmpty && LastLeader is { } last)
            known = known.Prepend(last);
        var hasLeader = (record.Leader == PartitionChanges.LeaderUnchanged ? old.Leader.Value : record.Leader) != NodeId.None.Value;
        return known
            .Distinct()
            .Where(replica => Replicas.Contains(replica) && !inSync.Contains(replica) && !(hasLeader && _eligible.Contains(replica)));
    }

    /// <summary>
    /// The current leader or, in a leaderless partition, the sole ISR member, which was the last leader; null if there is neither.
    /// </summary>
    private NodeId? LastLeader =>
        old.Leader != NodeId.None ? old.Leader
        : old.LastKnownEligibleLeaderReplicas.IsEmpty && old.InSyncReplicas is [var only] ? only
        : null;

    private void SetReplicas(PartitionChangeRecord record)
    {
        var directories = Replicas.Select(DirectoryOf).ToList();
        if (!directories.SequenceEqual(old.Replicas.Select(old.DirectoryOf)))
            record.Directories = directories;
        if (!Replicas.SequenceEqual(old.Replicas))
            record.Replicas = Ids(Replicas);
        if (!RemovingReplicas.SequenceEqual(old.RemovingReplicas))
            record.RemovingReplicas = Ids(RemovingReplicas);
        if (!AddingReplicas.SequenceEqual(old.AddingReplicas))
            record.AddingReplicas = Ids(AddingReplicas);
    }

    private Uuid DirectoryOf(NodeId replica) =>
        AssignedDirectory is { } assigned && assigned.Broker == replica ? assigned.Directory
        : old.Replicas.Contains(replica) && !HasNewDirectory(replica) ? old.DirectoryOf(replica)
        : cluster.DefaultDirectoryOf(replica);

    /// <summary>
    /// Returns whether a replica requires a new directory assignment: it joins the ISR or wins an unclean election, but its old directory
    /// is gone. Without a new assignment, the broker could never lead the partition again.
    /// </summary>
    private bool HasNewDirectory(NodeId replica) =>
        InSyncReplicas.Contains(replica)
        && (_isUnclean || !old.InSyncReplicas.Contains(replica))
        && cluster.Image.Brokers.TryGetValue(replica, out var broker)
        && !DirectoryIds.IsOnline(old.DirectoryOf(replica), broker.LogDirectories);

    private static bool IsEmpty(PartitionChangeRecord record) =>
        record
            is {
                    Isr: null,
                    Leader: PartitionChanges.LeaderUnchanged,
                    Replicas: null,
                    RemovingReplicas: null,
                    AddingReplicas: null,
                    LeaderRecoveryState: -1
                }
                and { Directories: null, EligibleLeaderReplicas: null, LastKnownElr: null };

    private static List<int> Ids(IEnumerable<NodeId> nodes) => [.. nodes.Select(node => node.Value)];
}

/// <summary>The election types, which determine the replicas that may become leader. The strictest type comes first.</summary>
internal enum Election
{
    /// <summary>The leader stays if it can. Otherwise the first replica that has every committed record takes over.</summary>
    Online,

    /// <summary>As <see cref="Online"/>, but the preferred leader comes before the present one (KIP-183).</summary>
    Preferred,

    /// <summary>
    /// As <see cref="Online"/>, but if no complete replica is left, an active one leads and records may be lost (KIP-460).
    /// </summary>
    Unclean,

    /// <summary>
    /// As <see cref="Unclean"/>, but at an operator's request, so also with an empty log when the directories of all replicas are gone. The
    /// controller cannot tell whether they are lost, or only not mounted.
    /// </summary>
    UncleanByOperator,
}

/// <summary>The result of a reassignment that is complete (KIP-455).</summary>
internal readonly record struct CompletedReassignment(List<NodeId> Replicas, List<NodeId> InSync)
{
    /// <summary>
    /// Returns the final replicas and ISR once a reassignment can complete; null if none is in progress or the old replicas are still
    /// required. As in Kafka, all new replicas must be in sync, so that the ISR does not shrink. Reducing the replication factor requires
    /// all remaining replicas to be in sync.
    /// </summary>
    public static CompletedReassignment? Of(
        IReadOnlyList<NodeId> replicas,
        IReadOnlyList<NodeId> adding,
        IReadOnlyList<NodeId> removing,
        IReadOnlyList<NodeId> inSync
    )
    {
        if (adding.Count + removing.Count == 0)
            return null;
        var staying = replicas.Where(replica => !removing.Contains(replica)).ToList();
        var stayingInSync = inSync.Where(replica => !removing.Contains(replica)).ToList();
        var awaited = adding.Count < removing.Count ? staying : adding;
        return stayingInSync.Count > 0 && awaited.All(stayingInSync.Contains) ? new CompletedReassignment(staying, stayingInSync) : null;
    }
}
