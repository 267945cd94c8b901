using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Coordination;
using LogCluster.Protocol;

namespace LogCluster.Node.Modules;

/// <summary>
/// Finds brokers, leaders and coordinators in a feature's metadata, and changes settings with the node's own identity. A fenced broker is
/// never returned. Thread-safe.
/// </summary>
public sealed class ClusterAccess(FeatureRuntime node)
{
    private const int ResourcesPerRequest = 1_000;

    /// <summary>The unfenced brokers, in the order of their ids.</summary>
    public IEnumerable<NodeId> LiveBrokers => node.Image.Brokers.Values.Where(broker => !broker.IsFenced).Select(broker => broker.Id);

    public bool IsLive(NodeId broker) => node.Image.Brokers.GetValueOrDefault(broker) is { IsFenced: false };

    /// <summary>Returns the leader of a partition; <see cref="NodeId.None"/> if the partition is missing or has no live leader.</summary>
    public NodeId LeaderOf(TopicImage? topic, int partition) =>
        topic?.Partitions.GetValueOrDefault(partition)?.Leader is { } leader && IsLive(leader) ? leader : NodeId.None;

    /// <summary>Returns the coordinator of a key; <see cref="NodeId.None"/> if its topic is missing or has no live leader.</summary>
    public NodeId CoordinatorOf(SystemTopic kind, string key) =>
        node.Image.FindTopic(kind.Name) is { } topic ? LeaderOf(topic, LeaderRouter.ShardOf(topic, key).Partition) : NodeId.None;

    /// <summary>Changes the settings of one resource.</summary>
    /// <inheritdoc cref="ConfigureAsync(IEnumerable{ConfigResource}, IEnumerable{SettingChange})"/>
    public Task<Fault?> ConfigureAsync(ConfigResource resource, params IEnumerable<SettingChange> changes) =>
        ConfigureAsync([resource], changes);

    /// <summary>Applies the same changes to several resources. After a failure, only some of them may have changed.</summary>
    /// <returns>The first rejection, or null. The task throws a controller fault if the outcome is unknown.</returns>
    public async Task<Fault?> ConfigureAsync(IEnumerable<ConfigResource> resources, IEnumerable<SettingChange> changes)
    {
        foreach (var some in resources.Chunk(ResourcesPerRequest))
        {
            var response = await node.Services.Controller.AlterConfigsAsync(new() { Resources = [.. some.Select(Describe)] });
            if (response.Responses.Find(result => result.ErrorCode != ErrorCode.None) is { } rejected)
                return new(rejected.ErrorCode, rejected.ErrorMessage);
        }

        return null;

        IncrementalAlterConfigsRequest.AlterConfigsResource Describe(ConfigResource resource) =>
            new()
            {
                ResourceType = resource.Type,
                ResourceName = resource.Name,
                Configs = [.. changes.Select(change => change.ToRequest())],
            };
    }
}

/// <summary>A change of one setting (KIP-339).</summary>
/// <param name="Value">The operand; null deletes the setting.</param>
public sealed record SettingChange(string Key, string? Value, ConfigOperation Operation = ConfigOperation.Set)
{
    internal IncrementalAlterConfigsRequest.AlterableConfig ToRequest() =>
        new()
        {
            Name = Key,
            ConfigOperation = (sbyte)(Value is null ? ConfigOperation.Delete : Operation),
            Value = Value,
        };
}
