using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// The topic that lists the segments in the bucket (KIP-405), and the changes that would lose them. It is no <see cref="InternalTopic"/>,
/// because brokers of Kafka create and write it as ordinary clients. Pure.
/// </summary>
public static class TieredTopics
{
    public const string MetadataTopic = "__remote_log_metadata";

    /// <summary>The settings with which <see cref="MetadataTopic"/> keeps all its records.</summary>
    public static IReadOnlyList<(string Key, string Value)> MetadataSettings { get; } =
    [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];

    /// <summary>
    /// INVALID_CONFIG for a topic of the cluster in the bucket, and for settings that shorten <see cref="MetadataTopic"/>.
    /// </summary>
    internal static Fault? FaultOfChange(string topic, IReadOnlyDictionary<string, string> old, IReadOnlyDictionary<string, string> values)
    {
        if (TopicConfigs.IsTiered(values) && (topic == MetadataTopic || TopicImage.IsNameOfInternal(topic)))
            return new(ErrorCode.InvalidConfig, $"{topic} cannot have remote.storage.enable, because the brokers need it on their disks.");
        if (topic != MetadataTopic)
            return null;

        // Brokers of Kafka create it with settings of their own. A client that only asks for it would give it the defaults.
        if (old.Count == 0 && values.ContainsKey("retention.ms"))
            return null;
        foreach (var (key, required) in MetadataSettings)
        {
            var value = values.GetValueOrDefault(key);
            if (value?.Trim() != required && (old.Count == 0 || value != old.GetValueOrDefault(key)))
                return new(ErrorCode.InvalidConfig, $"{topic} must have {key}={required}, or the records in the bucket cannot be found.");
        }

        return null;
    }

    /// <summary>
    /// AlterConfigs removes all keys that it does not name. But the copy id stays, or a restored cluster would delete the objects of its
    /// source.
    /// </summary>
    internal static void KeepCopyId(IReadOnlyDictionary<string, string> old, IDictionary<string, string> values)
    {
        if (old.TryGetValue(MetadataImageRecords.CopyIdKey, out var id))
            values.TryAdd(MetadataImageRecords.CopyIdKey, id);
    }

    /// <summary>POLICY_VIOLATION for <see cref="MetadataTopic"/> while a topic is tiered.</summary>
    internal static Fault? FaultOfDeletion(string topic, MetadataImage image) =>
        topic == MetadataTopic && image.Configs.Values.Any(TopicConfigs.IsTiered)
            ? new(ErrorCode.PolicyViolation, $"The topics with remote.storage.enable need {topic}. Delete them first.")
            : null;
}
