using System.Net;
using Microsoft.AspNetCore.Http;

namespace LogCluster.Http;

/// <summary>
/// The names by which a server may be called, besides localhost and numeric addresses. Any other could be a stranger's that resolves to
/// this machine, so that the stranger's page in a browser here can read the responses (DNS rebinding). Immutable.
/// </summary>
public sealed class AllowedHosts(IReadOnlyList<string> names)
{
    /// <summary>One sentence for status 421; null if the request may pass. A request without a name comes from no browser.</summary>
    public string? RefusalOf(HttpRequest request)
    {
        var host = request.Host.Host;
        return
            host.Length == 0
            || IPAddress.TryParse(host, out _)
            || names.Append("localhost").Contains(host, StringComparer.OrdinalIgnoreCase)
            ? null
            : $"This port does not serve the host name {host}. Add it to logcluster.console.hosts.";
    }
}
