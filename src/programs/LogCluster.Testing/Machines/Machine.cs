using System.Collections.Concurrent;
using LogCluster.Broker;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Node.Settings;

namespace LogCluster.Testing.Machines;

/// <summary>The parts of a node that survive a kill: its ports, disk and network connectivity. Thread-safe.</summary>
/// <param name="nameServer">The port for RocketMQ clients. The caller reserves it first, because a fixed port may be in use.</param>
internal sealed class Machine(int id, WallClock clock, bool servesContainers, ReservedPort nameServer) : IDisposable
{
    private volatile bool _isCutOff;

    public static PortableNetwork Sockets { get; } = new(new TcpNetworkOptions { Backlog = 512 });

    public int Id => id;

    public WallClock Clock => clock;

    public MemoryDisk Disk { get; } = new(clock);

    public ReservedPort ForClients { get; } = new(Sockets);

    /// <summary>The ports of each protocol that a module declares.</summary>
    public IReadOnlyDictionary<ListenerKind, (ReservedPort Local, ReservedPort? ForContainers)> Protocols { get; } =
        NodeModules
            .Default.Listeners.Where(kind => !kind.IsHttp)
            .ToDictionary(
                kind => kind,
                kind =>
                    (
                        kind == BrokerNodeExtensions.RocketMqListener ? nameServer : new ReservedPort(Sockets),
                        ReserveForContainers(servesContainers)
                    )
            );

    public ReservedPort ForBrokers { get; } = new(Sockets);

    public ReservedPort ForControllers { get; } = new(Sockets);

    public ReservedPort? ForContainers { get; } = ReserveForContainers(servesContainers);

    /// <summary>The fetch tracker of each open Kafka client connection.</summary>
    public ConcurrentDictionary<IFrameChannel, ClientFetches> Fetches { get; } = new();

    /// <summary>The connections to and from other nodes.</summary>
    public OwnedHandles Links { get; } = new();

    public bool IsCutOff => _isCutOff;

    private ReservedPort[] Ports =>
        [
            ForClients,
            ForBrokers,
            ForControllers,
            .. Protocols
                .Values.SelectMany(ports => new[] { ports.Local, ports.ForContainers })
                .Append(ForContainers)
                .OfType<ReservedPort>(),
        ];

    public ReservedPort? Find(PeerAddress address) => Array.Find(Ports, port => port.Address == address);

    public void CutOff()
    {
        _isCutOff = true;
        foreach (var link in Links.ToList())
            link.Dispose();
    }

    public void Reconnect() => _isCutOff = false;

    public void Dispose()
    {
        foreach (var port in Ports)
            port.Dispose();
        Disk.Erase();
    }

    /// <summary>Reserves a port on all IPv4 interfaces, because container engines reach the host through different addresses.</summary>
    private static ReservedPort? ReserveForContainers(bool isNeeded) => isNeeded ? new(Sockets, "0.0.0.0") : null;
}
