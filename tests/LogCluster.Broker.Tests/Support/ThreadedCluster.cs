using System.Collections.Concurrent;
using LogCluster.Broker.Parts;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Disk;
using Microsoft.Extensions.Logging.Abstractions;

namespace LogCluster.Broker.Tests.Support;

/// <summary>Real nodes with real threads, clocks and sockets. Only their disks are in memory.</summary>
internal sealed class ThreadedCluster : IAsyncDisposable
{
    public const int BrokerPort = 38_092;
    public const int ControllerPort = 38_093;
    public const int GatewayPort = 38_094;

    /// <summary>Each node has a loopback address of its own, where these ports are free.</summary>
    private readonly string _network = $"127.{Random.Shared.Next(1, 255)}.{Random.Shared.Next(255)}";
    private readonly TcpNetwork _tcp = new(new TcpNetworkOptions());
    private readonly List<BrokerNode> _nodes = [];
    private readonly List<SimulatedDisk> _disks = [];

    private ThreadedCluster() { }

    /// <summary>What parts of the nodes reported and recovered from.</summary>
    public ConcurrentQueue<string> Failures { get; } = [];

    public static async Task<ThreadedCluster> StartAsync(int count, params (string Key, string Value)[] config)
    {
        var cluster = new ThreadedCluster();
        var voters = string.Join(',', Enumerable.Range(1, count).Select(id => $"{id}@{cluster.HostOf(id)}:{ControllerPort}"));
        for (var id = 1; id <= count; id++)
            cluster.Add(id, voters, config);
        await Task.WhenAll(cluster._nodes.Select(node => Task.Run(() => node.StartAsync("/")))).WaitAsync(Wait.DefaultTimeout);
        return cluster;
    }

    private void Add(int id, string voters, (string Key, string Value)[] config)
    {
        var listeners = $"PLAINTEXT://{HostOf(id)}:{BrokerPort},CONTROLLER://{HostOf(id)}:{ControllerPort}";
        if (config.Contains(ClusterNodes.WithGateway[0]))
            listeners += $",ONE://{HostOf(id)}:{GatewayPort}";
        var settings = ClusterNodes.Config(id, ClusterNodes.BothRoles, voters, [("listeners", listeners), .. config]);
        _disks.Add(new SimulatedDisk(id));
        _nodes.Add(
            new BrokerNode(settings, _disks[^1], _tcp, TimeProvider.System, new Random(id), NullLoggerFactory.Instance)
            {
                Probe = new NodeProbe { Failed = (domain, unit, reason) => Failures.Enqueue($"node {id}: {domain} {unit}: {reason}") },
            }
        );
    }

    public BrokerNode Node(int id) => _nodes[id - 1];

    public SimulatedDisk Disk(int id) => _disks[id - 1];

    public string HostOf(int id) => $"{_network}.{id}";

    public async Task<TestConnection> ConnectAsync(int id, int port = BrokerPort) => new(await OpenChannelAsync(id, port));

    public ValueTask<IFrameChannel> OpenChannelAsync(int id, int port) =>
        _tcp.ConnectAsync(new PeerAddress(HostOf(id), port), CancellationToken.None);

    public async ValueTask DisposeAsync() =>
        await Task.WhenAll(_nodes.Select(node => Task.Run(node.StopAsync))).WaitAsync(Wait.DefaultTimeout);
}
