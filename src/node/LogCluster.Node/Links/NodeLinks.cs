using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Node.Coordination;
using LogCluster.Protocol;

namespace LogCluster.Node.Links;

/// <summary>
/// Carries the messages of one feature between all brokers, including this one. Messages to one node arrive once and in order, or else both
/// nodes learn of a break. Sending transfers the ownership of a message and its pooled buffers, so the sender must not change it.
/// Register all handlers before the first message; after that the links are thread-safe.
/// </summary>
public sealed class NodeLinks(LinkProtocol protocol, ILinkHost node, LeaderRouter router)
{
    /// <summary>The message kind for an empty entry. In a response, it means that the node cannot currently serve the call.</summary>
    private const sbyte NoKind = -1;

    private readonly Dictionary<Type, Action<Incoming>> _handlers = [];
    private readonly Lock _lock = new();
    private readonly Dictionary<NodeId, PeerLink> _peers = [];
    private readonly Dictionary<long, (NodeId Peer, TaskCompletionSource<IMessage?> Response)> _calls = [];

    /// <summary>The last call id. It starts at a random value, so that a response from before a restart matches no call.</summary>
    private long _lastCallId = (long)node.NextRandom() << 30;

    /// <summary>Registers the handler of a call. A null result or an <see cref="IOException"/> makes the caller retry.</summary>
    public void Handle<TRequest, TResponse>(Func<TRequest, Task<TResponse>> serve)
        where TRequest : IMessage
        where TResponse : IMessage? => Handle<TRequest, TResponse>((request, _) => serve(request));

    /// <summary>Registers a call handler that also receives the calling node's id.</summary>
    public void Handle<TRequest, TResponse>(Func<TRequest, NodeId, Task<TResponse>> serve)
        where TRequest : IMessage
        where TResponse : IMessage? =>
        HandleInOrder<TRequest>(
            (request, call) =>
                node.Spawn(async () =>
                {
                    try
                    {
                        Respond(call, await serve(request, call.From));
                    }
                    catch (IOException)
                    {
                        Respond(call, null);
                    }
                })
        );

    /// <summary>
    /// Registers a receiver that gets its messages in stream order, on any thread. It must not block, and must <see cref="Respond"/> to
    /// each call eventually.
    /// </summary>
    public void HandleInOrder<TMessage>(Action<TMessage, Incoming> receive)
        where TMessage : IMessage
    {
        var label = new KeyValuePair<string, object?>("operation", typeof(TMessage).Name);
        _handlers.Add(typeof(TMessage), incoming =>
        {
            protocol.Handled?.Add(1, label);
            receive((TMessage)incoming.Body, incoming);
        });
    }

    /// <summary>Sends a message that has no response.</summary>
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
            protocol.Codec.Release(request);
            return null;
        }

        var response = new TaskCompletionSource<IMessage?>(TaskCreationOptions.RunContinuationsAsynchronously);
        var id = Interlocked.Increment(ref _lastCallId);
        lock (_lock)
            _calls.Add(id, (to, response));
        using var deadline = node.Time.CreateTimer(_ => Complete(id, null), null, protocol.CallTimeout, Timeout.InfiniteTimeSpan);
        Post(to, id, request);
        return await response.Task as TResponse;
    }

    /// <summary>
    /// Waits until no link to these nodes has a full send queue; a broken link also ends the wait. The caller must then send without
    /// waiting again, so that message copies for many queues and consumers never accumulate.
    /// </summary>
    public async ValueTask WaitForRoomAsync(Func<NodeId, bool> isReceiver)
    {
        while (FindBackedUp(isReceiver) is { } backlog)
            await backlog.AcquireAsync(0);
    }

    /// <summary>Whether <see cref="WaitForRoomAsync"/> would complete immediately.</summary>
    public bool HasRoom(Func<NodeId, bool> isReceiver) => FindBackedUp(isReceiver) is null;

    /// <summary>Responds to a message, if its sender waits for a response.</summary>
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

    /// <summary>Breaks the links to brokers that were fenced or have restarted. Call it for each metadata image.</summary>
    public void FollowMetadata()
    {
        List<PeerLink> peers;
        lock (_lock)
            peers = [.. _peers.Values];
        peers.ForEach(peer => peer.FollowMetadata());
    }

    internal void Deliver(NodeId from, long callId, IMessage? message)
    {
        if (callId < 0)
            Complete(-callId, message);
        else if (message is not null)
            Dispatch(new(from, callId, message));
    }

    internal void OnBreak(NodeId peer, bool isGone)
    {
        EndCalls(called => called == peer);
        protocol.OnBreak(peer, isGone);
    }

    private void Dispatch(Incoming message)
    {
        if (_handlers.TryGetValue(message.Body.GetType(), out var handle))
        {
            handle(message);
            return;
        }

        protocol.Codec.Release(message.Body);
        Respond(message, null);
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

        var (kind, bytes) = message is null ? (NoKind, ReadOnlyMemory<byte>.Empty) : protocol.Codec.Encode(message);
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
                _peers[id] = peer = new(id, this, protocol, router, node);
            return peer;
        }
    }
}

/// <summary>A message from a node.</summary>
/// <param name="CallId">0 unless the sender waits for a response.</param>
public sealed record Incoming(NodeId From, long CallId, IMessage Body);
