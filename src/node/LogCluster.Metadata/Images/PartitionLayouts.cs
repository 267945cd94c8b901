using LogCluster.Metadata.Configuration;
using LogCluster.Rules;

namespace LogCluster.Metadata.Images;

/// <summary>Converts the metadata to the input of an <see cref="Outage"/>. Pure.</summary>
public static class PartitionLayouts
{
    public static IEnumerable<PartitionLayout> Of(MetadataImage image, NodeConfig node) =>
        from topic in image.Topics.Values
        let minInSync = new MinInSync(image, node, topic.Name)
        from partition in topic.Partitions
        select new PartitionLayout(
            new(topic.Name, partition.Key),
            partition.Value.Leader,
            partition.Value.Replicas,
            partition.Value.InSyncReplicas,
            minInSync.Of(partition.Value)
        );
}
