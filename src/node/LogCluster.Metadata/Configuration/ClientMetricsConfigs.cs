using System.Globalization;
using System.Text.RegularExpressions;
using LogCluster.Core;

namespace LogCluster.Metadata.Configuration;

/// <summary>
/// The keys of a client metrics subscription (KIP-714): which metrics clients push, how often, and which clients. The node stores and
/// describes them, but does not ask clients for metrics yet.
/// </summary>
public static partial class ClientMetricsConfigs
{
    public const int IntervalMsMin = 100;
    public const int IntervalMsMax = 3_600_000;

    /// <summary>The maximum pattern length. Validation time can grow quadratically: 8,000 alternatives take a second.</summary>
    private const int PatternLengthMax = 1_000;

    private static readonly string[] MatchKeys =
    [
        "client_instance_id",
        "client_id",
        "client_software_name",
        "client_software_version",
        "client_source_address",
        "client_source_port",
    ];

    public static IReadOnlyList<ConfigDefinition> All { get; } =
    [
        Define("interval.ms", ConfigType.Int, "300000", "The interval at which a client pushes metrics, in ms."),
        Define("match", ConfigType.List, "", "Which clients push: a list of key=pattern, all of which must match."),
        Define("metrics", ConfigType.List, "", "Name prefixes of the metrics to push; * for all."),
    ];

    public static ConfigDefinition? Find(string name) => All.FirstOrDefault(definition => definition.Name == name);

    /// <summary>Validates a client metrics subscription. Returns null if it is valid, or Kafka's error code and message.</summary>
    public static (ErrorCode Code, string Message)? Validate(string subscription, IEnumerable<KeyValuePair<string, string>> values)
    {
        if (subscription.Length == 0)
            return (ErrorCode.InvalidRequest, "Subscription name can't be empty");
        foreach (var (key, value) in values)
        {
            if (Find(key) is not { } definition)
                return (ErrorCode.InvalidRequest, $"Unknown client metrics configuration: {Excerpt.Of(key)}");
            if (definition.Validate(value) is { } fault)
                return (ErrorCode.InvalidConfig, fault);
            if (
                key == "interval.ms"
                && int.Parse(value.Trim(), CultureInfo.InvariantCulture) is var ms and (< IntervalMsMin or > IntervalMsMax)
            )
                return (ErrorCode.InvalidRequest, $"Invalid value {ms} for interval.ms, interval must be between 100 and 3600000 (1 hour)");
            if (key == "match" && ConfigDefinition.SplitList(value).FirstOrDefault(part => !IsMatch(part)) is { } bad)
                return (ErrorCode.InvalidConfig, $"Illegal client matching pattern: {Excerpt.Of(bad)}");
        }

        return null;
    }

    private static bool IsMatch(string part)
    {
        var equals = part.IndexOf('=', StringComparison.Ordinal);
        if (equals < 0 || part.Length - equals - 1 > PatternLengthMax || !MatchKeys.Contains(part[..equals].Trim(), StringComparer.Ordinal))
            return false;

        // With the flag i, Regex visits every character of every range, which takes half a millisecond for a wide range.
        // We only check the syntax, so we replace that flag with the harmless flag s.
        var pattern = InlineFlags()
            .Replace(part[(equals + 1)..].Trim(), flags => flags.Value.Replace("i", "s", StringComparison.OrdinalIgnoreCase));
        try
        {
            _ = new Regex(pattern, RegexOptions.CultureInvariant | RegexOptions.ExplicitCapture);
            return true;
        }
        catch (ArgumentException)
        {
            return false;
        }
    }

    [GeneratedRegex(@"\(\?[imnsxIMNSX+-]+[:)]")]
    private static partial Regex InlineFlags();

    private static ConfigDefinition Define(string name, ConfigType type, string value, string documentation) =>
        new(ConfigScope.ClientMetrics, name, type, value, "", "MEDIUM", "", IsInternal: false, [], documentation);
}
