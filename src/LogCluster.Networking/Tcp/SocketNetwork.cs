using System.Net;
using System.Net.Sockets;
using LogCluster.Core.Buffers;

namespace LogCluster.Networking.Tcp;

/// <summary>A network of TCP sockets. A subclass decides how it waits for them. Thread-safe.</summary>
public abstract class SocketNetwork(TcpNetworkOptions options) : INetwork
{
    protected TcpNetworkOptions Options => options;

    public abstract INetwork WithReceiveBudget(MemoryBudget budget);

    public virtual IFrameListener Listen(PeerAddress address)
    {
        var endPoint = Resolve(address);
        var socket = new Socket(endPoint.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            if (endPoint.Address.Equals(IPAddress.IPv6Any))
                socket.DualMode = true;
            socket.Bind(endPoint);
            socket.Listen(options.Backlog);
        }
        catch (SocketException e)
        {
            socket.Dispose();
            throw new IOException($"Cannot listen on {address}: {e.Message}.", e);
        }

        return new TcpFrameListener(socket, this);
    }

    public IReadOnlyList<string> AddressesOf(string host)
    {
        try
        {
            var addresses = IPAddress.TryParse(host, out var numeric) ? [numeric] : Dns.GetHostAddresses(host);
            return [.. addresses.Select(address => AddressOf(new IPEndPoint(address, 0)).Host)];
        }
        catch (Exception e) when (e is SocketException or ArgumentException)
        {
            return [];
        }
    }

    public async ValueTask<IFrameChannel> ConnectAsync(PeerAddress peer, CancellationToken cancellation)
    {
        try
        {
            var failure = new SocketException((int)SocketError.HostNotFound);
            foreach (
                var address in IPAddress.TryParse(peer.Host, out var numeric)
                    ? [numeric]
                    : await Dns.GetHostAddressesAsync(peer.Host, cancellation)
            )
            {
                try
                {
                    return await ConnectAsync(new IPEndPoint(address, peer.Port), cancellation);
                }
                catch (SocketException e)
                {
                    failure = e;
                }
            }

            throw failure;
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException or ArgumentException)
        {
            throw new IOException($"Cannot connect to {peer}: {e.Message}.", e);
        }
    }

    /// <summary>
    /// Connects to one numeric address. Throws <see cref="SocketException"/> or <see cref="OperationCanceledException"/>.
    /// </summary>
    private protected abstract Task<IFrameChannel> ConnectAsync(IPEndPoint endPoint, CancellationToken cancellation);

    private protected abstract ISocketTransport TransportOf(Socket connected);

    /// <summary>Takes over a connected socket, and closes it after a failure.</summary>
    internal IFrameChannel Adopt(Socket connected)
    {
        ISocketTransport? transport = null;
        try
        {
            transport = TransportOf(connected);
            return ChannelOf(connected, transport, connected.RemoteEndPoint);
        }
        catch
        {
            ((IDisposable?)transport ?? connected).Dispose();
            throw;
        }
    }

    private protected IFrameChannel ChannelOf(Socket socket, ISocketTransport transport, EndPoint? remote)
    {
        socket.NoDelay = true;
        if (options.SendBufferBytes > 0)
            socket.SendBufferSize = options.SendBufferBytes;
        if (options.ReceiveBufferBytes > 0)
            socket.ReceiveBufferSize = options.ReceiveBufferBytes;
        return new TcpFrameChannel(transport, options) { Local = AddressOf(socket.LocalEndPoint), Remote = AddressOf(remote) };
    }

    /// <summary>Spells an address as ACLs and quotas do: an IPv4 client of an IPv6 socket has its IPv4 address.</summary>
    public static PeerAddress AddressOf(EndPoint? endPoint) =>
        endPoint is IPEndPoint { Address: var address, Port: var port }
            ? new PeerAddress((address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address).ToString(), port)
            : throw new SocketException((int)SocketError.NotConnected);

    /// <summary>
    /// Finds where to listen. An empty host stands for all addresses of the machine, as in <c>PLAINTEXT://:9092</c>. Throws
    /// <see cref="IOException"/> for an unknown host.
    /// </summary>
    public static IPEndPoint Resolve(PeerAddress address)
    {
        if (address.Host.Length == 0)
            return new IPEndPoint(Socket.OSSupportsIPv6 ? IPAddress.IPv6Any : IPAddress.Any, address.Port);
        if (IPAddress.TryParse(address.Host, out var numeric))
            return new IPEndPoint(numeric, address.Port);
        try
        {
            return new IPEndPoint(Dns.GetHostAddresses(address.Host)[0], address.Port);
        }
        catch (SocketException e)
        {
            throw new IOException($"Cannot resolve the listener's host {address.Host}: {e.Message}.", e);
        }
    }
}

/// <summary>Limits and socket settings.</summary>
public sealed record TcpNetworkOptions
{
    /// <summary><c>socket.request.max.bytes</c>: the largest accepted frame.</summary>
    public int FrameBytesMax { get; init; } = 100 * 1024 * 1024;

    /// <summary><c>socket.listen.backlog.size</c>.</summary>
    public int Backlog { get; init; } = 50;

    /// <summary><c>socket.send.buffer.bytes</c>; -1 leaves it to the operating system.</summary>
    public int SendBufferBytes { get; init; } = -1;

    /// <summary><c>socket.receive.buffer.bytes</c>; -1 leaves it to the operating system.</summary>
    public int ReceiveBufferBytes { get; init; } = -1;

    /// <summary>The shared budget of all received frames until they are disposed; null for no limit.</summary>
    public MemoryBudget? ReceiveBudget { get; init; }
}

internal sealed class TcpFrameListener(Socket socket, SocketNetwork network) : IFrameListener
{
    /// <summary>The pause after a failed accept, for example without free file descriptors, so that the loop does not spin.</summary>
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(50);

    public PeerAddress Address { get; } = SocketNetwork.AddressOf(socket.LocalEndPoint);

    public async ValueTask<IFrameChannel?> AcceptAsync()
    {
        while (true)
        {
            try
            {
                return network.Adopt(await socket.AcceptAsync());
            }
            catch (Exception e) when (e is ObjectDisposedException or SocketException { SocketErrorCode: SocketError.OperationAborted })
            {
                return null;
            }
            catch (Exception e) when (e is SocketException or IOException)
            {
                await Task.Delay(RetryDelay);
            }
        }
    }

    public void Dispose() => socket.Dispose();
}
