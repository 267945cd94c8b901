using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Applies the settings columns of the <see cref="TopicPolicies"/> to the new values of one resource. Only changed keys are checked, so a
/// topic that violates a rule may retain its value. Nodes are exempt from all rules except those of system topics and standbys.
/// </summary>
internal sealed class ProtectedSettings(MetadataImage image, ConfigResource resource, IReadOnlyDictionary<string, string> values)
{
    private const string RetentionKey = "retention.ms";
    private const string RetentionBytesKey = "retention.bytes";

    private readonly ImmutableSortedDictionary<string, string> _old = image.ConfigsOf(resource);

    /// <summary>Whether a node sent the request for itself.</summary>
    public bool IsOfNode { get; init; }

    private IEnumerable<string> ChangedKeys => _old.Keys.Concat(values.Keys).Where(Changes);

    /// <summary>Validates the settings, the name and the partition count of a new topic. Returns null if they are permitted.</summary>
    public Fault? CheckCreation(CreateTopicsRequest.CreatableTopic topic)
    {
        var role = image.RoleOf(topic.Name);
        if (role.System is not { } system)
            return (IsOfNode ? null : CheckMarkers()) ?? CheckPartitioner() ?? CheckName();
        // Kafka brokers choose their own settings, which include a retention. Automatic creation sets none.
        var isFromKafka = system == SystemTopic.RemoteLogMetadata && values.ContainsKey(RetentionKey);
        return system.CheckPartitionCount(Math.Max(topic.NumPartitions, topic.Assignments.Count))
            ?? CheckLocalStorage()
            ?? role.RefusesSettings((key, required) => !isFromKafka && Differs(key, required))
            ?? (IsOfNode ? null : CheckMarkers());
    }

    /// <summary>Validates a change to the settings of any resource. Returns null if it is permitted.</summary>
    /// <param name="namesRemovals">
    /// Whether the request lists each key that it removes. Only such a request can detach a topic or group from a paused queue.
    /// </param>
    public Fault? CheckChange(NodeConfig node, bool namesRemovals)
    {
        var role = resource.Type == ConfigResource.TopicType ? image.RoleOf(resource.Name) : (TopicRole?)null;
        if (role is { System: not null } system && (CheckLocalStorage() ?? CheckRequired(system)) is { } loss)
            return loss;
        if (!IsOfNode && CheckChangeByClient(role, node, namesRemovals) is { } harm)
            return harm;
        if (role is not null && CheckPartitioner() is { } misplacing)
            return misplacing;
        // Replication throttles name local brokers, so they may differ from those in a standby's source.
        return StandbyTopics.FaultOfChange(_old, values)
            ?? (ChangedKeys.All(ReplicaThrottle.IsKey) ? null : role?.Refuses(TopicOperation.Configure));
    }

    private Fault? CheckChangeByClient(TopicRole? topic, NodeConfig node, bool namesRemovals)
    {
        var leavesQueue = AmqpTopics.QueueIdIn(_old) is not null && AmqpTopics.QueueIdIn(values) is null;
        if (leavesQueue && namesRemovals && image.IsHeld(resource.Name))
            return CheckOtherMarkers();
        if (CheckMarkers() is { } forged)
            return forged;
        return topic is not { } role
            ? null
            : CheckRequired(role)
                ?? CheckRouting(role)
                ?? CheckRemoteSegments(role)
                ?? CheckShareStateSize(role)
                ?? DerivedTopics.CheckChange(role, values, node, Changes);
    }

    private Fault? CheckMarkers() =>
        AmqpTopics.QueueIdIn(values) == AmqpTopics.QueueIdIn(_old) ? CheckOtherMarkers()
        : AmqpTopics.QueueIdIn(_old) is null ? Invalid($"Only the declaration of an AMQP queue sets {AmqpTopics.QueueIdKey}.")
        : Invalid(
            $"{resource.Name} belongs to an AMQP queue, and must keep its {AmqpTopics.QueueIdKey}. Change single keys, or delete the queue."
        );

    private Fault? CheckOtherMarkers() =>
        ChangedKeys.FirstOrDefault(key => key is RocketMqTopics.ManagedKey or RocketMqTopics.SourcesKey) is { } marker
            ? Invalid($"Only the cluster sets {marker} on the topics that it manages for RocketMQ clients.")
            : BackupKeys.FaultOfChange(_old, values);

    /// <summary>The first detected partitioner is final, because a change moves keys to other partitions.</summary>
    private Fault? CheckPartitioner()
    {
        const string Key = TopicPartitioners.SettingKey;
        if (Changes(TopicPartitioners.DetectedKey) && (!IsOfNode || _old.ContainsKey(TopicPartitioners.DetectedKey)))
            return Invalid($"Only the cluster sets {TopicPartitioners.DetectedKey}. To override it, set {Key}.");
        return !IsOfNode && Changes(Key) && values.ContainsKey(Key) && image.FindObstacle(ReleaseLevel.V013) is { } obstacle
            ? Invalid($"Cannot set {Key}, because {obstacle}.")
            : null;
    }

    /// <summary>Rejects an ordinary topic that would displace a managed one. A restored or copied topic retains its name.</summary>
    private Fault? CheckName() =>
        image.IsFinalizedAt(ReleaseLevel.V012)
        && RocketMqTopics.IsReserved(resource.Name)
        && !values.Keys.Any(key => key is RocketMqTopics.ManagedKey or StandbyKeys.Copy or MetadataImage.RestoreIncompleteKey)
            ? new(ErrorCode.InvalidTopicException, $"The name '{resource.Name}' is reserved for RocketMQ's retries and delays.")
            : null;

    private Fault? CheckRequired(TopicRole role) => role.RefusesSettings((key, required) => Changes(key) && Differs(key, required));

    private Fault? CheckRouting(TopicRole role)
    {
        var routing = ChangedKeys.Where(key => key.StartsWith(ExchangeSettings.KeyPrefix, StringComparison.Ordinal));
        var tunable = role.Rules.InitialSettings.Select(setting => setting.Key);
        return role.Rules.HasFixedRouting && routing.Except(tunable, StringComparer.Ordinal).FirstOrDefault() is { } changed
            ? Invalid($"Only the cluster sets {changed} on {resource.Name}, which could otherwise lose or repeat {role.Rules.Contents}.")
            : null;
    }

    private Fault? CheckLocalStorage() =>
        TopicConfigs.IsTiered(values)
            ? Invalid($"{resource.Name} cannot have remote.storage.enable, because the brokers need it on their disks.")
            : null;

    private Fault? CheckRemoteSegments(TopicRole role) =>
        role.Rules.StaysTiered && TopicConfigs.IsTiered(_old) && !TopicConfigs.IsTiered(values)
            ? Invalid(
                $"Without remote.storage.enable, {resource.Name} would lose {role.Rules.Contents} in tiered storage. To keep new ones on "
                    + "disk, set remote.log.copy.disable=true."
            )
            : null;

    private Fault? CheckShareStateSize(TopicRole role) =>
        role.System == SystemTopic.ShareState
        && Changes(RetentionBytesKey)
        && values.GetValueOrDefault(RetentionBytesKey)?.Trim() is not (null or "-1")
        && QueueResources.HasQueues(image)
            ? Invalid($"Durable AMQP queues require {resource.Name}, and would redeliver their messages with {RetentionBytesKey}.")
            : null;

    private bool Changes(string key) => values.GetValueOrDefault(key) != _old.GetValueOrDefault(key);

    private bool Differs(string key, string required) => values.GetValueOrDefault(key)?.Trim() != required;

    private static Fault Invalid(string message) => new(ErrorCode.InvalidConfig, message);
}
