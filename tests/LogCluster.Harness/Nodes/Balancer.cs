using System.Net;
using System.Net.Sockets;

namespace LogCluster.Harness.Nodes;

/// <summary>HAProxy, which gives each connection to the next node and names its client by the PROXY protocol. Disposing kills it.</summary>
public sealed class Balancer : IDisposable
{
    private static readonly string[] Preamble =
    [
        "global",
        "maxconn 400",
        "nbthread 1",
        "defaults",
        "mode tcp",
        "timeout connect 2s",
        "timeout client 15m",
        "timeout server 15m",
    ];

    private readonly string _file = Path.GetTempFileName();
    private NodeProcess? _process;

    private Balancer() { }

    /// <summary>Completes when it listens. The nodes need not run yet.</summary>
    /// <param name="source">The address from which it connects to them.</param>
    public static Task<Balancer> StartAsync(string address, string source, IEnumerable<string> nodes) =>
        StartAsync(
            address,
            [
                .. Preamble,
                "listen nodes",
                $"bind {address}",
                $"source {source}",
                "balance roundrobin",
                "retries 3",
                "option redispatch 1",
                .. nodes.Select((node, index) => $"server node{index} {node} send-proxy-v2"),
            ]
        );

    /// <summary>Forwards each address to one node, without the PROXY protocol. To move the addresses, replace the balancer.</summary>
    public static Task<Balancer> ForwardAsync(params (string Address, string Node)[] routes) =>
        StartAsync(
            routes[^1].Address,
            [
                .. Preamble,
                .. routes.SelectMany(
                    (route, index) => new[] { $"listen route{index}", $"bind {route.Address}", $"server node {route.Node}", "retries 0" }
                ),
            ]
        );

    /// <summary>Starts HAProxy with these configuration lines, and completes when it listens on the address.</summary>
    public static async Task<Balancer> StartAsync(string address, IEnumerable<string> configuration)
    {
        var balancer = new Balancer();
        await File.WriteAllLinesAsync(balancer._file, configuration);
        var process = balancer._process = new NodeProcess(["/usr/sbin/haproxy", "-db", "-f", balancer._file]);
        await Wait.RetryAsync(ConnectAsync, e => e is SocketException && !process.HasEnded, Wait.DefaultTimeout);
        return balancer;

        async Task ConnectAsync()
        {
            using var client = new TcpClient();
            await client.ConnectAsync(IPEndPoint.Parse(address));
        }
    }

    /// <summary>The settings that make the listener ONE a gateway behind a load balancer with this source.</summary>
    public static string[] SettingsFor(string source) =>
        [
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,ONE:PLAINTEXT",
            "logcluster.gateway.listeners=ONE",
            "logcluster.proxy.protocol.listeners=ONE",
            $"logcluster.proxy.protocol.sources={source}",
        ];

    public void Dispose()
    {
        _process?.Dispose();
        File.Delete(_file);
    }
}
