using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>Finds the AMQP queue that owns a topic or group, and the replication factor for the topic of a new queue. Pure.</summary>
public static class QueueResources
{
    /// <summary>The client id used for the quotas of all AMQP clients, and by a node when it creates a queue's topic.</summary>
    public const string ClientId = "amqp";

    /// <summary>Returns the id of the AMQP queue that owns a topic or group; null if no queue owns it.</summary>
    public static string? QueueIdOf(ConfigResource resource, MetadataImage image) => AmqpTopics.QueueIdIn(image.ConfigsOf(resource));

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

    internal static bool HasQueues(MetadataImage image) => image.Configs.Values.Any(values => AmqpTopics.QueueIdIn(values) is not null);
}
