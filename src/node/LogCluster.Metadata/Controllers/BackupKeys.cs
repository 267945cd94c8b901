using System.IO.Enumeration;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>Defines the backup and restore settings (decision 0027), and rejects forbidden client changes to them. Pure.</summary>
public static class BackupKeys
{
    public const string Prefix = "logcluster.backup.";
    public const string WritersKey = Prefix + "writers";
    public const string InitializedKey = Prefix + "initialized";
    public const string FingerprintKey = Prefix + "fingerprint";
    public const string OriginKey = "restore.origin";

    /// <summary>The topic settings that only a restore may set.</summary>
    public static IReadOnlyList<string> OfRestore { get; } =
    [MetadataImage.RestoreSourceKey, MetadataImage.RestoreIncompleteKey, OriginKey];

    public static bool IsOfBackup(string key) => key.StartsWith(Prefix, StringComparison.Ordinal);

    /// <summary>
    /// Returns whether a backup can copy a topic's log. It excludes topics being restored, and system topics whose state is saved instead.
    /// </summary>
    public static bool Covers(TopicImage topic, MetadataImage image) =>
        SystemTopic.Find(topic.Name, image) is null or { IsBackedUp: true } && !image.IsRestoring(topic.Name);

    /// <summary>
    /// Returns whether the include and exclude patterns select a topic for backup. A RocketMQ exchange follows its topic. The schema
    /// registry topic and RocketMQ retry and dead-letter topics are included unless explicitly excluded, because they may serve any topic.
    /// </summary>
    public static bool Selects(string topic, NodeConfig config) =>
        RocketMqTopics.OwnerOf(topic) switch
        {
            { Type: ResourceType.Topic } target => Selects(target.Name, config),
            _ when Matches(config.BackupTopicsExclude, topic) => false,
            { Type: ResourceType.Group } => true,
            _ => config.BackupTopicsInclude is [] || topic == RegistryCall.Topic || Matches(config.BackupTopicsInclude, topic),
        };

    /// <summary>Returns whether a topic name matches one of these patterns, which may contain <c>*</c> and <c>?</c>.</summary>
    public static bool Matches(IEnumerable<string> patterns, string topic) =>
        patterns.Any(pattern => FileSystemName.MatchesSimpleExpression(pattern, topic, ignoreCase: false));

    /// <summary>
    /// Preserves the backup and restore settings during AlterConfigs, which removes all keys that it does not list. Losing them would stop
    /// a backup or expire restored records.
    /// </summary>
    internal static void Keep(IReadOnlyDictionary<string, string> old, IDictionary<string, string> values)
    {
        foreach (
            var (key, value) in old.Where(setting => IsOfBackup(setting.Key) || OfRestore.Contains(setting.Key, StringComparer.Ordinal))
        )
            values.TryAdd(key, value);
    }

    /// <summary>Returns INVALID_CONFIG if a client changes a key that only nodes may set; otherwise null.</summary>
    internal static Fault? FaultOfChange(IReadOnlyDictionary<string, string> old, IReadOnlyDictionary<string, string> values) =>
        OfRestore
            .Append(MetadataImageRecords.BackupIdKey)
            .Append(WritersKey)
            .Append(InitializedKey)
            .Append(FingerprintKey)
            .FirstOrDefault(key => old.GetValueOrDefault(key) != values.GetValueOrDefault(key))
            is { } changed
            ? new(ErrorCode.InvalidConfig, $"Only logctl backup and logctl restore change {changed}.")
            : null;
}
