using System.Net.Sockets;
using LogCluster.Core.Buffers;
using LogCluster.Core.Waiting;
using LogCluster.Networking;

namespace LogCluster.Simulation.Net;

/// <summary>
/// The network of a node until its next crash. Connections behave like TCP: frames arrive complete and in order, or the connection breaks.
/// Frames take a random time. A blocked direction holds them back until it is opened or the connection breaks.
/// </summary>
public sealed class SimulatedNetwork : INetwork
{
    private const int EphemeralPortFirst = 40_000;

    /// <summary>The time between attempts to connect through a blocked direction, until the caller stops waiting.</summary>
    private static readonly TimeSpan ConnectInterval = TimeSpan.FromMilliseconds(100);

    private readonly SimulatedWorld _world;
    private readonly SimulatedNode _node;
    private readonly SortedDictionary<int, SimulatedListener> _listeners = [];
    private readonly List<SimulatedChannel> _channels = [];
    private readonly HostNames _names;
    private int _nextPort = EphemeralPortFirst;

    internal SimulatedNetwork(SimulatedWorld world, SimulatedNode node, SimulatedContext context)
    {
        _world = world;
        _node = node;
        _names = new HostNames(name => world.Names.LookUpAsync(name, node.Time), node.Time);
        Context = context;
    }

    internal SimulatedContext Context { get; }

    /// <summary>Called for each attempt of this node to connect.</summary>
    public Action<PeerAddress>? Connecting { get; set; }

    /// <summary>The simulation does not limit memory.</summary>
    public INetwork WithReceiveBudget(MemoryBudget budget) => this;

    public IFrameListener Listen(PeerAddress address)
    {
        var port = address.Port == 0 ? _nextPort++ : address.Port;
        if (_listeners.ContainsKey(port))
            throw new IOException($"Cannot listen on port {port} of {_node.Name}: it is in use.");
        var listener = new SimulatedListener(new PeerAddress(_node.Name, port), () => _listeners.Remove(port));
        _listeners.Add(port, listener);
        return listener;
    }

    public async Task<IReadOnlyList<string>> AddressesOfAsync(string host, CancellationToken cancellation) =>
        _world.Names.Has(host) ? await _names.AddressesOfAsync(host, cancellation) : [host];

    public async ValueTask<IFrameChannel> ConnectAsync(PeerAddress peer, CancellationToken cancellation)
    {
        Connecting?.Invoke(peer);
        try
        {
            return _world.Names.Has(peer.Host)
                ? await _names.ConnectAsync(peer.Host, (address, lost) => DialAsync(peer with { Host = address }, lost), cancellation)
                : await DialAsync(peer, cancellation);
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException)
        {
            throw ConnectFailures.Of(peer, e);
        }
    }

    /// <summary>Connects to an address without a lookup.</summary>
    internal async Task<IFrameChannel> DialAsync(PeerAddress peer, CancellationToken cancellation)
    {
        var links = _world.Links;
        await Task.Delay(links.NextDelay(), _node.Time, cancellation);
        while (
            links.IsBlocked(_node.Address, peer.Host)
            || links.IsBlocked(peer.Host, _node.Address)
            || links.Firewall(_node.Name, peer) == FirewallAction.Drop
        )
            await Task.Delay(ConnectInterval, _node.Time, cancellation);
        var target = _world.Nodes.FirstOrDefault(node => node.Address == peer.Host)?.SimulatedNetwork;
        if (
            target is null
            || links.Firewall(_node.Name, peer) == FirewallAction.Reject
            || !target._listeners.TryGetValue(peer.Port, out var listener)
        )
            throw new SocketException((int)SocketError.ConnectionRefused, "connection refused");
        var local = new PeerAddress(_node.Address, _nextPort++);
        var near = new SimulatedChannel(_world, Context, local, peer);
        var far = new SimulatedChannel(_world, target.Context, peer, local);
        near.Join(far);
        _channels.Add(near);
        target._channels.Add(far);
        listener.Offer(far);
        return near;
    }

    /// <summary>Breaks both ends of every connection of the node.</summary>
    internal void BreakAll()
    {
        foreach (var channel in _channels)
            channel.Break();
        _channels.Clear();
    }

    /// <summary>Drops the connections that have been idle for this long, without a word, as a load balancer does.</summary>
    public void DropIdle(TimeSpan idleTime) => _channels.ForEach(channel => channel.DropIfIdle(idleTime));

    /// <summary>Breaks one open connection at random.</summary>
    public void BreakOne()
    {
        _channels.RemoveAll(channel => channel.IsBroken);
        if (_channels.Count > 0)
            _channels[_world.Random.Next(_channels.Count)].Break();
    }
}

internal sealed class SimulatedListener(PeerAddress address, Action closed) : IFrameListener
{
    private readonly Mailbox<IFrameChannel> _offered = new();

    public PeerAddress Address { get; } = address;

    public void Offer(IFrameChannel channel)
    {
        if (!_offered.TryPost(channel))
            channel.Dispose();
    }

    public async ValueTask<IFrameChannel?> AcceptAsync()
    {
        await _offered.WaitAsync();
        return _offered.TryTake(out var channel) ? channel : null;
    }

    public void Dispose()
    {
        closed();
        _offered.Close();
    }
}
