using LogCluster.Coordinators.Groups;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Partitions;
using LogCluster.Node.Quotas;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Rules;

namespace LogCluster.SchemaRegistry.Log;

/// <summary>The node services that the schema registry depends on.</summary>
/// <param name="Reads">The router for cache fetches, which must not wait behind forwarded calls.</param>
/// <param name="IsOnlyNode">
/// Whether no other node is configured. If so, the topic's replication factor is capped at the broker count.
/// </param>
public sealed record RegistryContext(
    NodeConfig Config,
    LiveConfig Live,
    NodeRuntime Runtime,
    MetadataCache Metadata,
    PartitionTable Partitions,
    Authorizer Authorizer,
    ClientQuotas Quotas,
    TopicService Topics,
    ControllerClient Controller,
    GroupCoordinator Groups,
    FencingGate Gate,
    LeaderRouter Reads,
    LeaderRouter Calls,
    string ClusterId,
    bool IsOnlyNode
)
{
    /// <summary>The pool for registered schemas and their parsed forms. When it is exhausted, new registrations are rejected.</summary>
    public required MemoryBudget Memory { get; init; }

    public RegistryFailpoints Failpoints { get; init; } = RegistryFailpoints.None;

    internal static TopicPartition Source => new(RegistryCall.Topic, 0);

    internal TopicImage? Topic => Metadata.Current.FindTopic(RegistryCall.Topic);

    internal TopicConfigs TopicSettings => new(Live.Current, Metadata.Current.ConfigsOf(ConfigResource.Topic(RegistryCall.Topic)));
}
