using LogCluster.Core;
using LogCluster.Metadata.Images;

namespace LogCluster.Metadata.Partitions;

/// <summary>The partition leader changes between two metadata images. Each list is sorted by topic and partition for display.</summary>
/// <param name="Moved">Partitions with another leader, such as <c>orders-0 (1 to 2)</c>.</param>
/// <param name="Offline">Partitions that lost their leader and have no other.</param>
/// <param name="Online">Partitions that have a leader again.</param>
public sealed record LeaderChanges(IReadOnlyList<string> Moved, IReadOnlyList<TopicPartition> Offline, IReadOnlyList<string> Online)
{
    public static LeaderChanges Between(MetadataImage old, MetadataImage current)
    {
        var (moved, offline, online) = (new List<string>(), new List<TopicPartition>(), new List<string>());
        if (ReferenceEquals(old.Topics, current.Topics))
            return new LeaderChanges(moved, offline, online);
        foreach (var (name, topic) in current.Topics)
        {
            if (!old.Topics.TryGetValue(name, out var before) || ReferenceEquals(before, topic) || before.Id != topic.Id)
                continue;
            foreach (var (index, partition) in topic.Partitions)
            {
                if (!before.Partitions.TryGetValue(index, out var former) || partition.Leader == former.Leader)
                    continue;
                var id = new TopicPartition(name, index);
                if (partition.Leader == NodeId.None)
                    offline.Add(id);
                else if (former.Leader == NodeId.None)
                    online.Add($"{id} ({partition.Leader})");
                else
                    moved.Add($"{id} ({former.Leader} to {partition.Leader})");
            }
        }

        return new LeaderChanges(moved, offline, online);
    }
}
