using LogCluster.Core;

namespace LogCluster.Node.Replication;

/// <summary>A queue that has each partition at most once. Not thread-safe.</summary>
internal sealed class PartitionQueue
{
    private readonly Queue<TopicIdPartition> _order = new();
    private readonly HashSet<TopicIdPartition> _members = [];

    public int Count => _order.Count;

    public void Add(TopicIdPartition partition)
    {
        if (_members.Add(partition))
            _order.Enqueue(partition);
    }

    public TopicIdPartition Take()
    {
        var partition = _order.Dequeue();
        _members.Remove(partition);
        return partition;
    }
}
