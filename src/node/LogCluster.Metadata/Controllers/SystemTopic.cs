using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// A topic in which the cluster stores its own state. The static properties define these topics, and each has a row in the
/// <see cref="TopicPolicies"/>. Immutable.
/// </summary>
public sealed class SystemTopic
{
    private const string PolicyKey = "cleanup.policy";
    private const string RetentionKey = "retention.ms";

    private SystemTopic(string name, string contents) => (Name, Contents) = (name, contents);

    public static SystemTopic Offsets { get; } =
        new("__consumer_offsets", "committed offsets")
        {
            IsInternal = true,
            RequiredSettings = [(PolicyKey, "compact")],
            DefaultSettings = [("compression.type", "producer")],
            Dependent = Queues,
        };

    public static SystemTopic Transactions { get; } =
        new("__transaction_state", "transaction state")
        {
            IsInternal = true,
            ConfigPrefix = "transaction.state.log",
            RequiredSettings = [(PolicyKey, "compact")],
            MinInSyncKey = "transaction.state.log.min.isr",
            DefaultSettings = [("compression.type", "uncompressed"), ("unclean.leader.election.enable", "false")],
        };

    /// <summary>The delivery state of share groups and queues. The share coordinator deletes old records itself (KIP-932).</summary>
    public static SystemTopic ShareState { get; } =
        new("__share_group_state", "acknowledgements")
        {
            IsInternal = true,
            ConfigPrefix = "share.coordinator.state.topic",
            RequiredSettings = [(PolicyKey, "delete"), (RetentionKey, "-1")],
            MinInSyncKey = "share.coordinator.state.topic.min.isr",
            DefaultSettings = [("compression.type", "producer")],
            Dependent = Queues,
        };

    /// <summary>The AMQP exchanges, queues and bindings. Kafka never reads this topic.</summary>
    public static SystemTopic AmqpTopology { get; } =
        new("__amqp_topology", "queues and bindings")
        {
            IsInternal = true,
            IsAlwaysDurable = true,
            PartitionCount = 1,
            RequiredSettings = [(PolicyKey, "compact"), ("delete.retention.ms", "3600000")],
            DefaultSettings = [("compression.type", "producer"), ("flush.policy", "group"), ("segment.bytes", $"{8 << 20}")],
            Dependent = Queues,
        };

    /// <summary>The list of remote segments (KIP-405). Kafka brokers create and write this topic as ordinary clients.</summary>
    public static SystemTopic RemoteLogMetadata { get; } =
        new("__remote_log_metadata", "the list of remote segments")
        {
            IsAlwaysDurable = true,
            IgnoresRetention = true,
            RequiredSettings = [(PolicyKey, "delete"), (RetentionKey, "-1"), ("retention.bytes", "-1")],
            Dependent = (
                new("a topic uses tiered storage", role => role.Image.Configs.Values.Any(TopicConfigs.IsTiered)),
                "The topics with remote.storage.enable need {topic}. Delete them first."
            ),
        };

    /// <summary>The schema registry's data. While no broker runs the registry, it is an ordinary topic for other registries.</summary>
    public static SystemTopic Schemas { get; } =
        new(RegistryCall.Topic, "schemas")
        {
            IsAlwaysDurable = true,
            IgnoresRetention = true,
            IsBackedUp = true,
            PartitionCount = 1,
            Rejection = ErrorCode.InvalidRequest,
            RequiredSettings = [(PolicyKey, "compact")],
            RequiresTwoCopies = true,
            DefaultSettings = [("flush.policy", "group"), ("segment.bytes", $"{64 << 20}"), ("unclean.leader.election.enable", "false")],
            // The registry does not use a topic with several partitions, and only a deletion can repair one.
            Dependent = (
                new("it has one partition", role => role.Image.FindTopic(role.Name) is not { Partitions.Count: > 1 }),
                $"The schema registry requires {{topic}}, or it would reuse ids. Remove {RegistryCall.ListenerKey} from all brokers first."
            ),
        };

    /// <summary>The latest sync point of a standby, in chunks. Its leader deletes the earlier ones.</summary>
    public static SystemTopic SyncPoints { get; } =
        new("__standby_points", "the sync point")
        {
            IsInternal = true,
            IsAlwaysDurable = true,
            IgnoresRetention = true,
            PartitionCount = 1,
            RequiredSettings = [(PolicyKey, "delete")],
            RequiresTwoCopies = true,
            DefaultSettings = [("segment.bytes", $"{8 << 20}"), ("unclean.leader.election.enable", "false")],
            Dependent = (new("the cluster is a standby", role => role.Image.Standby.IsCoordinated()), "The standby requires {topic}."),
        };

    public static IReadOnlyList<SystemTopic> All => Table;

    private static SystemTopic[] Table { get; } = [Offsets, Transactions, ShareState, AmqpTopology, RemoteLogMetadata, Schemas, SyncPoints];

    private static (RestrictionScope, string) Queues =>
        (
            new("a durable AMQP queue exists", role => QueueResources.HasQueues(role.Image)),
            "Durable AMQP queues require {topic}. Delete them first."
        );

    public string Name { get; }

    /// <summary>The topic's row in the <see cref="TopicPolicies"/>.</summary>
    public TopicRules Rules => field ??= TopicPolicies.RowOf(this);

    /// <summary>Kafka's flag for a topic that only coordinators append to. Clients hide such topics.</summary>
    public bool IsInternal { get; private init; }

    /// <summary>Whether replicas flush each batch before they acknowledge it, regardless of the topic's settings.</summary>
    public bool IsAlwaysDurable { get; private init; }

    /// <summary>Whether retention is disabled regardless of the topic's settings, which other software may have chosen.</summary>
    public bool IgnoresRetention { get; private init; }

    /// <summary>Whether a backup copies this topic's log. Otherwise, the backup stores the topic's state instead.</summary>
    public bool IsBackedUp { get; private init; }

    /// <summary>The settings without which the topic would lose records.</summary>
    public IReadOnlyList<(string Key, string Value)> RequiredSettings { get; private init; } = [];

    /// <summary>The broker setting for the default replication factor.</summary>
    public string ReplicationKey => ConfigPrefix + ".replication.factor";

    /// <summary>The broker setting for the topic's <c>min.insync.replicas</c>; null if there is none.</summary>
    internal string? MinInSyncKey { get; private init; }

    /// <summary>Whether a topic with three replicas gets <c>min.insync.replicas=2</c> even if the cluster's value is lower.</summary>
    private bool RequiresTwoCopies { get; init; }

    /// <summary>A description of the topic's contents, for error messages.</summary>
    internal string Contents { get; }

    /// <summary>The prefix of the broker settings for partition count, replication factor and segment size.</summary>
    private string ConfigPrefix { get; init; } = "offsets.topic";

    /// <summary>The required partition count; null if the broker settings decide.</summary>
    private int? PartitionCount { get; init; }

    /// <summary>The error code for all rejected changes; null for the usual code of each operation.</summary>
    internal ErrorCode? Rejection { get; private init; }

    /// <summary>The topic's additional default settings. Null if the creator must supply all settings.</summary>
    private (string Key, string Value)[]? DefaultSettings { get; init; }

    /// <summary>When a feature prevents the topic's deletion, with the error message; null if it can always be deleted.</summary>
    internal (RestrictionScope While, string Message)? Dependent { get; private init; }

    /// <summary>Returns the system topic definition for a name; null for an ordinary topic.</summary>
    /// <param name="node">This node's settings, for callers that run before the image contains its registration.</param>
    public static SystemTopic? Find(string? name, MetadataImage image, NodeConfig? node = null)
    {
        var row = Named(name);
        return row != Schemas || image.HasSchemaRegistry || node?.SchemaRegistryListener is { Length: > 0 } ? row : null;
    }

    /// <summary>Returns <see cref="IsInternal"/> for any topic name.</summary>
    public static bool IsInternalName(string name) => Named(name) is { IsInternal: true };

    /// <summary>Returns whether the records of a topic are valid in another cluster.</summary>
    public static bool HasPortableLog(string name) => Named(name) is null or { IsBackedUp: true };

    /// <summary>Returns whether a name has Kafka's prefix for system topics, or collides with that prefix.</summary>
    public static bool HasReservedPrefix(string name) => name is ['_' or '.', '_' or '.', ..];

    /// <summary>
    /// Fills the unspecified fields of a topic creation request with this system topic's defaults. If the replication factor is
    /// configured, the controller rejects the topic until enough brokers are registered, as in Kafka.
    /// </summary>
    /// <param name="isOnlyNode">No other node is configured, so even a configured replication factor is limited to the brokers.</param>
    public void Complete(CreateTopicsRequest.CreatableTopic topic, NodeConfig config, MetadataImage image, bool isOnlyNode = false)
    {
        if (DefaultSettings is null)
            return;
        if (topic is { NumPartitions: -1, Assignments: [] })
            topic.NumPartitions = PartitionCount ?? config.Int(ConfigPrefix + ".num.partitions");
        if (topic is { ReplicationFactor: -1, Assignments: [] })
        {
            var factor = ReplicationDefaults.FactorOf(image, config, ReplicationKey);
            topic.ReplicationFactor = (short)(isOnlyNode ? ReplicationDefaults.LimitToBrokers(factor, image) : factor);
            topic.TargetReplicationFactor = (short)config.Int(ReplicationKey);
        }

        (string, string)[] settings =
        [
            .. RequiredSettings,
            .. DefaultSettings,
            .. MinInSyncOf(config, topic.Assignments is [var first, ..] ? first.BrokerIds.Count : topic.ReplicationFactor),
            ("segment.bytes", config.Text(ConfigPrefix + ".segment.bytes")!),
        ];
        foreach (var (key, value) in settings)
        {
            if (!topic.Configs.Exists(given => given.Name == key))
                topic.Configs.Add(new() { Name = key, Value = value });
        }
    }

    /// <summary>Unless configured, a topic with fewer than three replicas inherits its minimum, which then rises as it grows.</summary>
    private (string Key, string Value)[] MinInSyncOf(NodeConfig config, int replicas) =>
        MinInSyncKey is not null && config.IsGiven(MinInSyncKey) ? [(MinInSync.Key, config.Text(MinInSyncKey)!)]
        : (MinInSyncKey is not null || RequiresTwoCopies) && MinInSync.DefaultFor(replicas) is > 1 and var minimum
            ? [(MinInSync.Key, $"{minimum}")]
        : [];

    /// <summary>Returns INVALID_PARTITIONS if the topic requires another partition count; otherwise null.</summary>
    internal Fault? CheckPartitionCount(int count) =>
        PartitionCount is { } required && count != required
            ? new(ErrorCode.InvalidPartitions, $"{Name} must have {Plural.Of(required, "partition")}.")
            : null;

    /// <summary>Looks up a system topic by name. It allocates nothing, because it runs for every routed batch.</summary>
    private static SystemTopic? Named(string? name)
    {
        foreach (var row in Table)
        {
            if (row.Name == name)
                return row;
        }

        return null;
    }
}
