using System.Collections.Concurrent;
using System.IO.Hashing;
using System.Text;
using LogCluster.Node.Clients;
using LogCluster.Node.Settings;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Topics;

/// <summary>
/// Decides which brokers a route names (docs/internals/rocketmq.md). Clients refresh routes only every 30 s, but retry a failed send at
/// once on another broker name. A route therefore names one node as <c>broker-a</c>, and each other node as a write-only alias of the same
/// queues. Some clients use their name servers in turn, so all nodes select that node by the same rendezvous hash of the client's host.
/// Nodes announce their addresses in the background, so a route never waits for a peer. Thread-safe.
/// </summary>
internal sealed class BrokerRoutes
{
    private const long LoopbackHost = 0x7F00_0001L << 32;

    private readonly RocketMqContext _node;
    private readonly ConcurrentDictionary<NodeId, AnnounceListeners> _peers = new();
    private readonly AsyncSignal _changes;
    private volatile bool _isLeaving;

    public BrokerRoutes(RocketMqContext node)
    {
        (_node, _changes) = (node, new(node.Time));
        node.Host.Stopping.Register(_changes.Close);
        node.Links.HandleInOrder<AnnounceListeners>(
            (announced, call) =>
            {
                _peers[call.From] = announced;
                node.Links.Respond(call, new EmptyMessage());
            }
        );
    }

    public static ListenerKind NameServerListener { get; } =
        new("rocketmq.listeners", DefaultPort: 9876, "RocketMQ clients") { Advice = "RocketMQ clients use the name server {address}" };

    /// <summary>The second port. A client that reaches its name server and broker at one address never leaves a frozen node.</summary>
    public static ListenerKind BrokerListener { get; } =
        new("rocketmq.broker.listeners", DefaultPort: 10911, "RocketMQ broker port")
        {
            Requires = NameServerListener,
            IsForClusters = true,
            Advice = "RocketMQ routes name the broker {address}",
        };

    private PeerAddress? Advertised =>
        _node.Config.RocketmqAdvertisedAddress is { Length: > 0 } text ? ListenerSpec.TryParse($"ANY://{text.Trim()}")?.Address : null;

    /// <summary>Returns the brokers for a client, beginning with the one that has the readable queues.</summary>
    public List<RouteBroker> For(Connection connection)
    {
        var own = new RouteBroker(Names.Broker, _node.Self, AddressFor(connection));
        var others = _node
            .Image.Brokers.Values.Where(broker => broker.Id != _node.Self && _peers.ContainsKey(broker.Id))
            .Select(Find)
            .ToList();
        var live = others.OfType<RouteBroker>().Where(peer => peer.Address != own.Address).ToList();
        if (live.Count == 0)
            return [own];
        // A node that cannot reach a controller may be cut off from the leaders too.
        if (!_isLeaving && !_node.Services.Gate.IsInDoubt)
            live.Add(own);
        var host = Encoding.UTF8.GetBytes(connection.Remote.Host);
        var ranked = live.OrderBy(broker => (XxHash3.HashToUInt64(host, seed: broker.Node.Value), broker.Node.Value)).ToList();
        // A live node replaces each absent one, so that the number of queues that a producer sees does not change.
        return
        [
            ranked[0],
            .. Enumerable.Range(1, others.Count).Select(index => ranked[index % ranked.Count] with { Name = $"{Names.Broker}-{index}" }),
        ];

        RouteBroker? Find(BrokerImage broker) =>
            broker.IsActive
            && _peers[broker.Id] is var peer
            && peer.BrokerEpoch == broker.Epoch
            && peer.Listeners.Find(listener => listener.Name == connection.Listener) is { } found
                ? new(Names.Broker, broker.Id, new(found.Host.Length > 0 ? found.Host : own.Address.Host, found.Port))
                : null;
    }

    /// <summary>Returns the address in offset message ids, which tools connect to. It must be numeric.</summary>
    public long StoreHostFor(Connection connection)
    {
        var address = AddressFor(connection);
        var local = ListenerSpec.IsLoopback(address.Host) ? null : PhysicalOffset.HostOf(connection.Local);
        return PhysicalOffset.HostOf(address) ?? local ?? LoopbackHost + address.Port;
    }

    /// <summary>Returns whether a listener of a cluster lacks both a second port and a shared address.</summary>
    public bool SharesPort(string listener) =>
        !_node.Services.Settings.Quorum.IsAlone
        && Advertised is null
        && !_node.Services.Settings.ListenersOf(BrokerListener).Any(spec => spec.Name == listener);

    /// <summary>Removes this node from all routes, if another node can replace it.</summary>
    public void Leave()
    {
        _isLeaving = true;
        OnChanged();
    }

    /// <summary>Signals a change of the brokers, the settings or this node's listeners.</summary>
    public void OnChanged() => _changes.Set();

    /// <summary>Sends this node's addresses to each broker whenever they change or that broker restarts, until the node stops.</summary>
    public async Task AnnounceAsync()
    {
        var sent = new ConcurrentDictionary<NodeId, (long Epoch, byte[] Announcement)>();
        while (!_changes.IsClosed)
        {
            var (seen, image, announcement) = (_changes.Version, _node.Image, Describe());
            var bytes = VersionPrefix.Encode(announcement);
            var due = image.Brokers.Values.Where(peer => peer.Id != _node.Self && !peer.IsFenced && image.IsFinalizedAt(ReleaseLevel.V012));
            var isKnown = await due.Select(TrySendAsync).InOrderAsync();
            await _changes.WaitAsync(seen, isKnown.Contains(false) ? TimeSpan.FromSeconds(1) : Timeout.InfiniteTimeSpan);

            async Task<bool> TrySendAsync(BrokerImage peer)
            {
                var isCurrent = sent.TryRemove(peer.Id, out var last) && last.Epoch == peer.Epoch && last.Announcement.SequenceEqual(bytes);
                return (isCurrent || await _node.Links.CallAsync<EmptyMessage>(peer.Id, announcement) is not null)
                    && sent.TryAdd(peer.Id, (peer.Epoch, bytes));
            }
        }
    }

    private PeerAddress AddressFor(Connection connection) =>
        Advertised
        ?? new(
            HostOf(connection.Listener) ?? AdvertisedHost.For(connection, _node.Services.Settings),
            BrokerPortOf(connection.Listener) ?? connection.Local.Port
        );

    /// <summary>Returns the host of a listener that is bound to another interface than its Kafka listener; otherwise null.</summary>
    private string? HostOf(string listener)
    {
        var settings = _node.Services.Settings;
        var own = settings
            .ListenersOf(BrokerListener)
            .Concat(settings.ListenersOf(NameServerListener))
            .First(spec => spec.Name == listener);
        return
            own.NamesHost
            && !settings.ProtocolOf(listener).HasTls
            && !settings.Listeners.Any(spec => spec.Name == listener && spec.Address.Host == own.Address.Host)
            ? own.Address.Host
            : null;
    }

    private int? BrokerPortOf(string listener) =>
        _node
            .Host.AddressesOf(BrokerListener)
            .Where(bound => bound.Name == listener)
            .Select(bound => (int?)bound.Address.Port)
            .FirstOrDefault();

    private AnnounceListeners Describe()
    {
        var self = _node.Image.Brokers.GetValueOrDefault(_node.Self);
        var announcement = new AnnounceListeners { BrokerEpoch = self?.Epoch ?? -1 };
        foreach (var (name, bound) in _isLeaving ? [] : _node.Host.AddressesOf(NameServerListener))
        {
            var host = HostOf(name) ?? self?.Endpoints.FirstOrDefault(endpoint => endpoint.Listener == name)?.Host ?? "";
            var address = Advertised ?? new(host, BrokerPortOf(name) ?? bound.Port);
            announcement.Listeners.Add(
                new()
                {
                    Name = name,
                    Host = address.Host,
                    Port = address.Port,
                }
            );
        }

        return announcement;
    }
}

/// <summary>A broker name in a route, and the node that serves it.</summary>
internal sealed record RouteBroker(string Name, NodeId Node, PeerAddress Address);
