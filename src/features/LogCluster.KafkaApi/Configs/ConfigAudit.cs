using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;

namespace LogCluster.KafkaApi.Configs;

/// <summary>
/// Describes configuration changes for the audit log, with their old and new values. Each key gets its own line, so that a long value
/// cannot push another out of the log. Values are hidden wherever DescribeConfigs hides them.
/// </summary>
internal static class ConfigAudit
{
    /// <param name="removesOtherKeys">Whether the request replaces the whole configuration, as AlterConfigs does.</param>
    public static IEnumerable<string> Describe(RequestedChange change, bool removesOtherKeys, MetadataImage before, MetadataImage after)
    {
        var (resource, former) = (change.Resource, before.ConfigsOf(change.Resource));
        var written = change.Written.ToDictionary(StringComparer.Ordinal);
        foreach (var key in change.Keys.Union(removesOtherKeys ? former.Keys : [], StringComparer.Ordinal))
        {
            // The result of appending to a list, or subtracting from it, is known only to the controller.
            var value = written.TryGetValue(key, out var set) ? set ?? after.ConfigsOf(resource).GetValueOrDefault(key) : null;
            var origin =
                resource.Type == ConfigResource.BrokerLoggerType ? "" : $" from {Show(resource, key, former.GetValueOrDefault(key))}";
            yield return $"configured {KindOf(resource.Type)}/{resource.Name}: {key}{origin} to {Show(resource, key, value)}";
        }
    }

    private static string Show(ConfigResource resource, string key, string? value) =>
        value is null ? "unset"
        : resource.Type != ConfigResource.BrokerType ? $"'{value}'"
        : ConfigTable.Find(ConfigScope.Broker, key) is { IsSensitive: false } definition ? $"'{definition.WithoutSecrets(value)}'"
        : Secrets.Hidden;

    private static string KindOf(sbyte type) =>
        type switch
        {
            ConfigResource.TopicType => "topic",
            ConfigResource.GroupType => "group",
            ConfigResource.BrokerType => "broker",
            ConfigResource.BrokerLoggerType => "loggers",
            _ => "client-metrics",
        };
}
