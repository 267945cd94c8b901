using System.Collections.Concurrent;
using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Voters;

namespace LogCluster.Node.Quorum;

/// <summary>
/// Sends a replica's requests to the other nodes of the quorum. Fetches have their own connections: the leader may hold a fetch, and a vote
/// must not wait for it.
/// </summary>
internal sealed class RaftTransport(RaftWire wire, QuorumPeers peers, QuorumSettings settings, IDialer dialer, TimeProvider time)
    : IRaftTransport,
        IDisposable
{
    /// <summary>How long a closed connection counts as recent: enough for an election with a split vote, followed by a probe.</summary>
    private static readonly TimeSpan RecentTime = TimeSpan.FromSeconds(5);

    private readonly PeerClients<(NodeId Node, bool IsFetch)> _clients = new(dialer, "raft-client-" + wire.Self.Id, time);
    private readonly TimeSpan _timeout = TimeSpan.FromMilliseconds(settings.Timers.RequestTimeoutMs);
    private readonly ConcurrentDictionary<NodeId, bool> _silent = new();

    /// <summary>Called for each vote or fetch response, with the sender's address and the top-level error code.</summary>
    public Action<PeerAddress, ErrorCode>? Answered { get; set; }

    /// <summary>
    /// Returns whether this process may count toward a majority. If not, it fetches without its replica id, and ignores granted votes.
    /// </summary>
    public Func<bool> MayVote { get; set; } = () => true;

    /// <summary>True if the last request to this node got no response.</summary>
    public bool IsSilent(NodeId node) => _silent.ContainsKey(node);

    /// <summary>Returns whether the given node recently closed this replica's fetch connection.</summary>
    public bool HasJustClosed(NodeId node) => _clients.For((node, IsFetch: true)).HasPeerClosedWithin(RecentTime);

    public async Task<RaftResponse> SendAsync(RaftRequest request)
    {
        var node = request.To.Id;
        if ((node == NodeId.None ? peers.AnyController() : peers.AddressOf(node)) is not { } address)
            throw new IOException(node == NodeId.None ? "No other controller is known." : $"The address of controller {node} is unknown.");
        switch (request)
        {
            case RaftVoteRequest vote:
                using (var answer = await CallAsync(vote, address, wire.ToWire(vote)))
                {
                    Answered?.Invoke(address, answer.Body.ErrorCode);
                    Learn(answer.Body.NodeEndpoints.Select(endpoint => (endpoint.NodeId, endpoint.Host, (int)endpoint.Port)));
                    if (answer.Body.Topics is [{ Partitions: [{ ErrorCode: ErrorCode.InvalidVoterKey }] }])
                        OnWrongPeer(vote);
                    var response = RaftWire.FromWire(answer.Body, vote);
                    return MayVote() ? response : response with { IsGranted = false };
                }

            case BeginEpochRequest begin:
                using (var answer = await CallAsync(begin, address, wire.ToWire(begin)))
                    return RaftWire.FromWire(answer.Body, begin);
            case EndEpochRequest end:
                using (var answer = await CallAsync(end, address, wire.ToWire(end)))
                    return RaftWire.FromWire(answer.Body, end);
            case RaftFetchRequest fetch:
                var sent = MayVote() ? fetch : fetch with { From = ReplicaKey.None };
                using (var answer = await CallAsync(fetch, address, wire.ToWire(sent, settings.FetchBytesMax)))
                {
                    Answered?.Invoke(address, answer.Body.ErrorCode);
                    Learn(answer.Body.NodeEndpoints.Select(endpoint => (endpoint.NodeId, endpoint.Host, endpoint.Port)));
                    if (
                        node != NodeId.None
                        && answer.Body.Responses is [{ Partitions: [{ ErrorCode: ErrorCode.NotLeaderOrFollower } refusal] }]
                        && refusal.CurrentLeader?.LeaderId == node.Value
                    )
                        OnWrongPeer(fetch);
                    return wire.FromWire(answer.Body, fetch);
                }

            default:
                Invariant.Fail($"a request of type {request.GetType().Name}");
                throw new InvalidOperationException();
        }
    }

    /// <summary>
    /// Disconnects after a controller's host name resolved to another controller, as when pods swap addresses. The next connection resolves
    /// the name again.
    /// </summary>
    private void OnWrongPeer(RaftRequest request) => _clients.For((request.To.Id, request is RaftFetchRequest)).Disconnect();

    public async Task<SnapshotChunk> FetchSnapshotAsync(
        NodeId leader,
        LeaderEpoch epoch,
        OffsetAndEpoch snapshot,
        long position,
        int bytesMax
    )
    {
        if (peers.AddressOf(leader) is not { } address)
            throw new IOException($"The address of controller {leader} is unknown.");
        var from = MayVote() ? wire.Self : ReplicaKey.None;
        using var answer = await CallAsync((leader, true), address, wire.ToWire(from, epoch, snapshot, position, bytesMax));
        Learn(answer.Body.NodeEndpoints.Select(endpoint => (endpoint.NodeId, endpoint.Host, (int)endpoint.Port)));
        return RaftWire.FromWire(answer.Body);
    }

    private Task<BrokerResponse<TResponse>> CallAsync<TRequest, TResponse>(
        RaftRequest raft,
        PeerAddress address,
        IRequest<TRequest, TResponse> request
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse> => CallAsync((raft.To.Id, raft is RaftFetchRequest), address, request);

    private async Task<BrokerResponse<TResponse>> CallAsync<TRequest, TResponse>(
        (NodeId Node, bool IsFetch) connection,
        PeerAddress address,
        IRequest<TRequest, TResponse> request
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        try
        {
            var response = await _clients
                .For(connection)
                .SendAsync(address, request, ApiVersions.Get(TRequest.Key).HighestStableVersion, _timeout);
            _silent.TryRemove(connection.Node, out _);
            return response;
        }
        catch (IOException)
        {
            _silent[connection.Node] = true;
            throw;
        }
    }

    /// <summary>Stores the controller addresses that a response contained.</summary>
    private void Learn(IEnumerable<(int Node, string Host, int Port)> endpoints)
    {
        foreach (var (node, host, port) in endpoints)
            peers.Learn(new NodeId(node), host, port);
    }

    public void Dispose() => _clients.Dispose();
}

/// <summary>
/// Resolves the addresses of the other controllers from the current voter set. If this node does not know a leader as a voter yet, it uses
/// the address from a message. Thread-safe.
/// </summary>
public sealed class QuorumPeers(QuorumSettings settings, NodeId self, Random random)
{
    private readonly ConcurrentDictionary<NodeId, PeerAddress> _learned = new();
    private readonly Lock _lock = new();

    /// <summary>Returns the current voter set. Set after the log is opened.</summary>
    public Func<VoterSet> Voters { get; set; } = settings.StaticVoterSet;

    /// <summary>The controller listener that this node connects to. Other listeners may use a different security protocol.</summary>
    public string? DialedListener => settings.ListenerNames is [var first, ..] ? first : null;

    /// <summary>Returns the address at which this node connects to a controller; null if it is unknown.</summary>
    public PeerAddress? AddressOf(NodeId node) =>
        EndpointOf(node, DialedListener)
        ?? (
            _learned.TryGetValue(node, out var told)
                ? told
                : settings.ListenerNames.Select(name => EndpointOf(node, name)).FirstOrDefault(address => address is not null)
        );

    /// <summary>Returns a controller's address on the given listener; null if it is unknown.</summary>
    public PeerAddress? AddressOf(NodeId node, string listener) =>
        listener == DialedListener ? AddressOf(node) : EndpointOf(node, listener);

    private PeerAddress? EndpointOf(NodeId node, string? listener) =>
        Voters()
            .Find(node)
            ?.Endpoints.Where(endpoint => endpoint.Listener.Equals(listener, StringComparison.OrdinalIgnoreCase))
            .Select(endpoint => (PeerAddress?)new PeerAddress(endpoint.Host, endpoint.Port))
            .FirstOrDefault();

    /// <summary>Stores a controller address that a message contained.</summary>
    public void Learn(NodeId node, string host, int port)
    {
        if (node != NodeId.None && host.Length > 0 && port > 0)
            _learned[node] = new PeerAddress(host, port);
    }

    /// <summary>Returns the addresses of the bootstrap servers and the other voters.</summary>
    public IReadOnlyList<PeerAddress> OtherControllers() =>
        [
            .. settings.BootstrapServers,
            .. Voters().Voters.Where(voter => voter.Key.Id != self).Select(voter => AddressOf(voter.Key.Id)).OfType<PeerAddress>(),
        ];

    /// <summary>A random controller that may know the leader; null if there is none.</summary>
    public PeerAddress? AnyController()
    {
        var known = OtherControllers();
        lock (_lock)
            return known.Count == 0 ? null : known[random.Next(known.Count)];
    }
}

/// <summary>
/// Detects that this node and its controllers belong to different clusters: a majority rejects its cluster id, and none has ever accepted
/// it. A minority from the wrong cluster has no effect. Thread-safe.
/// </summary>
/// <param name="controllerCount">The number of other controllers in the configuration.</param>
/// <param name="fail">Called at most once, with an error for the operator.</param>
internal sealed class ClusterIdCheck(string clusterId, int controllerCount, Action<Exception> fail)
{
    private readonly Lock _lock = new();
    private readonly HashSet<PeerAddress> _rejecting = [];
    private bool _isOver;

    public void OnAnswer(PeerAddress controller, ErrorCode error)
    {
        lock (_lock)
        {
            _isOver |= error != ErrorCode.InconsistentClusterId;
            if (_isOver)
                return;
            var isNew = _rejecting.Add(controller);
            if (!isNew || _rejecting.Count * 2 <= controllerCount)
                return;
            _isOver = true;
        }

        fail(Rejection(clusterId));
    }

    public static InvalidDataException Rejection(string clusterId) =>
        new(
            $"This node's log directories belong to cluster {clusterId}, but its controllers belong to another. Correct the "
                + "controller addresses, or give this node the directories of their cluster."
        );
}
