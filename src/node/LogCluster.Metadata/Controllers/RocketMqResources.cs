using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Identifies the managed <see cref="RocketMqTopics"/>, and rejects changes that would lose or reveal their messages. Pure.
/// </summary>
public static class RocketMqResources
{
    /// <summary>Returns the topic or group that a managed topic belongs to; null for any other topic.</summary>
    public static Resource? OwnerOf(string topic, MetadataImage image) =>
        RocketMqTopics.OwnerOf(topic) is { } owner && image.ConfigsOf(ConfigResource.Topic(topic)).ContainsKey(RocketMqTopics.ManagedKey)
            ? owner
            : null;

    /// <summary>Returns the topics whose messages a retry or dead-letter topic may contain; none for any other topic.</summary>
    public static IEnumerable<string> SourcesOf(string topic, MetadataImage image) =>
        RocketMqTopics.ParseSources(image.ConfigsOf(ConfigResource.Topic(topic)).GetValueOrDefault(RocketMqTopics.SourcesKey));

    /// <summary>Returns the managed exchange of a topic; null if it has none.</summary>
    public static TopicImage? ExchangeOf(string topic, MetadataImage image) =>
        image.FindTopic(topic + RocketMqTopics.ExchangeSuffix) is { } exchange && OwnerOf(exchange.Name, image) is not null
            ? exchange
            : null;

    /// <summary>Returns whether a new, ordinary topic would displace a managed one. A restored topic retains its name.</summary>
    internal static bool TakesReservedName(string topic, IReadOnlyDictionary<string, string> settings) =>
        RocketMqTopics.IsReserved(topic)
        && !settings.ContainsKey(RocketMqTopics.ManagedKey)
        && !settings.ContainsKey(StandbyKeys.Copy)
        && !settings.ContainsKey(MetadataImage.RestoreIncompleteKey);

    /// <summary>Returns INVALID_CONFIG if a client changes the marker, sources, routing or cleanup policy of a managed topic.</summary>
    internal static Fault? FaultOfChange(IReadOnlyDictionary<string, string> old, IReadOnlyDictionary<string, string> values)
    {
        var isManaged = old.ContainsKey(RocketMqTopics.ManagedKey);
        return
            old.Keys.Concat(values.Keys).FirstOrDefault(key => IsFixed(key) && values.GetValueOrDefault(key) != old.GetValueOrDefault(key))
                is { } changed
            ? new(ErrorCode.InvalidConfig, $"Only the cluster sets {changed} on the topics that it manages for RocketMQ clients.")
            : null;

        bool IsFixed(string key) =>
            key switch
            {
                RocketMqTopics.ManagedKey or RocketMqTopics.SourcesKey => true,
                "exchange.check.interval.ms" or "exchange.check.attempts" => false,
                _ => isManaged && (key == "cleanup.policy" || key.StartsWith(ExchangeSettings.KeyPrefix, StringComparison.Ordinal)),
            };
    }

    /// <summary>Returns POLICY_VIOLATION if a request deletes a managed exchange without its topic.</summary>
    internal static Fault? FaultOfDeletion(string topic, MetadataImage image, Func<Uuid, bool> isDeleted) =>
        OwnerOf(topic, image) is { Type: ResourceType.Topic } owner
        && image.FindTopic(owner.Name) is { } target
        && !isDeleted(target.Id)
        && !image.IsRestoring(topic)
            ? new(
                ErrorCode.PolicyViolation,
                $"{topic} stores the pending RocketMQ messages of {target.Name}, and is deleted with that topic."
            )
            : null;
}
