using LogCluster.Core.Buffers;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using LogCluster.Networking;

namespace LogCluster.Simulation.Net;

/// <summary>One end of a connection.</summary>
internal sealed class SimulatedChannel(SimulatedWorld world, SimulatedContext context, PeerAddress local, PeerAddress remote)
    : IFrameChannel
{
    private readonly Mailbox<byte[]> _arrived = new();
    private Framing _framing = Framing.Kafka;
    private SimulatedChannel? _peer;
    private TimeSpan _lastArrival;
    private bool _isDropped;
    private bool _hasEndedSending;

    /// <summary>The rest of a send that held several frames.</summary>
    private ReadOnlyMemory<byte> _unread;

    public PeerAddress Local { get; } = local;

    public PeerAddress Remote { get; } = remote;

    /// <summary>Frames arrive complete.</summary>
    public IncomingFrame Incoming => default;

    public long SentBytes => 0;

    public bool HasPeerClosed => IsBroken;

    public bool IsBroken { get; private set; }

    public void UseFraming(Framing framing) => _framing = framing;

    /// <summary>The simulation does not limit memory.</summary>
    public void UseReceiveBudget(MemoryBudget budget) { }

    private SimulatedContext Context { get; } = context;

    public void Join(SimulatedChannel peer)
    {
        _peer = peer;
        peer._peer = this;
    }

    public async ValueTask<PooledBuffer?> ReceiveAsync()
    {
        if (_unread.IsEmpty)
            await _arrived.WaitAsync();
        if (IsBroken)
            throw new IOException("The connection broke.");
        if (_unread.IsEmpty)
        {
            if (!_arrived.TryTake(out var bytes))
                return null;
            _unread = bytes;
        }

        var headerBytes = _framing.HeaderBytes;
        var bodyBytes = _unread.Length < headerBytes ? -1 : _framing.BodyBytesOf(_unread.Span[..headerBytes]);
        if (bodyBytes < 0 || bodyBytes > _unread.Length - headerBytes)
            throw new InvalidFrameException("The peer has another framing.");
        var frame = _unread.Span[(_framing.KeepsHeader ? 0 : headerBytes)..(headerBytes + bodyBytes)];
        _unread = _unread[(headerBytes + bodyBytes)..];
        var buffer = new PooledBuffer(frame.Length);
        frame.CopyTo(buffer.Span);
        return buffer;
    }

    public ValueTask SendAsync(WireWriter frame, bool hasMore = false) =>
        world.Links.Backpressure?.Invoke(frame.TotalLength) is { } room ? SendAfterAsync(room, frame) : SendNowAsync(frame);

    private async ValueTask SendAfterAsync(Task room, WireWriter frame)
    {
        await room;
        await SendNowAsync(frame);
    }

    private ValueTask SendNowAsync(WireWriter frame)
    {
        using (frame)
        {
            if (IsBroken)
                throw new IOException("The connection broke.");
            _framing.Complete(frame);
            var bytes = Bytes(frame);
            if (!_isDropped && !_hasEndedSending)
                world.Links.Pass(Local.Host, Remote.Host, () => _peer!.ArriveLater(() => _peer._arrived.TryPost(bytes)));
        }

        return default;
    }

    public void EndSending()
    {
        _hasEndedSending = true;
        if (!_isDropped && !IsBroken)
            world.Links.Pass(Local.Host, Remote.Host, () => _peer!.ArriveLater(_peer._arrived.Close));
    }

    /// <summary>The bytes of the frame, with those of its regions from their files.</summary>
    private static byte[] Bytes(WireWriter frame)
    {
        var bytes = new byte[frame.TotalLength];
        var (from, to) = (0, 0);
        foreach (var (at, region) in frame.Regions)
        {
            frame.WrittenSpan[from..at].CopyTo(bytes.AsSpan(to));
            to += at - from;
            region.CopyTo(0, bytes.AsSpan(to, region.Length));
            to += region.Length;
            from = at;
        }

        frame.WrittenSpan[from..].CopyTo(bytes.AsSpan(to));
        return bytes;
    }

    /// <summary>A frame never overtakes an earlier one.</summary>
    private void ArriveLater(Action arrive)
    {
        var arrival = world.Now + world.Links.NextDelay();
        _lastArrival = arrival > _lastArrival ? arrival : _lastArrival + TimeSpan.FromTicks(1);
        world.Schedule(_lastArrival - world.Now, Context, arrive);
    }

    /// <summary>If no frame has passed for this long, none passes any more. Neither end learns of it.</summary>
    public void DropIfIdle(TimeSpan idleTime)
    {
        if (world.Now - _lastArrival >= idleTime && world.Now - _peer!._lastArrival >= idleTime)
            _isDropped = _peer._isDropped = true;
    }

    /// <summary>Breaks the connection, for this end at once and for the peer after a delay.</summary>
    public void Break()
    {
        if (IsBroken)
            return;
        IsBroken = true;
        _arrived.Close();
        if (!_isDropped && _peer is { IsBroken: false } peer)
            world.Links.Pass(Local.Host, Remote.Host, () => world.Schedule(peer.NextBreakDelay(), peer.Context, peer.Break));
    }

    /// <summary>A break may overtake Kafka's frames, like a reset. Other protocols say in a last frame why they close.</summary>
    private TimeSpan NextBreakDelay() =>
        world.Links.NextDelay() + (_framing != Framing.Kafka && _lastArrival > world.Now ? _lastArrival - world.Now : TimeSpan.Zero);

    public void Dispose() => Break();
}
