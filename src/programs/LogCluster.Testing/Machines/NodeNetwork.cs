using System.Net.Sockets;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Networking;

namespace LogCluster.Testing.Machines;

/// <summary>The network for one run of a node, whose connections close when the node is killed or isolated. Thread-safe.</summary>
internal sealed record NodeNetwork(Machine Self, IReadOnlyList<Machine> Machines, OwnedHandles Handles) : INetwork
{
    private MemoryBudget? Budget { get; init; }

    public INetwork WithReceiveBudget(MemoryBudget budget) => this with { Budget = budget };

    public IFrameListener Listen(PeerAddress address)
    {
        var port = Self.Find(address) ?? throw new IOException($"A test cluster cannot listen on {address}.");
        return Handles.Add(port.Listen(Adopt));

        IFrameChannel Adopt(IFrameChannel channel)
        {
            if (port == Self.ForClients || port == Self.ForContainers)
                Self.Fetches[channel] = new();
            return Own(channel, Handles);
        }
    }

    public async ValueTask<IFrameChannel> ConnectAsync(PeerAddress peer, CancellationToken cancellation)
    {
        var target = Machines.FirstOrDefault(machine => machine.Find(peer) is { IsListening: true });
        if (target is null || IsCutOffFrom(target))
            throw Unreachable(peer);
        // Away from the node's scheduler, so that a kill in between leaves no socket without an owner.
        return await Task.Run(() => ConnectAsync(target, peer, cancellation), CancellationToken.None);
    }

    private async Task<IFrameChannel> ConnectAsync(Machine target, PeerAddress peer, CancellationToken cancellation)
    {
        var channel = Own(
            await Machine.Sockets.ConnectAsync(peer, cancellation),
            target == Self ? [Handles] : [Self.Links, target.Links, Handles]
        );
        if (!IsCutOffFrom(target))
            return channel;
        channel.Dispose();
        throw Unreachable(peer);
    }

    private bool IsCutOffFrom(Machine other) => other != Self && (Self.IsCutOff || other.IsCutOff);

    private static IOException Unreachable(PeerAddress peer) =>
        ConnectFailures.Of(peer, new SocketException((int)SocketError.ConnectionRefused, "the node is down or cut off"));

    private OwnedChannel Own(IFrameChannel channel, params OwnedHandles[] owners)
    {
        if (Budget is not null)
            channel.UseReceiveBudget(Budget);
        var owned = new OwnedChannel(channel, Self, owners);
        foreach (var owner in owners)
            owner.Add(owned);
        return owned;
    }

    private sealed class OwnedChannel(IFrameChannel channel, Machine machine, OwnedHandles[] owners) : IFrameChannel
    {
        public PeerAddress Local => channel.Local;

        public PeerAddress Remote => channel.Remote;

        public IncomingFrame Incoming => channel.Incoming;

        public long SentBytes => channel.SentBytes;

        public bool HasPeerClosed => channel.HasPeerClosed;

        public bool HasUnreadBytes => channel.HasUnreadBytes;

        public PeerCertificate? Certificate => channel.Certificate;

        public void UseFraming(Framing framing) => channel.UseFraming(framing);

        public void UseReceiveBudget(MemoryBudget budget) => channel.UseReceiveBudget(budget);

        public void Overdraw(bool isAllowed) => channel.Overdraw(isAllowed);

        public void Restrict(FrameRestriction? restriction) => channel.Restrict(restriction);

        public Task SecureAsync(TlsHandshake handshake) => channel.SecureAsync(handshake);

        public async ValueTask<PooledBuffer?> ReceiveAsync()
        {
            // A client that never stops sending must not keep the node from pausing.
            await Task.Yield();
            var frame = await channel.ReceiveAsync();
            if (frame is not null && machine.Fetches.TryGetValue(channel, out var fetches))
                fetches.Note(frame.Memory);
            return frame;
        }

        public ValueTask SendAsync(WireWriter frame, bool hasMore = false) => channel.SendAsync(frame, hasMore);

        public void EndSending() => channel.EndSending();

        public void Dispose()
        {
            foreach (var owner in owners)
                owner.Remove(this);
            machine.Fetches.TryRemove(channel, out _);
            channel.Dispose();
        }
    }
}
