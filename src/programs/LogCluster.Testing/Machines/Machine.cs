using System.Collections.Concurrent;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;

namespace LogCluster.Testing.Machines;

/// <summary>The parts of a node that outlast a kill: its ports, its disk and its cable. Thread-safe.</summary>
internal sealed class Machine(int id, WallClock clock, bool servesContainers) : IDisposable
{
    private volatile bool _isCutOff;

    public static PortableNetwork Sockets { get; } = new(new TcpNetworkOptions { Backlog = 512 });

    public int Id => id;

    public WallClock Clock => clock;

    public MemoryDisk Disk { get; } = new(clock);

    public ReservedPort ForClients { get; } = new(Sockets);

    public ReservedPort ForAmqp { get; } = new(Sockets);

    public ReservedPort ForBrokers { get; } = new(Sockets);

    public ReservedPort ForControllers { get; } = new(Sockets);

    /// <summary>On all addresses of this computer, because each container engine arrives at another one.</summary>
    public (ReservedPort Kafka, ReservedPort Amqp)? ForContainers { get; } =
        servesContainers ? (new(Sockets, "0.0.0.0"), new(Sockets, "0.0.0.0")) : null;

    /// <summary>Has an entry for each open connection of a Kafka client.</summary>
    public ConcurrentDictionary<IFrameChannel, ClientFetches> Fetches { get; } = new();

    /// <summary>The connections to and from other nodes.</summary>
    public OwnedHandles Links { get; } = new();

    public bool IsCutOff => _isCutOff;

    private ReservedPort[] Ports =>
        [ForClients, ForAmqp, ForBrokers, ForControllers, .. ForContainers is var (kafka, amqp) ? new[] { kafka, amqp } : []];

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
}
