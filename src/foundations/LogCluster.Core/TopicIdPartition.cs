using System.Runtime.InteropServices;

namespace LogCluster.Core;

/// <summary>A partition of the topic with this id (KIP-516). Ordered by topic id, and then by partition.</summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct TopicIdPartition(Uuid TopicId, int Partition) : IComparable<TopicIdPartition>
{
    public int CompareTo(TopicIdPartition other) =>
        TopicId == other.TopicId ? Partition.CompareTo(other.Partition) : TopicId.CompareTo(other.TopicId);

    public override string ToString() => $"{TopicId}:{Partition}";

    public static bool operator <(TopicIdPartition left, TopicIdPartition right) => left.CompareTo(right) < 0;

    public static bool operator >(TopicIdPartition left, TopicIdPartition right) => left.CompareTo(right) > 0;

    public static bool operator <=(TopicIdPartition left, TopicIdPartition right) => left.CompareTo(right) <= 0;

    public static bool operator >=(TopicIdPartition left, TopicIdPartition right) => left.CompareTo(right) >= 0;
}
