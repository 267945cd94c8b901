using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Metadata.Images;

/// <summary>
/// The metadata of the whole cluster at one offset of the metadata log. Immutable. Its collections are sorted, so that every iteration has
/// the same order.
/// </summary>
public sealed record MetadataImage
{
    public const string RestoreSourceKey = "restore.source";
    public const string RestoreIncompleteKey = "restore.incomplete";

    private static readonly StandbyState NoStandby = new();

    public static MetadataImage Empty { get; } = new();

    /// <summary>The offset of the first record that is not in the image.</summary>
    public long NextOffset { get; init; }

    public ImmutableSortedDictionary<string, TopicImage> Topics { get; init; } =
        ImmutableSortedDictionary.Create<string, TopicImage>(StringComparer.Ordinal);

    public ImmutableSortedDictionary<Uuid, string> TopicNamesById { get; init; } = ImmutableSortedDictionary<Uuid, string>.Empty;

    public ImmutableSortedDictionary<NodeId, BrokerImage> Brokers { get; init; } = ImmutableSortedDictionary<NodeId, BrokerImage>.Empty;

    /// <summary>Registered controllers, including those that do not vote (KIP-919).</summary>
    public ImmutableSortedDictionary<NodeId, ControllerImage> Controllers { get; init; } =
        ImmutableSortedDictionary<NodeId, ControllerImage>.Empty;

    public ImmutableSortedDictionary<ConfigResource, ImmutableSortedDictionary<string, string>> Configs { get; init; } =
        ImmutableSortedDictionary<ConfigResource, ImmutableSortedDictionary<string, string>>.Empty;

    /// <summary>Finalized feature levels (KIP-584).</summary>
    public ImmutableSortedDictionary<string, short> Features { get; init; } =
        ImmutableSortedDictionary.Create<string, short>(StringComparer.Ordinal);

    /// <summary>The finalized level of <see cref="SupportedFeatures.Own"/>, which is not among the <see cref="Features"/>.</summary>
    public short OwnLevel { get; init; }

    /// <summary>All finalized feature levels: <see cref="Features"/> plus <see cref="OwnLevel"/>.</summary>
    public IEnumerable<KeyValuePair<string, short>> AllLevels =>
        OwnLevel == 0 ? Features : Features.Append(new(SupportedFeatures.Own.Name, OwnLevel));

    /// <summary>
    /// Returns whether the cluster was created by, or finalized at, this release or a later one. A feature that requires a level
    /// must not fall back to weaker behavior: it fails with <see cref="ReleaseLevels.FindObstacle"/>.
    /// </summary>
    public bool IsFinalizedAt(ReleaseLevel release) => OwnLevel >= (short)release;

    /// <summary>Whether a registered broker or controller runs Apache Kafka, including nodes that are down.</summary>
    public bool HasKafkaNode =>
        Brokers.Values.Any(broker => ReleaseLevels.IsKafka(broker.Features))
        || Controllers.Values.Any(controller => ReleaseLevels.IsKafka(controller.Features));

    /// <summary>Returns whether every node runs this release or a later one. Kafka may return to a finalized cluster.</summary>
    public bool RunsOnly(ReleaseLevel release) => IsFinalizedAt(release) && !HasKafkaNode;

    /// <summary>The origin of the cluster-wide <c>min.insync.replicas</c> in <see cref="Configs"/>.</summary>
    public MinInSyncOrigin MinInSyncOrigin { get; init; }

    /// <summary>The first producer id that no broker has received yet (KIP-730).</summary>
    public long NextProducerId { get; init; }

    public CredentialsImage Credentials { get; init; } = CredentialsImage.Empty;

    public AclImage Acls { get; init; } = AclImage.Empty;

    public QuotaImage Quotas { get; init; } = QuotaImage.Empty;

    public OwnerImage Owners { get; init; } = OwnerImage.Empty;

    public DeletedTopicImage DeletedTopics { get; init; } = DeletedTopicImage.Empty;

    /// <summary>The decoded value of <see cref="StandbyKeys.State"/>. Callers must not modify it.</summary>
    public StandbyState Standby { get; init; } = NoStandby;

    /// <summary>The cluster's metadata.version; the newest level if none has been set yet.</summary>
    public short MetadataVersion => Features.GetValueOrDefault(MetadataVersions.FeatureName, MetadataVersions.Newest);

    /// <summary>Whether any registered broker runs the schema registry, including brokers that are down.</summary>
    public bool HasSchemaRegistry => Brokers.Values.Any(broker => broker.Features.ContainsKey(BrokerImage.SchemaRegistryFeature));

    public TopicImage? FindTopic(string name) => Topics.GetValueOrDefault(name);

    /// <summary>Returns the topics that have a tenant's prefix. It scans all topics.</summary>
    public IEnumerable<TopicImage> TopicsOf(string tenant)
    {
        var prefix = Tenants.PrefixOf(tenant);
        return Topics.Values.Where(topic => topic.Name.StartsWith(prefix, StringComparison.Ordinal));
    }

    public TopicImage? FindTopic(Uuid id) => TopicNamesById.TryGetValue(id, out var name) ? Topics[name] : null;

    /// <summary>
    /// Returns the leader to report to clients: none while it is fenced. A sole ISR member remains leader during a restart, but is missing
    /// from the broker list. Some clients would then take minutes to look it up again.
    /// </summary>
    public NodeId LeaderForClients(PartitionImage partition) =>
        Brokers.TryGetValue(partition.Leader, out var broker) && !broker.IsFenced ? partition.Leader : NodeId.None;

    /// <summary>Returns the replicas whose broker is fenced or unregistered, or whose log directory has failed.</summary>
    public IEnumerable<NodeId> OfflineReplicas(PartitionImage partition) =>
        partition.Replicas.Where(replica =>
            !Brokers.TryGetValue(replica, out var broker)
            || broker.IsFenced
            || !DirectoryIds.IsOnline(partition.DirectoryOf(replica), broker.LogDirectories)
        );

    public ImmutableSortedDictionary<string, string> ConfigsOf(ConfigResource resource) =>
        Configs.GetValueOrDefault(resource, TopicConfigs.NoOverrides);

    /// <summary>Returns the partitioner with which nodes write keyed records to a topic. Release 0.12 knows only murmur2.</summary>
    public UsualPartitioner PartitionerOf(string topic) =>
        (IsFinalizedAt(ReleaseLevel.V013) ? TopicPartitioners.Find(ConfigsOf(ConfigResource.Topic(topic))) : null)
        ?? UsualPartitioner.Murmur2;

    public GroupConfig ConfigOfGroup(string groupId, NodeConfig node) => new(node, ConfigsOf(new(ConfigResource.GroupType, groupId)));

    /// <summary>Returns an exchange's source; null if the resource has no source.</summary>
    public ExchangeSource? SourceOf(ConfigResource resource) =>
        ExchangeSource.Parse(ConfigsOf(resource).GetValueOrDefault(ExchangeSource.Key));

    /// <summary>Returns whether an operator has paused a group's consumers.</summary>
    public bool IsHeld(string groupId) =>
        ConfigsOf(new(ConfigResource.GroupType, groupId)).TryGetValue(GroupSample.HeldKey, out var text) && bool.Parse(text);

    /// <summary>True for a topic that clients must not see yet, because a restore is still filling it.</summary>
    public bool IsRestoring(string topic) => ConfigsOf(ConfigResource.Topic(topic)).ContainsKey(RestoreIncompleteKey);

    /// <summary>
    /// Returns the restore point that a topic was restored from; null for other topics, and after an operator has resumed its retention.
    /// </summary>
    public string? RestoreSourceOf(string topic) => ConfigsOf(ConfigResource.Topic(topic)).GetValueOrDefault(RestoreSourceKey);
}

/// <summary>A topic and its partitions by number. Immutable.</summary>
public sealed record TopicImage(string Name, Uuid Id, ImmutableSortedDictionary<int, PartitionImage> Partitions)
{
    /// <summary>
    /// Whether the topic was auto-created under the name of an AMQP queue's topic. That queue may adopt it while it is unused.
    /// </summary>
    public bool IsPlaceholder { get; init; }

    /// <summary>
    /// The wall-clock time at which the controller created the topic, so that all its records are newer. It is 0 for a restored topic, a
    /// standby's copy, and a topic from before <c>logcluster.version</c> 4.
    /// </summary>
    public long CreatedAtMs { get; init; }
}

/// <summary>Identifies a resource with dynamic configuration, such as a topic or a broker. The type codes are Kafka's.</summary>
public readonly record struct ConfigResource(sbyte Type, string Name) : IComparable<ConfigResource>
{
    public const sbyte TopicType = 2;
    public const sbyte BrokerType = 4;
    public const sbyte BrokerLoggerType = 8;
    public const sbyte ClientMetricsType = 16;
    public const sbyte GroupType = 32;

    public static ConfigResource Topic(string name) => new(TopicType, name);

    public static ConfigResource Broker(string id) => new(BrokerType, id);

    /// <summary>The resource for cluster-wide broker defaults, which apply unless a broker overrides them.</summary>
    public static ConfigResource AllBrokers { get; } = new(BrokerType, "");

    /// <summary>The record that sets a key of this resource, or removes the key if the value is null.</summary>
    public ConfigRecord ToRecord(string key, string? value) =>
        new()
        {
            ResourceType = Type,
            ResourceName = Name,
            Name = key,
            Value = value,
        };

    /// <summary>The ACL resource that protects this configuration: the topic, the group, or otherwise the cluster.</summary>
    public Resource Protected =>
        Type switch
        {
            TopicType => Resource.Topic(Name),
            GroupType => Resource.Group(Name),
            _ => Resource.Cluster,
        };

    public int CompareTo(ConfigResource other) => Type != other.Type ? Type.CompareTo(other.Type) : string.CompareOrdinal(Name, other.Name);

    public static bool operator <(ConfigResource left, ConfigResource right) => left.CompareTo(right) < 0;

    public static bool operator >(ConfigResource left, ConfigResource right) => left.CompareTo(right) > 0;

    public static bool operator <=(ConfigResource left, ConfigResource right) => left.CompareTo(right) <= 0;

    public static bool operator >=(ConfigResource left, ConfigResource right) => left.CompareTo(right) >= 0;
}
