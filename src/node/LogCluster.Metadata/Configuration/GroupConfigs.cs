using System.Globalization;
using LogCluster.Core;

namespace LogCluster.Metadata.Configuration;

/// <summary>
/// The keys of a group (KIP-848, KIP-932). Each falls back to the broker key with the prefix <c>group.</c>, which also defines its limits.
/// </summary>
public static class GroupConfigs
{
    /// <summary>The broker key that a group key falls back to, or null.</summary>
    public static string? SynonymOf(string key) =>
        key == "streams.assignor.name" ? "group.streams.assignors" : ConfigTable.Find(ConfigScope.Broker, $"group.{key}")?.Name;

    /// <summary>Validates group settings. Returns null if they are valid, or a Kafka-style error message.</summary>
    public static string? Validate(NodeConfig node, IEnumerable<KeyValuePair<string, string>> values)
    {
        foreach (var (key, value) in values)
        {
            if (ConfigTable.Find(ConfigScope.Group, key) is not { } definition)
                return $"Unknown group config name: {Excerpt.Of(key)}";
            if (key == "share.auto.offset.reset" && DurationOfReset(value) is not null)
                continue;
            if ((definition.Validate(value) ?? FaultOfText(key, value.Trim())) is { } fault)
                return fault;
        }

        foreach (var (key, value) in values)
        {
            if (FaultOfLimits(node, key, value) is { } fault)
                return fault;
        }

        return FaultOfHeartbeatInterval(node, values);
    }

    /// <summary>Clamps a group override to the broker's limits, which may have changed since the override was set.</summary>
    public static long Clamp(NodeConfig node, string key, long value)
    {
        var (least, most) = LimitKeysOf(key);
        value = most is null ? value : Math.Min(value, node.Long(most));
        return least is null ? value : Math.Max(value, node.Long(least));
    }

    private static (string? Least, string? Most) LimitKeysOf(string key)
    {
        var dot = key.IndexOf('.', StringComparison.Ordinal);
        var (kind, name) = (key[..dot], key[dot..].Replace(".num.", ".", StringComparison.Ordinal));
        return (
            ConfigTable.Find(ConfigScope.Broker, $"group.{kind}.min{name}")?.Name,
            ConfigTable.Find(ConfigScope.Broker, $"group.{kind}.max{name}")?.Name
        );
    }

    private static string? FaultOfText(string key, string value) =>
        key switch
        {
            "streams.assignor.name" when value != "sticky" => $"{key} must be sticky, the only assignor of streams groups.",
            "streams.rack.aware.assignment.tags" when HasDuplicates(ConfigDefinition.SplitList(value)) => $"{key} lists a tag twice.",
            "share.auto.offset.reset" when value is not ("earliest" or "latest") =>
                $"{key} must be earliest, latest, or a time such as by_duration:PT1H.",
            "errors.deadletterqueue.topic.name" when value.StartsWith("__", StringComparison.Ordinal) =>
                $"{key} must not begin with two underscores.",
            _ => null,
        };

    internal static bool HasDuplicates(string[] names) => names.Distinct(StringComparer.Ordinal).Count() < names.Length;

    private static string? FaultOfLimits(NodeConfig node, string key, string value)
    {
        if (!long.TryParse(value.Trim(), NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var number))
            return null;
        var (least, most) = LimitKeysOf(key);
        if (least is not null && number < node.Long(least))
            return $"{key} must be greater than or equal to {least} ({node.Text(least)})";
        return most is not null && number > node.Long(most) ? $"{key} must be less than or equal to {most} ({node.Text(most)})" : null;
    }

    /// <summary>
    /// Requires the session timeout to exceed the heartbeat interval. Otherwise a member's session would expire between heartbeats.
    /// </summary>
    private static string? FaultOfHeartbeatInterval(NodeConfig node, IEnumerable<KeyValuePair<string, string>> values)
    {
        var given = new SortedDictionary<string, string>(StringComparer.Ordinal);
        foreach (var (key, value) in values)
            given[key] = value;
        foreach (var kind in new[] { "consumer", "share", "streams" })
        {
            var (session, heartbeat) = ($"{kind}.session.timeout.ms", $"{kind}.heartbeat.interval.ms");
            if (Effective(session) <= Effective(heartbeat))
                return $"{session} must be greater than {heartbeat}";
        }

        return null;

        long Effective(string key) =>
            long.Parse((given.GetValueOrDefault(key) ?? node.Text($"group.{key}"))!.Trim(), CultureInfo.InvariantCulture);
    }

    /// <summary>
    /// Parses the ISO 8601 duration in a <c>share.auto.offset.reset</c> value such as <c>by_duration:PT1H</c>; null for any other text.
    /// </summary>
    public static TimeSpan? DurationOfReset(string reset)
    {
        try
        {
            return reset.Trim().Split(':') is ["by_duration", ['P' or 'p', ..] text]
                ? System.Xml.XmlConvert.ToTimeSpan(text.ToUpperInvariant())
                : null;
        }
        catch (Exception e) when (e is FormatException or OverflowException)
        {
            return null;
        }
    }
}
