using System.Globalization;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Maintains the cluster-wide <c>min.insync.replicas</c> that eligible leader replicas require in the metadata. Until an operator sets it,
/// the value follows the active controller's configuration file. If that file has none, the minimum follows the replication factor.
/// Origins are stored only from <see cref="ReleaseLevel.V013"/> on. Pure.
/// </summary>
internal static class StoredMinInSync
{
    /// <summary>Builds the first stored value, when eligible leader replicas are enabled.</summary>
    /// <param name="storesOrigin">Whether the cluster has <see cref="ReleaseLevel.V013"/> once the decision is applied.</param>
    public static ConfigRecord First(MetadataImage image, NodeConfig config, bool storesOrigin)
    {
        var current = config.Effective(MinInSync.Key);
        return !storesOrigin || current.Source == ConfigSource.DynamicBroker ? Record(config.MinInsyncReplicas, MinInSyncOrigin.Operator)
            : current.Source == ConfigSource.Default && !image.HasKafkaNode ? Automatic(image, stored: 1)
            : Record(config.MinInsyncReplicas, MinInSyncOrigin.Controller);
    }

    /// <summary>
    /// Decides the origin of a value that an earlier release or Kafka has stored; null if it counts as the operator's. They stored the
    /// value of the first controller's file, or else 1. The value itself is unchanged, because a partition may have no leader now.
    /// </summary>
    public static ConfigRecord? AtFinalization(MetadataImage image, NodeConfig config) =>
        StoredIn(image) is { } stored && (stored == 1 || stored == FileValueOf(config)) ? Record(stored, MinInSyncOrigin.Controller) : null;

    /// <summary>Returns the records that bring the stored value up to date; empty if it is current, or must not change yet.</summary>
    public static IMetadataRecord[] Update(ControllerState state)
    {
        var (image, failpoints) = (state.Image, state.Defaults.Failpoints);
        if (image.MinInSyncOrigin == MinInSyncOrigin.Operator || StoredIn(image) is not { } stored || !failpoints.FollowsFile)
            return [];
        var wasAutomatic = image.MinInSyncOrigin == MinInSyncOrigin.ReplicationFactor;
        var wanted =
            FileValueOf(state.Defaults.Config) is { } value ? Record(value, MinInSyncOrigin.Controller)
            : image.RunsOnly(ReleaseLevel.V013) ? Automatic(image, wasAutomatic ? stored : 1)
            : null;
        if (wanted is null || (wanted.Value == $"{stored}" && wanted.MinInSyncOrigin == (sbyte)image.MinInSyncOrigin))
            return [];
        // Only the value for Kafka changes, and no partition's minimum.
        if (wasAutomatic && wanted.MinInSyncOrigin == (sbyte)MinInSyncOrigin.ReplicationFactor)
            return [wanted];
        if (failpoints.WaitsForLeaders && !state.HasAllLeaders)
            return [];
        return EligibleLeaders.RecordAfterChange(image, ConfigResource.AllBrokers, MinInSync.Key) is { } clear ? [wanted, clear] : [wanted];
    }

    /// <summary>Returns whether an operator who sets the current value of this key must still replace its origin.</summary>
    public static bool IsClaimedBy(MetadataImage image, ConfigResource resource, string key) =>
        resource == ConfigResource.AllBrokers && key == MinInSync.Key && image.MinInSyncOrigin != MinInSyncOrigin.Operator;

    /// <summary>The value never falls, because partitions keep three replicas when a broker is unregistered.</summary>
    private static ConfigRecord Automatic(MetadataImage image, int stored) =>
        Record(Math.Max(stored, MinInSync.DefaultFor(image.Brokers.Count)), MinInSyncOrigin.ReplicationFactor);

    private static int? StoredIn(MetadataImage image) => Parse(image.ConfigsOf(ConfigResource.AllBrokers).GetValueOrDefault(MinInSync.Key));

    private static int? FileValueOf(NodeConfig config) => Parse(config.Given.FirstOrDefault(given => given.Key == MinInSync.Key)?.Value);

    private static int? Parse(string? text) => text is null ? null : int.Parse(text, CultureInfo.InvariantCulture);

    private static ConfigRecord Record(int value, MinInSyncOrigin origin)
    {
        var record = ConfigResource.AllBrokers.ToRecord(MinInSync.Key, $"{value}");
        record.MinInSyncOrigin = (sbyte)origin;
        return record;
    }
}
