using System.Net;
using System.Net.Sockets;
using System.Text;

namespace LogCluster.Server.Tests;

/// <summary>Load balancers check the readiness of nodes over HTTP.</summary>
public sealed class HealthCheckTests
{
    [Fact]
    public async Task Only_a_trusted_load_balancer_may_send_a_PROXY_header()
    {
        const string Header = "PROXY TCP4 10.1.2.3 10.0.0.1 4000 80\r\n";
        var port = Ports.Free();
        await using var node = await BrokerProcess.StartAsync(
            $"logcluster.http.listener=127.0.0.1:{port}",
            "logcluster.proxy.protocol.listeners=PLAINTEXT",
            $"logcluster.proxy.protocol.sources={BrokerCluster.BalancerSource}"
        );
        Assert.True(await IsLiveAsync(BrokerCluster.BalancerSource, Header));
        Assert.True(await IsLiveAsync(BrokerCluster.BalancerSource, ""));
        Assert.False(await IsLiveAsync("127.0.0.1", Header));

        async Task<bool> IsLiveAsync(string source, string header)
        {
            using var client = new TcpClient(IPEndPoint.Parse(source));
            await client.ConnectAsync(IPAddress.Loopback, port);
            await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes($"{header}GET /health/live HTTP/1.0\r\n\r\n"));
            using var reader = new StreamReader(client.GetStream());
            return await reader.ReadLineAsync() is "HTTP/1.1 200 OK";
        }
    }

    [Fact]
    [Trait("Category", "Slow")]
    public async Task The_example_HAProxy_configuration_moves_clients_away_from_a_hung_node()
    {
        await using var cluster = await BrokerCluster.StartBehindExampleBalancerAsync();
        await Wait.UntilAsync(RespondsAsync);
        foreach (var node in cluster.Nodes)
            node.Pause();
        // With a plain TCP check, this connection would stay open forever.
        Assert.False(await RespondsAsync());

        cluster.Nodes[0].Resume();
        cluster.Nodes[1].Resume();
        await Wait.UntilAsync(async () => (await Task.WhenAll(Enumerable.Range(0, 6).Select(_ => RespondsAsync()))).All(served => served));

        async Task<bool> RespondsAsync()
        {
            byte[] apiVersions = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0];
            using var timeout = new CancellationTokenSource(Wait.DefaultTimeout);
            using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
            try
            {
                await socket.ConnectAsync(IPEndPoint.Parse(cluster.Bootstrap), timeout.Token);
                await socket.SendAsync(apiVersions, timeout.Token);
                return await socket.ReceiveAsync(new byte[1], timeout.Token) > 0;
            }
            catch (SocketException)
            {
                return false;
            }
        }
    }
}
