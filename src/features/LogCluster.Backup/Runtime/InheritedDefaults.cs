using System.Globalization;
using LogCluster.Metadata.Configuration;

namespace LogCluster.Backup.Runtime;

/// <summary>
/// Decides which broker defaults of a source become settings of its restored or promoted topics, so that they behave as before. Pure.
/// </summary>
internal static class InheritedDefaults
{
    /// <summary>The topic settings that have a broker default, without those that depend on a cluster's size or disks.</summary>
    public static IReadOnlyList<string> Keys { get; } =
    [
        .. from key in ConfigTable.Of(ConfigScope.Topic)
        where key.Synonyms.Count > 0 && key.Name != MinInSync.Key && !IsOfTiering(key.Name)
        select key.Name,
    ];

    public static bool IsOfTiering(string key) =>
        key.StartsWith("remote.", StringComparison.Ordinal) || key.StartsWith("local.retention.", StringComparison.Ordinal);

    /// <summary>Returns whether a source's default is valid here, differs from the target's, and is at least as safe.</summary>
    public static bool Overrides(string key, string value, TopicConfigs target) =>
        value != target.Text(key)
        && ConfigTable.Find(ConfigScope.Topic, key) is { } definition
        && definition.Validate(value) is null
        && !ProtectsLess(key, value.Trim(), target);

    private static bool ProtectsLess(string key, string value, TopicConfigs target) =>
        key switch
        {
            // A negative limit is unlimited.
            "retention.ms" or "retention.bytes" or "delete.retention.ms" or "min.compaction.lag.ms" => NumberOf(value) >= 0
                && (target.Long(key) < 0 || NumberOf(value) < target.Long(key)),
            "flush.messages" or "flush.ms" => NumberOf(value) > target.Long(key),
            "flush.policy" => value == "async",
            "unclean.leader.election.enable" => bool.Parse(value),
            _ => false,
        };

    private static long NumberOf(string value) => long.Parse(value, CultureInfo.InvariantCulture);
}
