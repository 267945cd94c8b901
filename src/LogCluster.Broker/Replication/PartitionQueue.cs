using System.Runtime.InteropServices;
using LogCluster.Core;

namespace LogCluster.Broker.Replication;

/// <summary>A queue that has each partition at most once. Not thread-safe.</summary>
internal sealed class PartitionQueue
{
    private readonly Queue<PartitionId> _order = new();
    private readonly HashSet<PartitionId> _members = [];

    public int Count => _order.Count;

    public void Add(PartitionId partition)
    {
        if (_members.Add(partition))
            _order.Enqueue(partition);
    }

    public PartitionId Take()
    {
        var partition = _order.Dequeue();
        _members.Remove(partition);
        return partition;
    }
}

/// <summary>A partition, named by the id of its topic.</summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct PartitionId(Uuid TopicId, int Partition) : IComparable<PartitionId>
{
    public int CompareTo(PartitionId other) =>
        TopicId == other.TopicId ? Partition.CompareTo(other.Partition) : TopicId.CompareTo(other.TopicId);
}
