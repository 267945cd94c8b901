using System.Net.Sockets;

namespace LogCluster.Networking.Tcp;

/// <summary>
/// Owns a listener's sockets and accepts connections on all of them. Accept calls must not overlap, and must stop after a null result.
/// </summary>
internal sealed class TcpFrameListener(PeerAddress address, IReadOnlyList<Socket> sockets, SocketNetwork network) : IFrameListener
{
    /// <summary>The pause after a failed accept, for example without free file descriptors, so that the loop does not spin.</summary>
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(50);

    /// <summary>The accepts in progress, the oldest first, so that a busy address does not starve another.</summary>
    private readonly List<(Socket Socket, Task<IFrameChannel?> Channel)> _accepts = [];

    public PeerAddress Address => address;

    public async ValueTask<IFrameChannel?> AcceptAsync()
    {
        if (sockets is [var only])
            return await AcceptAsync(only);
        foreach (var socket in sockets.Where(socket => !_accepts.Exists(accept => accept.Socket == socket)))
            _accepts.Add((socket, AcceptAsync(socket)));
        var first = await Task.WhenAny(_accepts.Select(accept => accept.Channel));
        _accepts.RemoveAll(accept => accept.Channel == first);
        if (await first is { } channel)
            return channel;
        foreach (var (_, late) in _accepts)
            (await late)?.Dispose();
        return null;
    }

    private async Task<IFrameChannel?> AcceptAsync(Socket socket)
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

    public void Dispose()
    {
        foreach (var socket in sockets)
            socket.Dispose();
    }
}
