using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Metadata.Images;
using LogCluster.Node.Coordination;
using LogCluster.Protocol;

namespace LogCluster.Node.Links;

/// <summary>
/// The two frame streams between this node and a peer. One frame is in flight at a time, in a tagged field of an inter-broker request, and
/// batches the queued messages. The sender retries a frame for a limited time, and the receiver drops duplicates. The sender then drops its
/// queue and starts a new stream, which signals the break to the receiver. A Kafka broker would log an error for each frame, so it gets
/// none and its stream breaks immediately. Thread-safe.
/// </summary>
internal sealed class PeerLink(NodeId peer, NodeLinks links, LinkProtocol protocol, LeaderRouter router, ILinkHost node)
{
    private const int RetryMsMax = 2_000;

    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);

    private static int LinkFrameBytes => Knob.Of(1 << 20);

    private readonly Lock _sending = new();
    private readonly Lock _receiving = new();

    /// <summary>
    /// The send queue. Senders of message bodies bound it by checking <see cref="Backlog"/> first or by using a memory budget.
    /// </summary>
    private readonly Queue<LinkFrame.Entry> _waiting = new();

    private readonly long _ownEpoch = node.Image.Brokers.GetValueOrDefault(node.Self)?.Epoch ?? 0;
    private BrokerImage? _registration = node.Image.Brokers.GetValueOrDefault(peer);
    private int _generation;
    private long _sequence;
    private bool _isRunning;

    /// <summary>The peer's current stream and the next expected frame sequence; null until the first frame arrives.</summary>
    private ((long BrokerEpoch, int Generation) Stream, long Sequence)? _expected;

    /// <summary>The latest broker epochs at which the peer was found to run Kafka and LogCluster, respectively; -1 for none.</summary>
    private long _kafkaEpoch = -1;
    private long _logClusterEpoch = -1;

    /// <summary>The memory budget for encoded messages in the send queue.</summary>
    public MemoryBudget Backlog { get; } = new("link", Knob.Of(4 << 20, min: 16 << 10, name: "LinkBacklogBytes"));

    /// <summary>Whether the peer is known to run Kafka. False until the first message to the peer triggers the check.</summary>
    public bool RunsKafka => PeerEpoch == Volatile.Read(ref _kafkaEpoch);

    private bool IsPeerLive => node.Image.Brokers.GetValueOrDefault(peer) is { IsFenced: false };

    private long? PeerEpoch => node.Image.Brokers.GetValueOrDefault(peer)?.Epoch;

    /// <summary>Whether nothing has been sent or queued on the current stream.</summary>
    public bool IsSilent
    {
        get
        {
            lock (_sending)
                return _sequence == 0 && _waiting.Count == 0;
        }
    }

    /// <summary>
    /// Whether the peer must be notified of a break, even by an empty frame. A peer that has sent something may be awaiting a lost message.
    /// </summary>
    private bool OwesNotice => _generation > 0 && _sequence == 0 && _expected is not null && IsPeerLive && !RunsKafka;

    public void Send(LinkFrame.Entry entry)
    {
        Backlog.Charge(entry.Body.Length);
        lock (_sending)
            _waiting.Enqueue(entry);
        Start();
    }

    public bool Receive(LinkFrame frame)
    {
        lock (_receiving)
        {
            var stream = (frame.BrokerEpoch, frame.Generation);
            var order = _expected is { } known ? stream.CompareTo(known.Stream) : 1;
            var sequence = order == 0 ? _expected!.Value.Sequence : 0;
            if (order < 0 || frame.Sequence != sequence)
                return order == 0 && frame.Sequence < sequence;
            if (order > 0 && (_expected is not null || frame.Generation > 0))
                links.OnBreak(peer, isGone: false);
            _expected = (stream, sequence + 1);
            foreach (var entry in frame.Entries)
                links.Deliver(peer, entry.CallId, entry.Kind < 0 ? null : protocol.Codec.Decode(entry.Kind, entry.Body));
            return true;
        }
    }

    /// <summary>Breaks the link if the peer was fenced or has restarted. Called by the metadata loader.</summary>
    public void FollowMetadata()
    {
        var former = _registration;
        _registration = node.Image.Brokers.GetValueOrDefault(peer);
        if (former is { IsFenced: false } && (_registration is not { IsFenced: false } || _registration.Epoch != former.Epoch))
            Break(isGone: true);
        Start();
    }

    private void Start()
    {
        lock (_sending)
        {
            if (_isRunning || (_waiting.Count == 0 && !OwesNotice))
                return;
            _isRunning = true;
        }

        node.Spawn(RunAsync);
    }

    private async Task RunAsync()
    {
        while (NextFrame() is { } frame)
        {
            var hasArrived = await TrySendAsync(frame);
            if (hasArrived || frame.Generation != Volatile.Read(ref _generation))
                continue;
            Break(isGone: false);
            await Task.Delay(RetryPause, node.Time);
        }
    }

    private LinkFrame? NextFrame()
    {
        lock (_sending)
        {
            _isRunning = (_waiting.Count > 0 || OwesNotice) && !node.IsStopped;
            if (!_isRunning)
            {
                DropWaiting();
                return null;
            }

            var frame = new LinkFrame
            {
                Sender = node.Self.Value,
                BrokerEpoch = _ownEpoch,
                Generation = _generation,
                Sequence = _sequence++,
            };
            var bytes = 0;
            for (; bytes < LinkFrameBytes && _waiting.Count > 0; bytes += frame.Entries[^1].Body.Length)
                frame.Entries.Add(_waiting.Dequeue());
            Backlog.Release(bytes);
            return frame;
        }
    }

    private async Task<bool> TrySendAsync(LinkFrame frame)
    {
        using var bytes = new WireWriter();
        VersionPrefix.Write(bytes, frame, version: 0);
        frame.Entries.ForEach(static entry => BodyPool.Release(entry.Body));
        var request = new LinkFrameRequest { Frame = bytes.WrittenMemory };
        var deadlineMs = node.Time.MonotonicMs() + RetryMsMax;
        while (node.Time.MonotonicMs() < deadlineMs && frame.Generation == Volatile.Read(ref _generation) && !node.IsStopped)
        {
            try
            {
                if (!await RunsLogClusterAsync())
                    return false;
                return await router.RpcTo(peer).CallAsync(protocol.Carrier, request) is { Response.IsAccepted: true };
            }
            catch (IOException)
            {
                await Task.Delay(RetryPause, node.Time);
            }
        }

        return false;
    }

    /// <summary>
    /// Returns whether the peer runs LogCluster, cached per broker epoch. Throws <see cref="IOException"/> if that cannot be determined.
    /// </summary>
    private async ValueTask<bool> RunsLogClusterAsync()
    {
        var epoch = PeerEpoch ?? throw new IOException($"Broker {peer} is not registered.");
        if (epoch == Volatile.Read(ref _logClusterEpoch) || epoch == _kafkaEpoch)
            return epoch == _logClusterEpoch;
        using var response = await router.SendAsync(peer, NodeSoftware.NewRequest(), NodeSoftware.RequestVersion);
        var program = NodeSoftware.Of(response.Body) ?? throw new IOException($"Broker {peer} does not report which software it runs.");
        if (!program.IsKafka)
        {
            Volatile.Write(ref _logClusterEpoch, epoch);
            return true;
        }

        Volatile.Write(ref _kafkaEpoch, epoch);
        protocol.OnKafkaPeer(peer);
        return false;
    }

    private void DropWaiting()
    {
        while (_waiting.TryDequeue(out var entry))
        {
            Backlog.Release(entry.Body.Length);
            BodyPool.Release(entry.Body);
        }
    }

    private void Break(bool isGone)
    {
        lock (_sending)
        {
            DropWaiting();
            _generation++;
            _sequence = 0;
            // Under the lock, or the peer could react to the new stream before this node has reacted to the break.
            links.OnBreak(peer, isGone);
        }
    }
}
