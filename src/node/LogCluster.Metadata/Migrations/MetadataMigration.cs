using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Migrations;

/// <summary>
/// Converts the metadata of releases 0.9.0 and 0.10.0, which is below <see cref="ReleaseLevel.V011"/>. The controller appends these records
/// in the batch that raises the level. A crash therefore leaves either the old metadata, which is converted again, or the new. Pure.
/// </summary>
public static class MetadataMigration
{
    /// <summary>The <c>logcluster.version</c> of release 0.10.0. Release 0.9.0 has level 0, like a cluster that Kafka created.</summary>
    private const short Release010Level = 1;

    /// <summary>Explains why a node stops if a controller has registered it without converting the metadata first.</summary>
    public const string MixedClusterFault =
        "The cluster has logcluster.version 1, and its active controller runs LogCluster 0.11.0 or older. A rolling upgrade from that "
        + "version is not supported: stop all nodes, upgrade them, and then start them.";

    /// <summary>
    /// Returns whether a controller must convert the metadata before it accepts any command. At level 0, it waits until no node runs Kafka.
    /// </summary>
    public static bool IsRequiredAtStart(MetadataImage image) => image.OwnLevel == Release010Level;

    /// <summary>Returns the records that must accompany a raise of <c>logcluster.version</c>; none if the metadata is current.</summary>
    internal static IEnumerable<IMetadataRecord> RecordsOf(MetadataImage image, NodeConfig config) =>
        image.IsFinalizedAt(ReleaseLevel.V011)
            ? []
            : [.. PermissionMigration.RecordsOf(image.Acls, image.Credentials, config), .. FlushQueueStates(image)];

    /// <summary>Release 0.9.0 declared queues without enabling flushes of their state, so a power failure could lose it.</summary>
    private static IEnumerable<IMetadataRecord> FlushQueueStates(MetadataImage image)
    {
        const string FlushKey = "flush.policy";
        var states = ConfigResource.Topic("__share_group_state");
        if (
            image.FindTopic("__amqp_topology") is not null
            && image.FindTopic(states.Name) is not null
            && !image.ConfigsOf(states).ContainsKey(FlushKey)
        )
            yield return states.ToRecord(FlushKey, "group");
    }
}
