using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;

namespace LogCluster.Node.Modules;

/// <summary>
/// Finds brokers, leaders and coordinators in a feature's metadata, and changes settings with the node's own identity. A fenced broker is
/// never returned. Thread-safe.
/// </summary>
public sealed class ClusterLookup(FeatureRuntime runtime)
{
    /// <summary>The unfenced brokers, in the order of their ids.</summary>
    public IEnumerable<NodeId> LiveBrokers => runtime.Image.Brokers.Values.Where(broker => !broker.IsFenced).Select(broker => broker.Id);

    public bool IsLive(NodeId broker) => runtime.Image.Brokers.GetValueOrDefault(broker) is { IsFenced: false };

    /// <summary>Returns the leader of a partition; <see cref="NodeId.None"/> if the partition is missing or has no live leader.</summary>
    public NodeId LeaderOf(TopicImage? topic, int partition) =>
        topic?.Partitions.GetValueOrDefault(partition)?.Leader is { } leader && IsLive(leader) ? leader : NodeId.None;

    /// <summary>Returns the coordinator of a key; <see cref="NodeId.None"/> if its topic is missing or has no live leader.</summary>
    public NodeId CoordinatorOf(SystemTopic kind, string key) =>
        runtime.Image.FindTopic(kind.Name) is { } topic ? LeaderOf(topic, LeaderRouter.ShardOf(topic, key).Partition) : NodeId.None;

    /// <summary>Changes the settings of one resource.</summary>
    /// <inheritdoc cref="ConfigureAsync(IEnumerable{ConfigResource}, IEnumerable{SettingChange})"/>
    public Task<Fault?> ConfigureAsync(ConfigResource resource, params IEnumerable<SettingChange> changes) =>
        ConfigureAsync([resource], changes);

    /// <inheritdoc cref="SettingChanges.ConfigureAsync"/>
    public Task<Fault?> ConfigureAsync(IEnumerable<ConfigResource> resources, IEnumerable<SettingChange> changes) =>
        runtime.Services.Controller.ConfigureAsync(resources, changes);
}
