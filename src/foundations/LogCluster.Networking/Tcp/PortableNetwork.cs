using System.Net;
using System.Net.Sockets;
using LogCluster.Core.Buffers;

namespace LogCluster.Networking.Tcp;

/// <summary>TCP with the asynchronous calls of .NET: it runs on every system and has no thread of its own, but costs more CPU.</summary>
public sealed class PortableNetwork(TcpNetworkOptions options) : SocketNetwork(options)
{
    public override INetwork WithReceiveBudget(MemoryBudget budget) => new PortableNetwork(Options with { ReceiveBudget = budget });

    private protected override ISocketTransport TransportOf(Socket connected) => new PortableSocket(connected);

    private protected override async Task<IFrameChannel> ConnectAsync(IPEndPoint endPoint, CancellationToken cancellation) =>
        Adopt(await OutgoingSockets.ConnectAsync(endPoint, cancellation));
}

/// <summary>
/// A socket transport that waits with zero-byte reads and then reads without blocking, so idle connections hold no buffer.
/// </summary>
internal sealed class PortableSocket : ISocketTransport
{
    private readonly Socket _socket;

    public PortableSocket(Socket socket)
    {
        socket.Blocking = false;
        _socket = socket;
    }

    public int UnreadBytes => _socket.Available;

    public void EndSending() => _socket.Shutdown(SocketShutdown.Send);

    /// <summary>
    /// Whether the peer has closed the connection. Portable calls detect this only after all received bytes have been read.
    /// </summary>
    public bool HasPeerClosed
    {
        get
        {
            try
            {
                return _socket.Receive(stackalloc byte[1], SocketFlags.Peek, out var error) == 0 && error != SocketError.WouldBlock;
            }
            catch (ObjectDisposedException)
            {
                return true;
            }
        }
    }

    public int Receive(Span<byte> destination)
    {
        var count = _socket.Receive(destination, SocketFlags.None, out var error);
        return error switch
        {
            SocketError.Success => count,
            SocketError.WouldBlock => IByteTransport.NotReady,
            _ => throw Broken(new SocketException((int)error)),
        };
    }

    public async ValueTask WaitToReceiveAsync()
    {
        try
        {
            await _socket.ReceiveAsync(Memory<byte>.Empty);
        }
        catch (Exception e) when (e is SocketException or ObjectDisposedException)
        {
            // The next receive reports the end.
        }
    }

    public async ValueTask<int> SendAsync(ReadOnlyMemory<byte> bytes, bool hasMore)
    {
        try
        {
            return await _socket.SendAsync(bytes);
        }
        catch (SocketException e)
        {
            throw Broken(e);
        }
    }

    private static IOException Broken(SocketException cause) => new($"The connection broke: {cause.Message}", cause);

    public void Dispose()
    {
        try
        {
            // With a read pending, .NET would reset the connection, and the peer could lose the last response.
            _socket.Shutdown(SocketShutdown.Both);
        }
        catch (Exception e) when (e is SocketException or ObjectDisposedException)
        {
            // It has ended already.
        }

        _socket.Dispose();
    }
}
