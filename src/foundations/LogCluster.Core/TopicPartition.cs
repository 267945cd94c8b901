namespace LogCluster.Core;

/// <summary>
/// Identifies a partition by topic name and index. Sorts by ordinal name, then index, so that iteration is deterministic in the simulator.
/// </summary>
public readonly record struct TopicPartition(string Topic, int Partition) : IComparable<TopicPartition>
{
    public int CompareTo(TopicPartition other)
    {
        var byTopic = string.CompareOrdinal(Topic, other.Topic);
        return byTopic != 0 ? byTopic : Partition.CompareTo(other.Partition);
    }

    /// <summary>Formats the partition as <c>topic-partition</c>, as in directory names.</summary>
    public override string ToString() => $"{Topic}-{Partition}";

    public static bool operator <(TopicPartition left, TopicPartition right) => left.CompareTo(right) < 0;

    public static bool operator >(TopicPartition left, TopicPartition right) => left.CompareTo(right) > 0;

    public static bool operator <=(TopicPartition left, TopicPartition right) => left.CompareTo(right) <= 0;

    public static bool operator >=(TopicPartition left, TopicPartition right) => left.CompareTo(right) >= 0;
}

/// <summary>The <c>node.id</c> of a broker or controller; -1 means none.</summary>
public readonly record struct NodeId(int Value) : IComparable<NodeId>
{
    public static readonly NodeId None = new(-1);

    public int CompareTo(NodeId other) => Value.CompareTo(other.Value);

    public override string ToString() => Value.ToString();

    public static bool operator <(NodeId left, NodeId right) => left.Value < right.Value;

    public static bool operator >(NodeId left, NodeId right) => left.Value > right.Value;

    public static bool operator <=(NodeId left, NodeId right) => left.Value <= right.Value;

    public static bool operator >=(NodeId left, NodeId right) => left.Value >= right.Value;
}

/// <summary>The number of leader changes of a partition; -1 if unknown.</summary>
public readonly record struct LeaderEpoch(int Value) : IComparable<LeaderEpoch>
{
    /// <summary>
    /// The amount added to each epoch after metadata loss. It exceeds the leader changes that a controller could miss during weeks of
    /// downtime.
    /// </summary>
    public const int RecoveryLeap = 1_000_000;

    public static readonly LeaderEpoch None = new(-1);

    public int CompareTo(LeaderEpoch other) => Value.CompareTo(other.Value);

    public override string ToString() => Value.ToString();

    public static bool operator <(LeaderEpoch left, LeaderEpoch right) => left.Value < right.Value;

    public static bool operator >(LeaderEpoch left, LeaderEpoch right) => left.Value > right.Value;

    public static bool operator <=(LeaderEpoch left, LeaderEpoch right) => left.Value <= right.Value;

    public static bool operator >=(LeaderEpoch left, LeaderEpoch right) => left.Value >= right.Value;
}

/// <summary>An offset and the leader epoch of the record there (KIP-101).</summary>
public readonly record struct OffsetAndEpoch(long Offset, LeaderEpoch Epoch)
{
    /// <summary>
    /// Returns whether this log end is at least as up to date as another, comparing epochs and then offsets (Raft, 5.4.1).
    /// </summary>
    public bool Reaches(OffsetAndEpoch other) => Epoch > other.Epoch || (Epoch == other.Epoch && Offset >= other.Offset);

    public override string ToString() => $"{Offset}@{Epoch}";
}

/// <summary>Arranges partitions in the layout that Kafka protocol messages use.</summary>
public static class TopicPartitions
{
    public static List<(string Topic, List<int> Indexes)> ByTopic(this IEnumerable<TopicPartition> partitions) =>
        [.. partitions.GroupBy(id => id.Topic, id => id.Partition, (topic, indexes) => (topic, indexes.ToList()), StringComparer.Ordinal)];
}
