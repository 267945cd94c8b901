using LogCluster.Metadata.Configuration;
using LogCluster.Rules;

namespace LogCluster.Metadata.Images;

/// <summary>
/// Resolves <c>min.insync.replicas</c> for the partitions of one topic. Controllers and brokers both use this rule, because an eligible
/// leader replica (KIP-966) is complete only if its leader enforced the controller's minimum. Apache Kafka and release 0.12 apply the
/// configured value literally, so the rule does the same unless the metadata proves that the cluster has no such node. Immutable.
/// </summary>
public readonly struct MinInSync
{
    public const string Key = "min.insync.replicas";

    private readonly MetadataImage _image;
    private readonly int? _configured;

    public MinInSync(MetadataImage image, NodeConfig node, string topic)
    {
        var configs = new TopicConfigs(node, image.ConfigsOf(ConfigResource.Topic(topic)));
        (_image, _configured) = (image, IsAutomatic(image, configs) ? null : configs.MinInsyncReplicas);
    }

    /// <summary>Returns the default for a replication factor: the highest minimum, up to 2, that tolerates one stopped broker.</summary>
    public static int DefaultFor(int replicationFactor) => replicationFactor < 3 ? 1 : 2;

    /// <summary>Returns whether topics without a configured minimum use <see cref="DefaultFor"/>.</summary>
    private static bool FollowsReplicationFactor(MetadataImage image) =>
        image.ConfigsOf(ConfigResource.AllBrokers).ContainsKey(Key)
            ? image.MinInSyncOrigin == MinInSyncOrigin.ReplicationFactor
            : image.RunsOnly(ReleaseLevel.V013);

    /// <summary>Returns whether equal settings and partitions have equal minima in both images.</summary>
    public static bool HasSameRule(MetadataImage before, MetadataImage after) =>
        before.MinInSyncOrigin == after.MinInSyncOrigin && before.RunsOnly(ReleaseLevel.V013) == after.RunsOnly(ReleaseLevel.V013);

    /// <summary>Returns a topic's settings as clients see them, with the default minimum for its replication factor.</summary>
    public static TopicConfigs Describe(TopicConfigs configs, MetadataImage image, int replicationFactor) =>
        IsAutomatic(image, configs) ? configs.WithMinInSync(DefaultFor(replicationFactor)) : configs;

    /// <summary>
    /// Returns the minimum of a partition, which may exceed its replica count. Replicas that a reassignment adds do not raise it, so writes
    /// continue while they catch up. That exception waits while the partition has eligible leader replicas, which a lower minimum would
    /// leave incomplete.
    /// </summary>
    public int Of(PartitionImage partition)
    {
        var minimum = _configured ?? DefaultFor(partition.SettledReplicaCount);
        return partition is { AddingReplicas.IsEmpty: false, EligibleLeaderReplicas.IsEmpty: true } && _image.RunsOnly(ReleaseLevel.V013)
            ? Math.Min(minimum, partition.SettledReplicaCount)
            : minimum;
    }

    /// <summary>Returns the ISR size that acks=all requires: <see cref="Of"/>, capped at the replica count.</summary>
    public int RequiredOf(PartitionImage partition) => Math.Min(Of(partition), partition.Replicas.Length);

    private static bool IsAutomatic(MetadataImage image, TopicConfigs configs) =>
        configs.Effective(Key).Source is ConfigSource.Default or ConfigSource.DynamicDefaultBroker && FollowsReplicationFactor(image);
}

/// <summary>The origin of the stored cluster-wide <c>min.insync.replicas</c>. The numeric values are stored in the metadata log.</summary>
public enum MinInSyncOrigin : sbyte
{
    /// <summary>An operator, or software that stores no origin. The controller never changes such a value.</summary>
    Operator = 0,

    /// <summary>The active controller, which keeps the value equal to that in its configuration file.</summary>
    Controller = 1,

    /// <summary>
    /// No value is configured, so each partition uses <see cref="MinInSync.DefaultFor"/>. The stored value is for Apache Kafka: the
    /// registration of a Kafka node turns this origin into <see cref="Controller"/>.
    /// </summary>
    ReplicationFactor = 2,
}
