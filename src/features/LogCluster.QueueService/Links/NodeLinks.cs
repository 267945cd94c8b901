using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Node.Coordination;
using LogCluster.Protocol;
using LogCluster.QueueService.Runtime;

namespace LogCluster.QueueService.Links;

/// <summary>
/// Carries messages between the AMQP parts of all nodes, this one included. Messages to one node arrive once and in order, or else both
/// nodes learn of a break. A message must not change after it was sent, and takes its <see cref="LinkBodies"/> along. Thread-safe.
/// </summary>
internal sealed class NodeLinks(AmqpContext node, LeaderRouter router, ILinkReceiver receiver)
{
    private static readonly TimeSpan CallTimeout = TimeSpan.FromSeconds(10);

    private readonly Lock _lock = new();
    private readonly Dictionary<NodeId, PeerLink> _peers = [];
    private readonly Dictionary<long, (NodeId Peer, TaskCompletionSource<IMessage?> Response)> _calls = [];

    /// <summary>The last call id. It starts at a random value, so that a response from before a restart matches no call.</summary>
    private long _lastCallId = (long)node.NewNumber() << 30;

    public void Send(NodeId to, IMessage message) => Post(to, callId: 0, message);

    /// <summary>Announces the current stream to a peer, so that the peer treats all earlier streams as broken.</summary>
    public void Announce(NodeId to)
    {
        if (to != node.Self && PeerOf(to).IsSilent)
            Post(to, callId: 0, message: null);
    }

    /// <summary>
    /// Sends a request and awaits the response. Returns null if the peer is unreachable or cannot serve it; it may still have been
    /// executed.
    /// </summary>
    public async Task<TResponse?> CallAsync<TResponse>(NodeId to, IMessage request)
        where TResponse : class
    {
        if (to == NodeId.None || node.IsStopped)
        {
            LinkBodies.Release(request);
            return null;
        }

        var response = new TaskCompletionSource<IMessage?>(TaskCreationOptions.RunContinuationsAsynchronously);
        var id = Interlocked.Increment(ref _lastCallId);
        lock (_lock)
            _calls.Add(id, (to, response));
        using var deadline = node.Time.CreateTimer(_ => Complete(id, null), null, CallTimeout, Timeout.InfiniteTimeSpan);
        Post(to, id, request);
        return await response.Task as TResponse;
    }

    /// <summary>
    /// Completes when none of the links to these nodes is backed up. The caller sends its bodies without another wait, so that the copies
    /// for many queues and consumers never exist at once. The wait ends with a break, too.
    /// </summary>
    public async ValueTask WaitForRoomAsync(Func<NodeId, bool> isReceiver)
    {
        while (FindBackedUp(isReceiver) is { } backlog)
            await backlog.AcquireAsync(0);
    }

    /// <summary>Whether <see cref="WaitForRoomAsync"/> would complete immediately.</summary>
    public bool HasRoom(Func<NodeId, bool> isReceiver) => FindBackedUp(isReceiver) is null;

    /// <param name="response">The response, or null to make the caller retry.</param>
    public void Respond(Incoming call, IMessage? response)
    {
        if (call.CallId > 0)
            Post(call.From, -call.CallId, response);
    }

    /// <summary>Processes a frame from another node. Returns false if that node must begin a new stream.</summary>
    public bool Receive(ReadOnlyMemory<byte> bytes) =>
        VersionPrefix.Decode<LinkFrame>(bytes) is { } frame
        && frame.Sender != node.Self.Value
        && node.Image.Brokers.ContainsKey(new(frame.Sender))
        && PeerOf(new(frame.Sender)).Receive(frame);

    /// <inheritdoc cref="PeerLink.RunsKafka"/>
    public bool RunsKafka(NodeId broker) => broker != node.Self && PeerOf(broker).RunsKafka;

    /// <summary>Fails all pending calls.</summary>
    public void Stop() => EndCalls(_ => true);

    public void FollowMetadata()
    {
        List<PeerLink> peers;
        lock (_lock)
            peers = [.. _peers.Values];
        peers.ForEach(peer => peer.FollowMetadata());
    }

    public void Deliver(NodeId from, long callId, IMessage? message)
    {
        if (callId < 0)
            Complete(-callId, message);
        else if (message is not null)
            receiver.OnMessage(new(from, callId, message));
    }

    public void OnBreak(NodeId peer, bool isGone)
    {
        EndCalls(called => called == peer);
        receiver.OnBreak(peer, isGone);
    }

    private MemoryBudget? FindBackedUp(Func<NodeId, bool> isReceiver)
    {
        lock (_lock)
        {
            foreach (var (id, peer) in _peers)
            {
                if (peer.Backlog.UsedBytes > peer.Backlog.LimitBytes && isReceiver(id))
                    return peer.Backlog;
            }
        }

        return null;
    }

    private void EndCalls(Func<NodeId, bool> isLost)
    {
        List<long> lost;
        lock (_lock)
            lost = [.. _calls.Where(call => isLost(call.Value.Peer)).Select(call => call.Key)];
        lost.ForEach(id => Complete(id, null));
    }

    private void Post(NodeId to, long callId, IMessage? message)
    {
        if (to == node.Self)
        {
            Deliver(to, callId, message);
            return;
        }

        var (kind, bytes) = LinkBodies.Encode(message, node.Budgets.Bodies);
        PeerOf(to)
            .Send(
                new()
                {
                    Kind = kind,
                    CallId = callId,
                    Body = bytes,
                }
            );
    }

    private void Complete(long callId, IMessage? response)
    {
        lock (_lock)
        {
            if (_calls.Remove(callId, out var call))
                call.Response.SetResult(response);
        }
    }

    private PeerLink PeerOf(NodeId id)
    {
        lock (_lock)
        {
            if (!_peers.TryGetValue(id, out var peer))
                _peers[id] = peer = new(id, this, router, node);
            return peer;
        }
    }
}

/// <summary>A message from a node.</summary>
/// <param name="CallId">0 unless the sender waits for a response.</param>
internal sealed record Incoming(NodeId From, long CallId, IMessage Body);

/// <summary>Receives link messages on any thread. Implementations must only hand them off, and never block.</summary>
internal interface ILinkReceiver
{
    void OnMessage(Incoming message);

    /// <summary>Signals that messages to or from this node may have been lost.</summary>
    /// <param name="isGone">The controller has fenced it, or it has restarted.</param>
    void OnBreak(NodeId peer, bool isGone);
}
