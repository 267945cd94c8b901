using System.Globalization;

namespace LogCluster.Metadata.Configuration;

/// <summary>Reads <c>max.connections.per.ip.overrides</c> (KIP-308): <c>HOST:COUNT</c>, separated by commas.</summary>
public static class ConnectionOverrides
{
    public const string Key = "max.connections.per.ip.overrides";

    /// <summary>
    /// Reads the limits as HOST:COUNT,HOST:COUNT. Null for an invalid text. A host is a name or an address, not a network. An IPv6 address
    /// may have brackets.
    /// </summary>
    public static IReadOnlyList<(string Host, int Count)>? TryParse(string text)
    {
        var overrides = new List<(string, int)>();
        foreach (var entry in ConfigDefinition.SplitList(text))
        {
            var colon = entry.LastIndexOf(':');
            if (colon <= 0 || !int.TryParse(entry.AsSpan(colon + 1), NumberStyles.Integer, CultureInfo.InvariantCulture, out var count))
                return null;
            var host = entry[..colon].Trim('[', ']', ' ');
            if (!host.All(letter => char.IsAsciiLetterOrDigit(letter) || letter is '.' or '-' or '_' or ':' or '%'))
                return null;
            overrides.Add((host, count));
        }

        return overrides;
    }
}
