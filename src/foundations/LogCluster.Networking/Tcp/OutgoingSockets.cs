using System.Net;
using System.Net.Sockets;

namespace LogCluster.Networking.Tcp;

/// <summary>Opens the sockets of outgoing connections. Thread-safe.</summary>
public static class OutgoingSockets
{
    /// <summary>
    /// The idle time before TCP keepalive starts. Strict load balancers drop connections after a minute, and the system default is two
    /// hours.
    /// </summary>
    private const int KeepAliveIdleSeconds = 30;
    private const int KeepAliveIntervalSeconds = 10;

    /// <summary>
    /// Opens an HTTP connection with the same name resolution as other connections. Use it as a
    /// <see cref="SocketsHttpHandler.ConnectCallback"/>.
    /// </summary>
    public static async ValueTask<Stream> ConnectHttpAsync(SocketsHttpConnectionContext context, CancellationToken cancellation) =>
        new NetworkStream(
            await ConnectAsync(new PeerAddress(context.DnsEndPoint.Host, context.DnsEndPoint.Port), ConnectAsync, cancellation),
            ownsSocket: true
        );

    /// <summary>Connects to a numeric address, or to any address of a name.</summary>
    internal static Task<T> ConnectAsync<T>(
        PeerAddress peer,
        Func<IPEndPoint, CancellationToken, Task<T>> connect,
        CancellationToken cancellation
    )
        where T : class, IDisposable =>
        IPAddress.TryParse(peer.Host, out var numeric)
            ? connect(new(numeric, peer.Port), cancellation)
            : SystemResolver.Names.ConnectAsync(
                peer.Host,
                (address, lost) => connect(new(IPAddress.Parse(address), peer.Port), lost),
                cancellation
            );

    /// <summary>Connects with the asynchronous calls of .NET.</summary>
    internal static async Task<Socket> ConnectAsync(IPEndPoint endPoint, CancellationToken cancellation)
    {
        var socket = Create(endPoint);
        try
        {
            await socket.ConnectAsync(endPoint, cancellation);
            return socket;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    /// <summary>Creates an unconnected socket with TCP keepalive enabled.</summary>
    internal static Socket Create(IPEndPoint endPoint)
    {
        var socket = new Socket(endPoint.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        if (endPoint.Address.IsIPv4MappedToIPv6)
            socket.DualMode = true;
        socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, optionValue: true);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime, KeepAliveIdleSeconds);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveInterval, KeepAliveIntervalSeconds);
        return socket;
    }
}
