using System.Buffers;
using System.IO.Pipelines;
using System.Net;
using LogCluster.Networking;
using Microsoft.AspNetCore.Connections;

namespace LogCluster.Http;

/// <summary>
/// Skips the PROXY header that a trusted load balancer may send before a health check. The header is optional, so a client behind the
/// load balancer could forge it. Its address is therefore ignored.
/// </summary>
internal static class ProxiedConnections
{
    private static readonly TimeSpan HeaderTimeout = TimeSpan.FromSeconds(10);

    public static async Task ServeAsync(ConnectionContext connection, IReadOnlyList<IPNetwork> sources, ConnectionDelegate next)
    {
        try
        {
            if (connection.RemoteEndPoint is IPEndPoint peer && sources.Any(network => network.Contains(peer.Address)))
                await SkipHeaderAsync(connection.Transport.Input);
        }
        catch (Exception e) when (e is IOException or InvalidFrameException or OperationCanceledException)
        {
            return;
        }

        await next(connection);
    }

    private static async Task SkipHeaderAsync(PipeReader input)
    {
        using var timeout = new CancellationTokenSource(HeaderTimeout);
        var (length, missing) = (0, ProxyHeader.PrefixBytes);
        while (missing > 0)
        {
            length += missing;
            var buffer = (await input.ReadAtLeastAsync(length, timeout.Token)).Buffer;
            var header = buffer.Length >= length ? buffer.Slice(0, length).ToArray() : throw new EndOfStreamException();
            var isHeader = ProxyHeader.Begins(header);
            missing = isHeader ? ProxyHeader.MissingBytes(header) : 0;
            input.AdvanceTo(buffer.GetPosition(isHeader && missing == 0 ? length : 0));
        }
    }
}
