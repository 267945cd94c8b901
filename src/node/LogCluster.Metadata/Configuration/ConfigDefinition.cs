using System.Globalization;
using LogCluster.Core;
using LogCluster.Core.Security;

namespace LogCluster.Metadata.Configuration;

/// <summary>One configuration key: a row of ConfigTable.tsv.</summary>
/// <param name="Default">Null when the key has none.</param>
/// <param name="ValidText">The valid values as text, such as <c>[0,...]</c> or <c>[a, b]</c>; empty for no limit.</param>
/// <param name="Dynamic">Empty (read at start only), <c>per-broker</c> or <c>cluster-wide</c>.</param>
/// <param name="Synonyms">For a topic key: the broker keys that it falls back to, in this order.</param>
/// <param name="Documentation">Empty when the key is accepted but has no effect.</param>
public sealed record ConfigDefinition(
    ConfigScope Scope,
    string Name,
    ConfigType Type,
    string? Default,
    string ValidText,
    string Importance,
    string Dynamic,
    bool IsInternal,
    IReadOnlyList<string> Synonyms,
    string Documentation
)
{
    private ConfigRule? _rule;

    private ConfigRule Rule => _rule ??= ConfigRule.Parse(ValidText);

    public bool HasEffect => Documentation.Length > 0;

    public bool IsSensitive => Type == ConfigType.Password || IsOfUnknownMeaning;

    /// <summary>
    /// Whether a client set this key although the configuration table does not define it. Such a key is treated as sensitive.
    /// </summary>
    public bool IsOfUnknownMeaning { get; init; }

    /// <summary>Validates a value of this key. Returns null if it is valid, or a Kafka-style error message that names the key.</summary>
    public string? Validate(string value)
    {
        var fault = FaultOf(value, out var shown);
        return fault is null ? null : $"Invalid value {Excerpt.Of(WithoutSecrets(shown)!)} for configuration {Name}: {fault}";
    }

    /// <summary>
    /// Redacts passwords, and credentials in URLs, for display. Only broker keys contain URLs; other values stay intact because tools write
    /// them back.
    /// </summary>
    public string? WithoutSecrets(string? value) =>
        IsSensitive && value is not null ? Secrets.Hidden
        : Scope == ConfigScope.Broker ? Secrets.HideInUrl(value)
        : value;

    private string? FaultOf(string value, out string shown)
    {
        shown = value;
        switch (Type)
        {
            case ConfigType.Boolean:
                return bool.TryParse(value.Trim(), out _) ? null : "Expected value to be either true or false";
            case ConfigType.Int:
                return Integer(value, int.MinValue, int.MaxValue, "INT");
            case ConfigType.Short:
                return Integer(value, short.MinValue, short.MaxValue, "SHORT");
            case ConfigType.Long:
                return Integer(value, long.MinValue, long.MaxValue, "LONG");
            case ConfigType.Double:
                if (!double.TryParse(value, NumberStyles.Float, CultureInfo.InvariantCulture, out var number))
                    return "Not a number of type DOUBLE";
                shown = number.ToString("0.0###############", CultureInfo.InvariantCulture);
                return Rule.FaultOfNumber(number);
            case ConfigType.List:
                var parts = SplitList(value);
                if (ReplicaThrottle.IsKey(Name))
                {
                    shown = $"[{string.Join(", ", parts)}]";
                    return ReplicaThrottle.FaultOf(Name, parts);
                }

                shown = parts.FirstOrDefault(part => Rule.FaultOfText(part) is not null) ?? value;
                return parts.Select(Rule.FaultOfText).FirstOrDefault(fault => fault is not null);
            case ConfigType.String when Name == ConnectionOverrides.Key:
                return ConnectionOverrides.TryParse(value) is null
                    ? "Expected HOST:COUNT, separated by commas, where HOST is one host name or address"
                    : null;
            default:
                return Rule.FaultOfText(value.Trim());
        }
    }

    private string? Integer(string value, long min, long max, string type) =>
        long.TryParse(value.Trim(), NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var number)
        && number >= min
        && number <= max
            ? Rule.FaultOfNumber(number)
            : $"Not a number of type {type}";

    /// <summary>Splits at commas and trims the parts. An empty text is an empty list.</summary>
    public static string[] SplitList(string value) =>
        value.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
}

/// <summary>The kind of resource to which a configuration key applies.</summary>
public enum ConfigScope
{
    Broker,
    Topic,
    Group,
    ClientMetrics,
}

/// <summary>The type of a configuration value. The numeric values are those of DescribeConfigs (KIP-569).</summary>
public enum ConfigType : sbyte
{
    Unknown = 0,
    Boolean = 1,
    String = 2,
    Int = 3,
    Short = 4,
    Long = 5,
    Double = 6,
    List = 7,
    Class = 8,
    Password = 9,
}

/// <summary>The valid values of a key, parsed from Kafka's notation.</summary>
internal sealed class ConfigRule
{
    private double _min = double.NegativeInfinity;
    private double _max = double.PositiveInfinity;
    private double? _also;
    private string[] _choices = [];
    private bool _ignoreCase;
    private bool _nonEmpty;

    private ConfigRule() { }

    public static ConfigRule Parse(string text)
    {
        var rule = new ConfigRule { _ignoreCase = text.StartsWith("(case insensitive)", StringComparison.Ordinal) };
        var open = text.IndexOf('[', StringComparison.Ordinal);
        var close = text.LastIndexOf(']');
        if (text is "non-empty string")
            rule._nonEmpty = true;
        if (
            open < 0
            || close < open
            || text.Contains("]:[", StringComparison.Ordinal)
            || text.Contains("PnDTnHnMn", StringComparison.Ordinal)
        )
            return rule;
        var parts = text[(open + 1)..close].Split(',', StringSplitOptions.TrimEntries);
        if (!parts.Contains("...", StringComparer.Ordinal))
        {
            rule._choices = parts;
            return rule;
        }

        rule._min = Number(parts[0]);
        if (parts[^1] != "...")
            rule._max = Number(parts[^1]);
        var or = text.IndexOf(" or ", StringComparison.Ordinal);
        if (or > 0)
            rule._also = Number(text[(or + 4)..]);
        return rule;
    }

    private static double Number(string text) => double.Parse(text, CultureInfo.InvariantCulture);

    public string? FaultOfNumber(double value) =>
        value == _also ? null
        : value < _min ? $"Value must be at least {_min.ToString(CultureInfo.InvariantCulture)}"
        : value > _max ? $"Value must be no more than {_max.ToString(CultureInfo.InvariantCulture)}"
        : null;

    public string? FaultOfText(string value)
    {
        if (_nonEmpty && value.Length == 0)
            return "String must be non-empty";
        var comparison = _ignoreCase ? StringComparer.OrdinalIgnoreCase : StringComparer.Ordinal;
        return _choices.Length == 0 || _choices.Contains(value, comparison)
            ? null
            : $"String must be one of{(_ignoreCase ? " (case insensitive)" : "")}: {string.Join(", ", _choices)}";
    }
}
