using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;

namespace LogCluster.Server.Configuration;

/// <summary>
/// Explains configuration keys. <c>logcluster config KEY</c> and <c>docs/reference/configuration.md</c> have the same text.
/// </summary>
internal static class ConfigReference
{
    private const int SuggestionsMax = 6;

    /// <summary>Maps words in a numeric setting's name to its unit. The first matching entry applies.</summary>
    private static readonly (string Unit, string[] Words)[] Units =
    [
        ("bytes per second", ["bytes.per.second", "throttled.rate"]),
        ("milliseconds", ["ms", "millis", "time.before.relogin"]),
        ("seconds", ["seconds", "secs"]),
        ("minutes", ["minutes"]),
        ("hours", ["hours"]),
        ("bytes", ["bytes", "buffer.size", "receive.size"]),
        ("records", ["messages"]),
    ];

    /// <summary>All known settings, including those defined outside <c>ConfigTable</c>, sorted by scope and name.</summary>
    public static IReadOnlyList<ConfigDefinition> All { get; } =
    [
        .. ConfigTable
            .All.Concat(PortableTopicKeys.OfOtherVersions)
            .Concat(ClientMetricsConfigs.All)
            .Append(Rate("leader.replication.throttled.rate", "sends to throttled replicas"))
            .Append(Rate("follower.replication.throttled.rate", "fetches for its throttled replicas"))
            .Append(Rate("replica.alter.log.dirs.io.max.bytes.per.second", "copies replicas between its log directories"))
            .OrderBy(key => key.Scope)
            .ThenBy(key => key.Name, StringComparer.Ordinal),
    ];

    /// <summary>
    /// Returns the documentation of a setting in each scope, such as node or topic, that defines it; null for an unknown name.
    /// </summary>
    /// <param name="config">Supplies the current value of a node setting.</param>
    public static string? Explain(string name, NodeConfig config)
    {
        var texts = All.Where(key => key.Name == name)
            .Select(key => $"{name}, a setting of {OwnersOf(key.Scope)}\n\n{Describe(key)}{PresentValueOf(key, config)}")
            .ToList();
        return texts.Count == 0 ? null : string.Join("\n\n", texts);
    }

    /// <summary>Returns a sentence that suggests settings similar to an unknown name.</summary>
    public static string Suggest(string name)
    {
        var similar = All.Where(key => key.HasEffect)
            .Select(key => key.Name)
            .Distinct(StringComparer.Ordinal)
            .Where(key => key.Contains(name, StringComparison.Ordinal) || EditDistance.Between(name, key) <= name.Length / 4)
            .OrderBy(key => EditDistance.Between(name, key))
            .Take(SuggestionsMax)
            .ToList();
        return similar.Count == 0 ? "It may be a client setting." : $"Similar settings: {string.Join(", ", similar)}.";
    }

    /// <summary>Formats a setting's description, type, default and other properties as text that is also valid Markdown.</summary>
    public static string Describe(ConfigDefinition key)
    {
        List<string> lines = [key.HasEffect ? key.Documentation : "This Kafka setting has no effect in LogCluster.", ""];
        lines.Add($"- type: {TypeOf(key)}");
        lines.Add($"- default: {DefaultOf(key)}");
        if (key.ValidText.Length > 0)
            lines.Add($"- valid: {key.ValidText}");
        if (key.Synonyms.Count > 0)
            lines.Add($"- if the topic has no value: the node's {string.Join(", then ", key.Synonyms)}");
        lines.Add($"- dynamic: {DynamicOf(key)}");
        return string.Join('\n', lines);
    }

    public static string OwnersOf(ConfigScope scope) =>
        scope switch
        {
            ConfigScope.Broker => "nodes",
            ConfigScope.Topic => "topics",
            ConfigScope.Group => "groups",
            _ => "client metrics subscriptions",
        };

    /// <summary>Formats a setting's type, followed by its unit if it has one.</summary>
    public static string TypeOf(ConfigDefinition key)
    {
        var type = key.Type.ToString().ToLowerInvariant();
        var unit = Array
            .Find(Units, known => known.Words.Any(words => $".{key.Name}.".Contains($".{words}.", StringComparison.Ordinal)))
            .Unit;
        return unit is null ? type : $"{type}, in {unit}";
    }

    public static string DefaultOf(ConfigDefinition key) => Shown(key.Default);

    public static string DynamicOf(ConfigDefinition key) =>
        key switch
        {
            { Scope: not ConfigScope.Broker } => "yes",
            _ when ForeignKeys.IsDynamicOnly(key.Name) => "yes (ignored in the configuration file)",
            _ when DynamicBrokerConfigs.IsReadOnly(key) => "no",
            { Dynamic: "per-broker" } => "yes, per broker",
            _ => "yes, per broker or cluster-wide",
        };

    private static string PresentValueOf(ConfigDefinition key, NodeConfig config)
    {
        if (key.Scope != ConfigScope.Broker || !config.IsGiven(key.Name))
            return "";
        var given = config.Effective(key.Name);
        return $"\n- your value: {(key.IsSensitive ? Secrets.Hidden : Shown(key.WithoutSecrets(given.Value)))} ({given.Origin})";
    }

    private static string Shown(string? value) =>
        value switch
        {
            null => "not set",
            "" => "empty",
            _ => value,
        };

    private static ConfigDefinition Rate(string name, string activity) =>
        new(
            ConfigScope.Broker,
            name,
            ConfigType.Long,
            Default: null,
            "",
            "MEDIUM",
            "cluster-wide",
            IsInternal: false,
            [],
            $"Limits how fast a broker {activity}."
        );
}
