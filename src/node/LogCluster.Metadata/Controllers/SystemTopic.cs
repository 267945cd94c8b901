using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// A topic in which the cluster stores its own state. The static properties are the table of these topics, and every protection of them
/// starts with a lookup in it. Immutable. These rules apply to all rows:
/// <list type="bullet">
/// <item>Clients cannot delete its records, add partitions, enable tiered storage, or change a required setting.</item>
/// <item>It cannot back a queue, receive messages from an exchange or dead letters, or join a client's transaction.</item>
/// <item>Producers are rejected if it is internal, and otherwise need CLUSTER_ACTION.</item>
/// </list>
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
            FindDependent = FindQueues,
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
            FindDependent = FindQueues,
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
            FindDependent = FindQueues,
        };

    /// <summary>The list of remote segments (KIP-405). Kafka brokers create and write this topic as ordinary clients.</summary>
    public static SystemTopic RemoteLogMetadata { get; } =
        new("__remote_log_metadata", "the list of remote segments")
        {
            IsAlwaysDurable = true,
            IgnoresRetention = true,
            RequiredSettings = [(PolicyKey, "delete"), (RetentionKey, "-1"), ("retention.bytes", "-1")],
            FindDependent = (name, image) =>
                image.Configs.Values.Any(TopicConfigs.IsTiered)
                    ? $"The topics with remote.storage.enable need {name}. Delete them first."
                    : null,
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
            FindDependent = (name, image) =>
                image.FindTopic(name) is { Partitions.Count: > 1 }
                    ? null
                    : $"The schema registry requires {name}, or it would reuse ids. Remove {RegistryCall.ListenerKey} from all "
                        + "brokers first.",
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
            FindDependent = (name, image) => image.Standby.IsCoordinated() ? $"The standby requires {name}." : null,
        };

    public static IReadOnlyList<SystemTopic> All => Table;

    private static SystemTopic[] Table { get; } = [Offsets, Transactions, ShareState, AmqpTopology, RemoteLogMetadata, Schemas, SyncPoints];

    public string Name { get; }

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

    /// <summary>The error for a request that adds partitions.</summary>
    public Fault RepartitionFault =>
        new(Rejection ?? ErrorCode.InvalidPartitions, $"{Name} must keep its partition count, or the cluster loses track of {Contents}.");

    /// <summary>A description of the topic's contents, for error messages.</summary>
    private string Contents { get; }

    /// <summary>The prefix of the broker settings for partition count, replication factor and segment size.</summary>
    private string ConfigPrefix { get; init; } = "offsets.topic";

    /// <summary>The required partition count; null if the broker settings decide.</summary>
    private int? PartitionCount { get; init; }

    /// <summary>The error code for all rejected changes; null for the usual code of each operation.</summary>
    private ErrorCode? Rejection { get; init; }

    /// <summary>The topic's additional default settings. Null if the creator must supply all settings.</summary>
    private (string Key, string Value)[]? DefaultSettings { get; init; }

    /// <summary>Explains what prevents the deletion of the named topic; null if nothing does.</summary>
    private Func<string, MetadataImage, string?> FindDependent { get; init; } = (_, _) => null;

    /// <summary>Returns the system topic definition for a name; null for an ordinary topic.</summary>
    /// <param name="node">This node's settings, for callers that run before the image contains its registration.</param>
    public static SystemTopic? Find(string? name, MetadataImage image, NodeConfig? node = null)
    {
        var row = RowOf(name);
        return row != Schemas || image.HasSchemaRegistry || node?.SchemaRegistryListener is { Length: > 0 } ? row : null;
    }

    /// <summary>Returns <see cref="IsInternal"/> for any topic name.</summary>
    public static bool IsInternalName(string name) => RowOf(name) is { IsInternal: true };

    /// <summary>Returns whether the records of a topic are valid in another cluster.</summary>
    public static bool HasPortableLog(string name) => RowOf(name) is null or { IsBackedUp: true };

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

    /// <summary>Returns an error while a feature depends on the topic; null if it may be deleted.</summary>
    public Fault? FaultOfDeletion(MetadataImage image) =>
        FindDependent(Name, image) is { } reason ? new(Rejection ?? ErrorCode.PolicyViolation, reason) : null;

    /// <summary>Returns an error for the first required setting that a request violates; null if there is none.</summary>
    /// <param name="violates">Receives each key with its required value.</param>
    public Fault? FaultOfSettings(Func<string, string, bool> violates) =>
        RequiredSettings.FirstOrDefault(setting => violates(setting.Key, setting.Value)) is ({ } key, var required)
            ? new(Rejection ?? ErrorCode.InvalidConfig, $"{Name} must have {key}={required}, or it loses {Contents}.")
            : null;

    /// <summary>Validates the partition count and the settings of a completed creation request.</summary>
    internal Fault? FaultOfCreation(CreateTopicsRequest.CreatableTopic topic, IReadOnlyDictionary<string, string> values)
    {
        if (PartitionCount is { } count && Math.Max(topic.NumPartitions, topic.Assignments.Count) != count)
            return new(ErrorCode.InvalidPartitions, $"{Name} must have {Plural.Of(count, "partition")}.");
        // Kafka brokers choose their own settings, which include a retention. Automatic creation sets none.
        var isFromKafka = this == RemoteLogMetadata && values.ContainsKey(RetentionKey);
        return FaultOfTiering(values)
            ?? FaultOfSettings((key, required) => !isFromKafka && values.GetValueOrDefault(key)?.Trim() != required);
    }

    /// <summary>Validates a configuration change. A setting that is already wrong may keep its value.</summary>
    internal Fault? FaultOfChange(IReadOnlyDictionary<string, string> old, IReadOnlyDictionary<string, string> values) =>
        FaultOfTiering(values)
        ?? FaultOfSettings(
            (key, required) =>
                values.GetValueOrDefault(key) is var value && value?.Trim() != required && value != old.GetValueOrDefault(key)
        );

    private Fault? FaultOfTiering(IReadOnlyDictionary<string, string> values) =>
        TopicConfigs.IsTiered(values)
            ? new(ErrorCode.InvalidConfig, $"{Name} cannot have remote.storage.enable, because the brokers need it on their disks.")
            : null;

    private static string? FindQueues(string name, MetadataImage image) =>
        QueueResources.HasQueues(image) ? $"Durable AMQP queues require {name}. Delete them first." : null;

    /// <summary>Looks up a system topic by name. It allocates nothing, because it runs for every produced batch.</summary>
    private static SystemTopic? RowOf(string? name)
    {
        foreach (var row in Table)
        {
            if (row.Name == name)
                return row;
        }

        return null;
    }
}
