using System.Buffers.Text;
using System.Net;
using System.Text;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Node.Authentication;
using Microsoft.AspNetCore.Http;

namespace LogCluster.Server.Http;

/// <summary>The caller of an HTTP request: the user of its Basic login (RFC 7617), else that of its certificate, else anonymous.</summary>
internal static class HttpCaller
{
    public const string Challenge = "Basic realm=\"LogCluster\", charset=\"UTF-8\"";

    private const string Scheme = "Basic ";

    public static Caller Of(HttpContext context) =>
        new(context.Features.Get<Principal>() ?? Principal.Anonymous, AddressOf(context.Connection.RemoteIpAddress, 0).Host);

    /// <summary>Runs before <see cref="Of"/>. False for a wrong login. A node without users ignores it: it is meant for a proxy.</summary>
    public static async Task<bool> LogInAsync(HttpContext context, NodeAuthentication node)
    {
        var header = context.Request.Headers.Authorization.ToString();
        if (!header.StartsWith(Scheme, StringComparison.OrdinalIgnoreCase) || !node.HasUsers)
            return true;
        var encoded = header[Scheme.Length..];
        if (
            !Base64.IsValid(encoded)
            || Encoding.UTF8.GetString(Convert.FromBase64String(encoded)).Split(':', 2) is not [var user, var password]
        )
            return false;
        var isAccepted = await node.LogInOverHttpAsync(
            AddressOf(context.Connection.RemoteIpAddress, context.Connection.RemotePort),
            user,
            password,
            context.RequestAborted
        );
        // A feature of the request hides that of the connection, and ends with the request.
        if (isAccepted)
            context.Features.Set(Principal.User(user));
        return isAccepted;
    }

    public static PeerAddress AddressOf(IPAddress? address, int port) =>
        new($"{(address is { IsIPv4MappedToIPv6: true } ? address.MapToIPv4() : address)}", port);
}
