using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// The rules that eligible leader replicas (KIP-966) impose on min.insync.replicas. Controller and brokers must use the same value, so it
/// is stored in the metadata. Changing the value invalidates the tracked replicas, because it defined which of them were complete.
/// </summary>
internal static class EligibleLeaders
{
    /// <summary>
    /// Returns the records required to enable eligible leader replicas. They set a cluster-wide min.insync.replicas, and remove per-broker
    /// overrides.
    /// </summary>
    public static IEnumerable<IMetadataRecord> RecordsToEnable(
        MetadataImage image,
        NodeConfig config,
        IEnumerable<FeatureLevelRecord> levels,
        bool storesOrigin
    )
    {
        if (levels.All(level => level.Name != ClusterView.EligibleLeaderReplicas || level.FeatureLevel == 0))
            yield break;
        if (!image.ConfigsOf(ConfigResource.AllBrokers).ContainsKey(MinInSync.Key))
            yield return StoredMinInSync.First(image, config, storesOrigin);
        foreach (var (resource, configs) in image.Configs)
        {
            if (resource.Type == ConfigResource.BrokerType && resource.Name.Length > 0 && configs.ContainsKey(MinInSync.Key))
                yield return resource.ToRecord(MinInSync.Key, null);
        }
    }

    /// <summary>
    /// Returns an error message if a broker configuration change conflicts with eligible leader replicas; otherwise null.
    /// </summary>
    public static string? FaultOf(MetadataImage image, ConfigResource broker, SortedDictionary<string, string> values)
    {
        if (!IsEnabled(image))
            return null;
        var old = image.ConfigsOf(broker).GetValueOrDefault(MinInSync.Key);
        var now = values.GetValueOrDefault(MinInSync.Key);
        if (broker.Name.Length > 0 && now != old)
            return "Broker-level min.insync.replicas cannot be altered while ELR is enabled.";
        return broker.Name.Length == 0 && now is null && old is not null
            ? "Cluster-level min.insync.replicas cannot be removed while ELR is enabled."
            : null;
    }

    /// <summary>
    /// Builds the record that clears eligible leader replicas after a min.insync.replicas change: for one topic, or for all after a
    /// cluster-wide change.
    /// </summary>
    public static IMetadataRecord? RecordAfterChange(MetadataImage image, ConfigResource resource, string key)
    {
        if (key != MinInSync.Key || !IsEnabled(image))
            return null;
        return resource.Type switch
        {
            ConfigResource.TopicType => new ClearElrRecord { TopicName = resource.Name },
            ConfigResource.BrokerType => new ClearElrRecord { TopicName = "" },
            _ => null,
        };
    }

    private static bool IsEnabled(MetadataImage image) => image.Features.GetValueOrDefault(ClusterView.EligibleLeaderReplicas) > 0;
}
