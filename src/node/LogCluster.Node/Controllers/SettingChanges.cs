using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Node.Controllers;

/// <summary>Changes the settings of topics, groups and brokers with the node's own identity.</summary>
public static class SettingChanges
{
    private const int ResourcesPerRequest = 1_000;

    /// <summary>Applies the same changes to several resources. After a failure, only some of them may have changed.</summary>
    /// <returns>The first rejection, or null. The task throws a controller fault if the outcome is unknown.</returns>
    public static async Task<Fault?> ConfigureAsync(
        this ControllerClient controller,
        IEnumerable<ConfigResource> resources,
        IEnumerable<SettingChange> changes
    )
    {
        foreach (var some in resources.Chunk(ResourcesPerRequest))
        {
            var response = await controller.AlterConfigsAsync(new() { Resources = [.. some.Select(Describe)] });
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
