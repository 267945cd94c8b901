using System.Net;
using Microsoft.AspNetCore.Http;

namespace LogCluster.Http;

/// <summary>
/// The host names that a server accepts, besides localhost and IP addresses. This prevents DNS rebinding, in which an attacker's page reads
/// responses through a name that resolves to this machine. Immutable.
/// </summary>
public sealed class AllowedHosts(IReadOnlyList<string> names)
{
    /// <summary>
    /// Returns the message for status 421 if the host name is not allowed; otherwise null. Requests without a host name pass, because
    /// browsers always send one.
    /// </summary>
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
