using System.Globalization;

namespace LogCluster.Metadata.Configuration;

/// <summary>Reads <c>max.connections.per.ip.overrides</c> (KIP-308): <c>HOST:COUNT</c>, separated by commas.</summary>
public static class ConnectionOverrides
{
    public const string Key = "max.connections.per.ip.overrides";

    /// <summary>Null for an invalid text. An IPv6 address may have brackets.</summary>
    public static IReadOnlyList<(string Host, int Count)>? TryParse(string text)
    {
        var overrides = new List<(string, int)>();
        foreach (var entry in ConfigDefinition.SplitList(text))
        {
            var colon = entry.LastIndexOf(':');
            if (colon <= 0 || !int.TryParse(entry.AsSpan(colon + 1), NumberStyles.Integer, CultureInfo.InvariantCulture, out var count))
                return null;
            overrides.Add((entry[..colon].Trim('[', ']', ' '), count));
        }

        return overrides;
    }
}
