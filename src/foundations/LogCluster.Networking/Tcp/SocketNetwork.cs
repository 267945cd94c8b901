using System.Net;
using System.Net.Sockets;
using LogCluster.Core.Buffers;

namespace LogCluster.Networking.Tcp;

/// <summary>The base class of TCP networks. Subclasses implement waiting for socket readiness. Thread-safe.</summary>
public abstract class SocketNetwork(TcpNetworkOptions options) : INetwork
{
    protected TcpNetworkOptions Options => options;

    public abstract INetwork WithReceiveBudget(MemoryBudget budget);

    public virtual IFrameListener Listen(PeerAddress address)
    {
        try
        {
            var sockets = ListeningSockets.Open(address, options.Backlog);
            var bound = AddressOf(sockets[0].LocalEndPoint);
            return new TcpFrameListener(address.Host == "0.0.0.0" ? address with { Port = bound.Port } : bound, sockets, this);
        }
        catch (SocketException e)
        {
            throw new IOException($"Cannot listen on {address}: {e.Message}.", e);
        }
    }

    public async Task<IReadOnlyList<string>> AddressesOfAsync(string host, CancellationToken cancellation) =>
        IPAddress.TryParse(host, out var numeric) ? [Spell(numeric)] : await SystemResolver.Names.AddressesOfAsync(host, cancellation);

    public async ValueTask<IFrameChannel> ConnectAsync(PeerAddress peer, CancellationToken cancellation)
    {
        try
        {
            return await OutgoingSockets.ConnectAsync<IFrameChannel>(peer, ConnectAsync, cancellation);
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException or ArgumentException)
        {
            throw ConnectFailures.Of(peer, e);
        }
    }

    /// <summary>
    /// Connects to one numeric address. Throws <see cref="SocketException"/> or <see cref="OperationCanceledException"/>.
    /// </summary>
    private protected abstract Task<IFrameChannel> ConnectAsync(IPEndPoint endPoint, CancellationToken cancellation);

    private protected abstract ISocketTransport TransportOf(Socket connected);

    /// <summary>Wraps a connected socket in a frame channel that owns it. Closes the socket if setup fails.</summary>
    internal IFrameChannel Adopt(Socket connected)
    {
        ISocketTransport? transport = null;
        try
        {
            transport = TransportOf(connected);
            return ChannelOf(connected, transport, connected.RemoteEndPoint, options);
        }
        catch
        {
            ((IDisposable?)transport ?? connected).Dispose();
            throw;
        }
    }

    private protected static IFrameChannel ChannelOf(Socket socket, ISocketTransport transport, EndPoint? remote, TcpNetworkOptions options)
    {
        socket.NoDelay = true;
        if (options.SendBufferBytes > 0)
            socket.SendBufferSize = options.SendBufferBytes;
        if (options.ReceiveBufferBytes > 0)
            socket.ReceiveBufferSize = options.ReceiveBufferBytes;
        return new TcpFrameChannel(transport, options) { Local = AddressOf(socket.LocalEndPoint), Remote = AddressOf(remote) };
    }

    /// <summary>Converts an endpoint to the address format of ACLs and quotas. IPv4-mapped IPv6 addresses become IPv4 addresses.</summary>
    public static PeerAddress AddressOf(EndPoint? endPoint) =>
        endPoint is IPEndPoint { Address: var address, Port: var port }
            ? new PeerAddress(Spell(address), port)
            : throw new SocketException((int)SocketError.NotConnected);

    internal static string Spell(IPAddress address) => (address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address).ToString();
}

/// <summary>Limits and socket settings.</summary>
public sealed record TcpNetworkOptions
{
    private const int UsualFrameBytesMax = 100 * 1024 * 1024;

    /// <summary><c>socket.request.max.bytes</c>: the largest accepted frame.</summary>
    public int FrameBytesMax { get; init; } = UsualFrameBytesMax;

    /// <summary><c>socket.listen.backlog.size</c>: the maximum number of connections waiting to be accepted.</summary>
    public int Backlog { get; init; } = 50;

    /// <summary><c>socket.send.buffer.bytes</c>: the socket send buffer size; -1 uses the system default.</summary>
    public int SendBufferBytes { get; init; } = -1;

    /// <summary><c>socket.receive.buffer.bytes</c>: the socket receive buffer size; -1 uses the system default.</summary>
    public int ReceiveBufferBytes { get; init; } = -1;

    /// <summary>The shared budget of all received frames until they are disposed; null for no limit.</summary>
    public MemoryBudget? ReceiveBudget { get; init; }

    /// <summary>
    /// Returns the options for receiving responses, with at least the default frame size limit. A lower limit for requests must not refuse
    /// the responses that followers and gateways have asked for.
    /// </summary>
    internal TcpNetworkOptions ForResponses() => this with { FrameBytesMax = Math.Max(FrameBytesMax, UsualFrameBytesMax) };
}
