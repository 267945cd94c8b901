using System.Net;
using System.Net.Sockets;

namespace LogCluster.LoadGenerator.Tiering;

/// <summary>
/// A TCP relay that delays each request, like the first-byte latency of S3. It does not limit bandwidth. It delays every read from the
/// client, so it suits only small requests, such as GET.
/// </summary>
internal sealed class LatencyRelay : IDisposable
{
    private const int BufferBytes = 256 << 10;

    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);

    public LatencyRelay(string target, int latencyMs)
    {
        _listener.Start();
        _ = AcceptAsync(IPEndPoint.Parse(target), latencyMs);
    }

    public string Address => $"{_listener.LocalEndpoint}";

    public void Dispose() => _listener.Dispose();

    private async Task AcceptAsync(IPEndPoint target, int latencyMs)
    {
        while (await _listener.AcceptSocketAsync() is var client)
            _ = RelayAsync(client, target, latencyMs);
    }

    private static async Task RelayAsync(Socket client, IPEndPoint target, int latencyMs)
    {
        using (client)
        {
            client.NoDelay = true;
            using var server = new Socket(target.AddressFamily, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
            await server.ConnectAsync(target);
            await Task.WhenAny(CopyAsync(client, server, latencyMs), CopyAsync(server, client, delayMs: 0));
        }
    }

    private static async Task CopyAsync(Socket from, Socket to, int delayMs)
    {
        Memory<byte> buffer = new byte[BufferBytes];
        while (await from.ReceiveAsync(buffer) is > 0 and var count)
        {
            await RealTime.PassAsync(delayMs);
            await to.SendAsync(buffer[..count]);
        }
    }
}
