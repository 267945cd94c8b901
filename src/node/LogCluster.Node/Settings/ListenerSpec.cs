using System.Globalization;
using System.Net;
using LogCluster.Networking;

namespace LogCluster.Node.Settings;

/// <summary>An entry of <c>listeners</c> or <c>advertised.listeners</c>: NAME://host:port.</summary>
public sealed record ListenerSpec(string Name, PeerAddress Address)
{
    /// <summary>Whether the listener specifies a host that clients can connect to. False for an empty host or a wildcard address.</summary>
    public bool NamesHost => Address.Host.Length > 0 && !IsOnAnyAddress;

    /// <summary>True for 0.0.0.0 and for [::].</summary>
    public bool IsOnAnyAddress => Numeric is { } address && (address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any));

    /// <summary>The host as an IP address; null if it is a host name or empty.</summary>
    public IPAddress? Numeric => IPAddress.TryParse(Address.Host, out var address) ? address : null;

    public static bool IsLoopback(string host) =>
        host == "localhost" || (IPAddress.TryParse(host, out var address) && IPAddress.IsLoopback(address));

    /// <summary>
    /// Returns whether a host contains only characters valid in a name or address. This rejects, for example, an unexpanded environment
    /// variable.
    /// </summary>
    public static bool IsHost(string host) =>
        host.All(letter => char.IsAsciiLetterOrDigit(letter) || letter is '-' or '.' or '_' or ':' or '%');

    /// <summary>
    /// Parses a list of listeners. If the list is invalid, returns null with an error message in <paramref name="fault"/>.
    /// </summary>
    public static IReadOnlyList<ListenerSpec>? TryParseList(string key, string[] entries, out string? fault)
    {
        var specs = new List<ListenerSpec>();
        foreach (var entry in entries)
        {
            if (TryParse(entry) is not { } spec)
            {
                fault = $"Invalid value {entry} for configuration {key}: expected NAME://host:port, with a port up to 65535.";
                return null;
            }

            if (specs.Any(other => other.Name == spec.Name))
            {
                fault = $"Invalid value for configuration {key}: it has the listener name {spec.Name} twice.";
                return null;
            }

            specs.Add(spec);
        }

        fault = null;
        return specs;
    }

    /// <summary>Reads one entry; null if it is invalid.</summary>
    public static ListenerSpec? TryParse(string entry)
    {
        var scheme = entry.IndexOf("://", StringComparison.Ordinal);
        var colon = entry.LastIndexOf(':');
        if (scheme <= 0 || colon < scheme + 3)
            return null;
        var host = entry[(scheme + 3)..colon].Trim('[', ']');
        return
            IsHost(host)
            && int.TryParse(entry.AsSpan(colon + 1), NumberStyles.None, CultureInfo.InvariantCulture, out var port)
            && port <= ushort.MaxValue
            ? new ListenerSpec(entry[..scheme].ToUpperInvariant(), new PeerAddress(host, port))
            : null;
    }
}
