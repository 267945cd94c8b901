using System.IO.Enumeration;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Defines the backup and restore settings (docs/internals/backup.md), and rejects forbidden client changes to them. Pure.
/// </summary>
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

    /// <summary>Returns whether a setting describes this cluster's own backup, restore or standby, and so is never copied.</summary>
    public static bool IsLocal(string key) =>
        IsOfBackup(key) || OfRestore.Contains(key, StringComparer.Ordinal) || StandbyKeys.All.Contains(key, StringComparer.Ordinal);

    public static bool IsOfBackup(string key) => key.StartsWith(Prefix, StringComparison.Ordinal);

    /// <summary>
    /// Returns whether a backup can copy a topic's log. It excludes topics being restored, and system topics whose state is saved instead.
    /// </summary>
    public static bool Covers(TopicImage topic, MetadataImage image) => image.RoleOf(topic.Name).Refuses(TopicOperation.BackUp) is null;

    /// <summary>
    /// Returns whether the include and exclude patterns select a topic for backup. A RocketMQ exchange follows its topic. The schema
    /// registry topic and RocketMQ retry and dead-letter topics are included unless explicitly excluded, because they may serve any topic.
    /// </summary>
    public static bool Selects(string topic, NodeConfig config) => Selects(topic, config.BackupTopicsInclude, config.BackupTopicsExclude);

    /// <inheritdoc cref="Selects(string, NodeConfig)"/>
    public static bool Selects(string topic, IReadOnlyList<string> include, IReadOnlyList<string> exclude) =>
        RocketMqTopics.OwnerOf(topic) switch
        {
            { Type: ResourceType.Topic } target => Selects(target.Name, include, exclude),
            _ when Matches(exclude, topic) => false,
            { Type: ResourceType.Group } => true,
            _ => include is [] || topic == RegistryCall.Topic || Matches(include, topic),
        };

    /// <summary>Returns whether a topic name matches one of these patterns, which may contain <c>*</c> and <c>?</c>.</summary>
    public static bool Matches(IEnumerable<string> patterns, string topic) =>
        patterns.Any(pattern => FileSystemName.MatchesSimpleExpression(pattern, topic, ignoreCase: false));

    /// <summary>
    /// Preserves the backup, restore and standby settings during AlterConfigs, which removes all keys that it does not list. Losing them
    /// would stop a backup or expire restored records.
    /// </summary>
    internal static void Keep(IReadOnlyDictionary<string, string> old, IDictionary<string, string> values)
    {
        foreach (var (key, value) in old.Where(setting => IsLocal(setting.Key)))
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
