using System.Globalization;
using LogCluster.Networking;

namespace LogCluster.Node.Settings;

/// <summary>Reads <c>logcluster.http.listener</c>.</summary>
public static class HttpListenerAddress
{
    public const string Key = "logcluster.http.listener";

    private const string PlainScheme = "http://";
    private const string TlsScheme = "https://";

    public static bool HasTls(string text) => text.StartsWith(TlsScheme, StringComparison.Ordinal);

    /// <summary>
    /// Parses HOST:PORT, [IPv6]:PORT or :PORT, which means all addresses of the machine. The text may begin with http:// or https://.
    /// Throws if it has another form.
    /// </summary>
    public static PeerAddress Parse(string text, string key = Key)
    {
        var colon = text.LastIndexOf(':');
        var start =
            HasTls(text) ? TlsScheme.Length
            : text.StartsWith(PlainScheme, StringComparison.Ordinal) ? PlainScheme.Length
            : 0;
        var host = colon < start ? "" : text[start..colon].Trim('[', ']');
        if (
            colon < start
            || host.Contains('/', StringComparison.Ordinal)
            || !int.TryParse(text.AsSpan(colon + 1), NumberStyles.None, CultureInfo.InvariantCulture, out var port)
            || port > 65535
        )
        {
            throw new BrokerConfigurationException($"{key} is {text}, which is not a valid host:port.");
        }

        return new PeerAddress(host, port);
    }
}
