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
    private int _nextPort = EphemeralPortFirst;

    internal SimulatedNetwork(SimulatedWorld world, SimulatedNode node, SimulatedContext context)
    {
        _world = world;
        _node = node;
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

    public async ValueTask<IFrameChannel> ConnectAsync(PeerAddress peer, CancellationToken cancellation)
    {
        Connecting?.Invoke(peer);
        await Task.Delay(_world.Links.NextDelay(), _node.Time, cancellation);
        while (_world.Links.IsBlocked(_node.Name, peer.Host) || _world.Links.IsBlocked(peer.Host, _node.Name))
            await Task.Delay(ConnectInterval, _node.Time, cancellation);
        var target = _world.Nodes.FirstOrDefault(node => node.Name == peer.Host)?.SimulatedNetwork;
        if (target is null || !target._listeners.TryGetValue(peer.Port, out var listener))
            throw new IOException($"Cannot connect to {peer}: connection refused.");
        var local = new PeerAddress(_node.Name, _nextPort++);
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
