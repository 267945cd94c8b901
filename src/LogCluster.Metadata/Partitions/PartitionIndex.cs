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
    private readonly HashSet<PartitionKey> _leaderless = [];
    private readonly HashSet<PartitionKey> _imbalanced = [];
    private readonly HashSet<PartitionKey> _moving = [];

    /// <summary>Partitions without a leader.</summary>
    public IReadOnlyList<PartitionKey> Leaderless => Sorted(_leaderless);

    /// <summary>Partitions whose leader is not the preferred one.</summary>
    public IReadOnlyList<PartitionKey> Imbalanced => Sorted(_imbalanced);

    /// <summary>Partitions with a reassignment in progress.</summary>
    public IReadOnlyList<PartitionKey> Moving => Sorted(_moving);

    public IReadOnlyList<PartitionKey> InSyncOf(NodeId broker) =>
        _brokers.TryGetValue(broker, out var partitions) ? Sorted(partitions.InSync) : [];

    /// <summary>Partitions where the broker is an eligible leader outside the ISR (KIP-966).</summary>
    public IReadOnlyList<PartitionKey> EligibleOf(NodeId broker) =>
        _brokers.TryGetValue(broker, out var partitions) ? Sorted(partitions.Eligible) : [];

    public bool LeadsAnyPartition(NodeId broker) => _brokers.TryGetValue(broker, out var partitions) && partitions.LeadershipCount > 0;

    public void OnChanged(Uuid topicId, int partition, PartitionImage? old, PartitionImage? now)
    {
        var key = new PartitionKey(topicId, partition);
        UpdateMembers(key, old?.InSyncReplicas ?? [], now?.InSyncReplicas ?? [], of => of.InSync);
        UpdateMembers(key, old?.EligibleLeaderReplicas ?? [], now?.EligibleLeaderReplicas ?? [], of => of.Eligible);
        if (old is not null && old.Leader != NodeId.None)
            Of(old.Leader).LeadershipCount--;
        if (now is not null && now.Leader != NodeId.None)
            Of(now.Leader).LeadershipCount++;
        SetMembership(_leaderless, key, now is not null && now.Leader == NodeId.None);
        SetMembership(_imbalanced, key, now is not null && now.Leader != now.PreferredLeader);
        SetMembership(_moving, key, now is { IsMoving: true });
    }

    public void OnReset()
    {
        _brokers.Clear();
        _leaderless.Clear();
        _imbalanced.Clear();
        _moving.Clear();
    }

    private void UpdateMembers(
        PartitionKey key,
        ImmutableArray<NodeId> old,
        ImmutableArray<NodeId> now,
        Func<BrokerPartitions, HashSet<PartitionKey>> members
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

    private static void SetMembership(HashSet<PartitionKey> set, PartitionKey key, bool belongs)
    {
        if (belongs)
            set.Add(key);
        else
            set.Remove(key);
    }

    private static PartitionKey[] Sorted(HashSet<PartitionKey> set)
    {
        var keys = new PartitionKey[set.Count];
        set.CopyTo(keys);
        Array.Sort(keys);
        return keys;
    }
}

/// <summary>A partition, identified by the id of its topic.</summary>
internal readonly record struct PartitionKey(Uuid TopicId, int Partition) : IComparable<PartitionKey>
{
    public int CompareTo(PartitionKey other)
    {
        var byTopic = TopicId.CompareTo(other.TopicId);
        return byTopic != 0 ? byTopic : Partition.CompareTo(other.Partition);
    }
}

/// <summary>The partitions that concern one broker.</summary>
internal sealed class BrokerPartitions
{
    public HashSet<PartitionKey> InSync { get; } = [];

    public HashSet<PartitionKey> Eligible { get; } = [];

    public int LeadershipCount { get; set; }
}
