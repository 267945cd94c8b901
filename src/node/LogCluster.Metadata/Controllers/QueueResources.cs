using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Identifies the topics and groups that back AMQP queues, and rejects changes that would lose or duplicate their messages. This protects
/// queues from tools that treat all topics alike. Pure.
/// </summary>
public static class QueueResources
{
    /// <summary>The topic or group setting that contains the id of the owning queue.</summary>
    public const string IdKey = "amqp.queue.id";

    /// <summary>The client id used for the quotas of all AMQP clients, and by a node when it creates a queue's topic.</summary>
    public const string ClientId = "amqp";

    /// <summary>The name suffix of a queue's topic and group. It leaves the queue's own name available to Kafka applications.</summary>
    public const string NameSuffix = "-queue";

    private const string RetentionKey = "retention.ms";
    private const string RetentionBytesKey = "retention.bytes";

    /// <summary>The topic settings that a queue's guarantees require, regardless of the cluster defaults.</summary>
    public static IReadOnlyList<(string Key, string Value)> RequiredSettings { get; } =
    [
        ("cleanup.policy", "delete"),
        (RetentionKey, "-1"),
        (RetentionBytesKey, "-1"),
        ("flush.policy", "group"),
        // A TTL starts on arrival, regardless of the timestamp that a Kafka producer has set.
        ("message.timestamp.type", "LogAppendTime"),
        ("unclean.leader.election.enable", "false"),
    ];

    /// <summary>Returns whether a name ends like the storage of a queue or delayed exchange, which spares other topics a lookup.</summary>
    public static bool HasSuffix(string name) =>
        name.EndsWith(NameSuffix, StringComparison.Ordinal)
        || name.EndsWith("-delayed", StringComparison.Ordinal)
        || name.EndsWith("-due", StringComparison.Ordinal);

    /// <summary>Returns the id of the AMQP queue that owns a topic or group; null if no queue owns it.</summary>
    public static string? QueueIdOf(ConfigResource resource, MetadataImage image) => QueueIdIn(image.ConfigsOf(resource));

    /// <summary>Returns the replication factor for a queue's topic: that of the topology topic, but at least the cluster default.</summary>
    public static int ReplicationFactorIn(MetadataImage image, NodeConfig config) =>
        Math.Max(
            ReplicationDefaults.FactorOf(image, config),
            image.FindTopic(SystemTopic.AmqpTopology.Name)?.Partitions[0] is { } topology
                ? topology.Replicas.Length - topology.RemovingReplicas.Length
                : Math.Min(config.Int(SystemTopic.AmqpTopology.ReplicationKey), image.Brokers.Count)
        );

    /// <summary>Returns the replication factor to which a queue's topic grows when brokers join.</summary>
    public static short TargetReplicationFactorIn(MetadataImage image, NodeConfig config) =>
        short.CreateSaturating(
            Math.Max(
                config.DefaultReplicationFactor,
                image.FindTopic(SystemTopic.AmqpTopology.Name)?.Partitions[0].TargetReplicationFactor is { } target and not 0
                    ? target
                    : config.Int(SystemTopic.AmqpTopology.ReplicationKey)
            )
        );

    /// <summary>Returns INVALID_CONFIG if a client sets a queue id on a new topic; otherwise null.</summary>
    internal static Fault? FaultOfCreation(IReadOnlyDictionary<string, string> values) =>
        QueueIdIn(values) is null ? null : Invalid($"Only the declaration of an AMQP queue sets {IdKey}.");

    /// <summary>
    /// Returns INVALID_CONFIG if a client changes a queue id or a setting that the queue requires. An already incorrect value may remain.
    /// </summary>
    /// <param name="namesRemovals">
    /// Whether the request lists each key that it removes. Only such a request can detach a resource from a paused queue.
    /// </param>
    internal static Fault? FaultOfChange(
        MetadataImage image,
        ConfigResource resource,
        IReadOnlyDictionary<string, string> values,
        bool namesRemovals
    )
    {
        var old = image.ConfigsOf(resource);
        if (
            resource == ConfigResource.Topic(SystemTopic.ShareState.Name)
            && Changes(RetentionBytesKey)
            && values.GetValueOrDefault(RetentionBytesKey)?.Trim() is not (null or "-1")
            && HasQueues(image)
        )
            return Invalid($"Durable AMQP queues require {resource.Name}, and would redeliver their messages with {RetentionBytesKey}.");
        if (QueueIdIn(old) is not { } id)
            return FaultOfCreation(values);
        if (QueueIdIn(values) is null && namesRemovals && image.IsHeld(resource.Name))
            return null;
        if (QueueIdIn(values) != id)
            return Invalid(
                $"{resource.Name} belongs to an AMQP queue, and must keep its {IdKey}. Change single keys, or delete the queue."
            );
        if (resource.Type != ConfigResource.TopicType)
            return null;
        if (TopicConfigs.IsTiered(old) && !TopicConfigs.IsTiered(values))
            return Invalid(
                $"{resource.Name} belongs to an AMQP queue, which would lose its messages in tiered storage without "
                    + "remote.storage.enable. To keep new ones on disk, set remote.log.copy.disable=true."
            );
        // The retention of an exchange spares its pending messages.
        var required = RequiredSettings.Where(setting => setting.Key != RetentionKey || !image.IsExchange(resource.Name));
        foreach (var (key, value) in required)
        {
            if (Changes(key) && values.GetValueOrDefault(key)?.Trim() != value)
                return Invalid($"{resource.Name} belongs to an AMQP queue, which could lose messages without {key}={value}.");
        }

        var routing = old.Keys.Concat(values.Keys).Where(key => key.StartsWith(ExchangeSettings.KeyPrefix, StringComparison.Ordinal));
        return routing.FirstOrDefault(Changes) is { } changed
            ? Invalid($"{resource.Name} belongs to AMQP, which could lose or repeat messages with another {changed}.")
            : null;

        bool Changes(string key) => values.GetValueOrDefault(key) != old.GetValueOrDefault(key);
    }

    internal static bool HasQueues(MetadataImage image) => image.Configs.Values.Any(values => QueueIdIn(values) is not null);

    private static string? QueueIdIn(IReadOnlyDictionary<string, string> values) =>
        values.GetValueOrDefault(IdKey) is { Length: > 0 } id ? id : null;

    private static Fault Invalid(string message) => new(ErrorCode.InvalidConfig, message);
}
