using System.Net;
using System.Net.Sockets;

namespace LogCluster.Frameworks;

/// <summary>One address for a cluster: each connection goes to the next node that listens.</summary>
internal sealed class LoadBalancer : IDisposable
{
    private readonly TcpListener _listener;

    public LoadBalancer(int[] ports)
    {
        _listener = new(IPAddress.Loopback, Port);
        _listener.Start();
        _ = AcceptAsync(ports);
    }

    public int Port { get; } = Ports.Free();

    public void Dispose() => _listener.Dispose();

    private async Task AcceptAsync(int[] ports)
    {
        while (true)
        {
            _ = ForwardAsync(await _listener.AcceptTcpClientAsync(), ports);
            ports = [.. ports[1..], ports[0]];
        }
    }

    private static async Task ForwardAsync(TcpClient accepted, int[] ports)
    {
        using var client = accepted;
        client.NoDelay = true;
        foreach (var port in ports)
        {
            using var node = new TcpClient { NoDelay = true };
            try
            {
                await node.ConnectAsync(IPAddress.Loopback, port);
            }
            catch (SocketException)
            {
                continue;
            }

            await Task.WhenAny(client.GetStream().CopyToAsync(node.GetStream()), node.GetStream().CopyToAsync(client.GetStream()));
            return;
        }
    }
}
