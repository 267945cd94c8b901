using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Metadata.Images;

namespace LogCluster.Metadata.Partitions;

/// <summary>
/// Finds the partitions that a decision concerns without scanning all of them. Every applied record updates it, at a cost that does not
/// depend on the number of partitions. Its lists are sorted, so that equal states lead to equal decisions.
/// </summary>
internal sealed class PartitionIndex : IPartitionObserver
{
    private readonly SortedDictionary<NodeId, BrokerPartitions> _brokers = [];
    private readonly HashSet<TopicIdPartition> _leaderless = [];
    private readonly HashSet<TopicIdPartition> _imbalanced = [];
    private readonly HashSet<TopicIdPartition> _moving = [];

    /// <summary>The partitions that have fewer replicas than their target, by their replica count.</summary>
    private readonly SortedDictionary<int, SortedSet<TopicIdPartition>> _belowTarget = [];

    /// <summary>Partitions without a leader.</summary>
    public IReadOnlyList<TopicIdPartition> Leaderless => Sorted(_leaderless);

    /// <summary>Partitions whose leader is not the preferred one.</summary>
    public IReadOnlyList<TopicIdPartition> Imbalanced => Sorted(_imbalanced);

    /// <summary>Partitions with a reassignment in progress.</summary>
    public IReadOnlyList<TopicIdPartition> Moving => Sorted(_moving);

    /// <summary>Lists the partitions below their target replication factor, those with the fewest replicas first.</summary>
    public IEnumerable<TopicIdPartition> BelowTarget(int replicasMax) =>
        _belowTarget.TakeWhile(group => group.Key <= replicasMax).SelectMany(group => group.Value);

    public int InSyncCountOf(NodeId broker) => _brokers.TryGetValue(broker, out var partitions) ? partitions.InSync.Count : 0;

    public IReadOnlyList<TopicIdPartition> InSyncOf(NodeId broker) =>
        _brokers.TryGetValue(broker, out var partitions) ? Sorted(partitions.InSync) : [];

    /// <summary>Partitions where the broker is an eligible leader outside the ISR (KIP-966).</summary>
    public IReadOnlyList<TopicIdPartition> EligibleOf(NodeId broker) =>
        _brokers.TryGetValue(broker, out var partitions) ? Sorted(partitions.Eligible) : [];

    public bool LeadsAnyPartition(NodeId broker) => _brokers.TryGetValue(broker, out var partitions) && partitions.LeadershipCount > 0;

    public void OnChanged(Uuid topicId, int partition, PartitionImage? old, PartitionImage? now)
    {
        var key = new TopicIdPartition(topicId, partition);
        UpdateMembers(key, old?.InSyncReplicas ?? [], now?.InSyncReplicas ?? [], of => of.InSync);
        UpdateMembers(key, old?.EligibleLeaderReplicas ?? [], now?.EligibleLeaderReplicas ?? [], of => of.Eligible);
        if (old is not null && old.Leader != NodeId.None)
            Of(old.Leader).LeadershipCount--;
        if (now is not null && now.Leader != NodeId.None)
            Of(now.Leader).LeadershipCount++;
        SetMembership(_leaderless, key, now is not null && now.Leader == NodeId.None);
        SetMembership(_imbalanced, key, now is not null && now.Leader != now.PreferredLeader);
        SetMembership(_moving, key, now is { IsMoving: true });
        BelowTargetOf(old)?.Remove(key);
        BelowTargetOf(now)?.Add(key);
    }

    public void OnReset()
    {
        _brokers.Clear();
        _leaderless.Clear();
        _imbalanced.Clear();
        _moving.Clear();
        _belowTarget.Clear();
    }

    private SortedSet<TopicIdPartition>? BelowTargetOf(PartitionImage? partition)
    {
        if (partition is null || partition.Replicas.Length >= partition.TargetReplicationFactor)
            return null;
        if (!_belowTarget.TryGetValue(partition.Replicas.Length, out var group))
            _belowTarget[partition.Replicas.Length] = group = [];
        return group;
    }

    private void UpdateMembers(
        TopicIdPartition key,
        ImmutableArray<NodeId> old,
        ImmutableArray<NodeId> now,
        Func<BrokerPartitions, HashSet<TopicIdPartition>> members
    )
    {
        if (old == now)
            return;
        foreach (var broker in old)
            members(Of(broker)).Remove(key);
        foreach (var broker in now)
            members(Of(broker)).Add(key);
    }

    private BrokerPartitions Of(NodeId broker)
    {
        if (!_brokers.TryGetValue(broker, out var partitions))
            _brokers[broker] = partitions = new BrokerPartitions();
        return partitions;
    }

    private static void SetMembership(HashSet<TopicIdPartition> set, TopicIdPartition key, bool belongs)
    {
        if (belongs)
            set.Add(key);
        else
            set.Remove(key);
    }

    private static TopicIdPartition[] Sorted(HashSet<TopicIdPartition> set)
    {
        var keys = new TopicIdPartition[set.Count];
        set.CopyTo(keys);
        Array.Sort(keys);
        return keys;
    }
}

/// <summary>The index entry of one broker: its ISR and ELR memberships, and its leadership count.</summary>
internal sealed class BrokerPartitions
{
    public HashSet<TopicIdPartition> InSync { get; } = [];

    public HashSet<TopicIdPartition> Eligible { get; } = [];

    public int LeadershipCount { get; set; }
}
