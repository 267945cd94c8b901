using System.Net;
using System.Net.Sockets;

namespace LogCluster.LoadGenerator.Tiering;

/// <summary>A loopback TCP proxy that delays each HTTP GET request, like a distant object store.</summary>
internal sealed class LatencyProxy : IDisposable
{
    private const int BufferBytes = 1 << 20;

    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);

    public LatencyProxy(IPEndPoint target, int delayMs)
    {
        _listener.Start();
        _ = AcceptAsync(target, delayMs);
    }

    public EndPoint Address => _listener.LocalEndpoint;

    public void Dispose() => _listener.Dispose();

    /// <summary>Runs until disposal fails the pending accept.</summary>
    private async Task AcceptAsync(IPEndPoint target, int delayMs)
    {
        while (true)
            _ = RelayAsync(await _listener.AcceptTcpClientAsync(), target, delayMs);
    }

    private static async Task RelayAsync(TcpClient accepted, IPEndPoint target, int delayMs)
    {
        using var client = accepted;
        using var server = new TcpClient();
        client.NoDelay = server.NoDelay = true;
        await server.ConnectAsync(target);
        await Task.WhenAny(server.GetStream().CopyToAsync(client.GetStream(), BufferBytes), ForwardRequestsAsync());

        async Task ForwardRequestsAsync()
        {
            var buffer = new byte[BufferBytes];
            while (await client.GetStream().ReadAsync(buffer) is > 0 and var count)
            {
                if (buffer.AsSpan().StartsWith("GET "u8))
                    await RealTime.PassAsync(delayMs);
                await server.GetStream().WriteAsync(buffer.AsMemory(0, count));
            }
        }
    }
}
