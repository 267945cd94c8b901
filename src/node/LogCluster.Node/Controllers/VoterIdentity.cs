using System.Collections.Concurrent;
using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Node.Quorum;
using LogCluster.Node.Rpc;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Voters;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Prevents a cloned controller from voting beside its original, which would allow two majorities. Both have the same node id and directory
/// id, but only one process listens at the voter's address. A restarted voter therefore asks the other voters whom they reach there.
/// <code>
/// state        fetches          wins elections  next state
/// unconfirmed  without its id   no              confirmed, once a voter reaches this process; the node terminates if it is a clone
/// moving       without its id   no              confirmed, once the other voters have committed its new address
/// confirmed    as a voter       yes             unconfirmed, if another process changes the voter's address
/// </code>
/// No timeout leads to the confirmed state, so a network partition cannot promote a clone. Thread-safe.
/// </summary>
/// <param name="self">This controller, with the addresses from its configuration.</param>
internal sealed partial class VoterIdentity(
    RaftDriver raft,
    QuorumPeers peers,
    Voter self,
    ControllerProcess process,
    DuplicateNodeGuard duplicates,
    NodeRuntime runtime,
    ILogger logger
)
{
    /// <summary>In a smaller quorum, every majority includes all voters, so two majorities always share a process.</summary>
    private const int ProtectedVotersMin = 3;

    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan WatchInterval = TimeSpan.FromSeconds(2);

    /// <summary>How long other voters may fail to reach this controller before it warns. A new DNS record takes a while.</summary>
    private static readonly TimeSpan WarningDelay = TimeSpan.FromSeconds(30);

    /// <summary>The voters whose response is pending. An unresponsive voter must not delay the retries of the others.</summary>
    private readonly ConcurrentDictionary<NodeId, bool> _asking = new();
    private readonly TaskCompletionSource _firstConfirmed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly long _startedAt = runtime.Time.GetTimestamp();

    /// <summary>
    /// The voter set entry whose address reaches this process; null if there is none. A sole voter requires no confirmation, and a
    /// controller that is not a voter yet will join with its own address.
    /// </summary>
    private volatile Voter? _confirmed =
        !raft.Voters.Contains(self.Key) ? self
        : raft.Voters.Count == 1 ? raft.Voters.Find(self.Key.Id)
        : null;
    private volatile bool _isMoving;
    private int _hasWarned;

    /// <summary>Whether this process may count toward a majority. True for an observer, which never counts.</summary>
    public bool MayVote => IsConfirmed || raft.Voters.Count < ProtectedVotersMin || !duplicates.Failpoints.DetectsClones;

    /// <summary>Whether this process has requested a new address that is not committed yet. It must not grant votes meanwhile.</summary>
    public bool IsMoving => _isMoving;

    /// <summary>Completes when this process may first speak for its node id, or has left the quorum.</summary>
    public Task Confirmed => _firstConfirmed.Task;

    private Voter? Entry => raft.Voters.Find(self.Key.Id) is { } entry && entry.Key.Matches(self.Key) ? entry : null;

    private bool IsConfirmed =>
        Entry is not { } entry || (_confirmed is { } confirmed && (HaveSameAddresses(entry, confirmed) || HaveSameAddresses(entry, self)));

    private static bool HaveSameAddresses(Voter first, Voter second) => first.Endpoints.SequenceEqual(second.Endpoints);

    public void AddTo(RpcTable table)
    {
        table.Add(RpcCalls.IdentifyController, _ => process);
        table.Add(RpcCalls.FindVoterProcess, async (request, _) => await FindProcessAsync(new NodeId(request.NodeId)));
    }

    /// <summary>
    /// Call it before requesting a new address for a voter that has fallen silent. That voter may only be partitioned from the leader, so
    /// the other voters must commit the change without either process.
    /// </summary>
    public void OnMoving() => (_isMoving, _confirmed) = (true, null);

    /// <summary>Confirms this process whenever that is required, until the node stops.</summary>
    /// <param name="fail">Terminates the node with a message for the operator.</param>
    public async Task RunAsync(Action<Exception> fail)
    {
        long? movedEndOffset = null;
        while (!raft.IsStopped)
        {
            movedEndOffset = _isMoving && Entry is { } entry && HaveSameAddresses(entry, self) ? movedEndOffset ?? raft.LogEndOffset : null;
            if (raft.HighWatermark.Current >= movedEndOffset)
                (_confirmed, _isMoving) = (self, false);
            if (MayVote)
                _firstConfirmed.TrySetResult();
            var isDue = !IsConfirmed && duplicates.Failpoints.DetectsClones;
            foreach (var voter in raft.Voters.Keys.Where(voter => isDue && voter.Id != self.Key.Id))
            {
                if (_asking.TryAdd(voter.Id, true))
                    AskAsync(voter.Id).OnFailure(fail);
            }

            await raft.LeadershipChanges.WaitAsync(raft.LeadershipChanges.Version, isDue ? RetryInterval : WatchInterval);
        }

        _firstConfirmed.TrySetResult();
    }

    /// <summary>Asks a voter whom it reaches at this voter's address. Throws <see cref="InvalidDataException"/> on a clone.</summary>
    private async Task AskAsync(NodeId voter)
    {
        var entry = Entry;
        var result = await CallAsync(voter, RpcCalls.FindVoterProcess, new() { NodeId = self.Key.Id.Value });
        // Kafka and earlier releases lack the call. This node then checks its address itself, and otherwise trusts its configuration.
        var found = result is { IsSuccess: false } ? await FindProcessAsync(self.Key.Id) : result?.Response;
        _asking.TryRemove(voter, out _);
        if (found is null || entry is null || IsConfirmed || raft.IsStopped)
            return;
        var isThis = found.IncarnationId == process.IncarnationId;
        if (!isThis && (found.ClusterId, found.NodeId, found.DirectoryId) == (process.ClusterId, process.NodeId, process.DirectoryId))
            throw duplicates.Mark();
        if (_isMoving)
            return;
        if (isThis || (result is { IsSuccess: false } && (entry.Key.DirectoryId.IsZero || HaveSameAddresses(entry, self))))
        {
            _confirmed = entry;
            _firstConfirmed.TrySetResult();
        }
        else if (runtime.Time.GetElapsedTime(_startedAt) > WarningDelay && Interlocked.Exchange(ref _hasWarned, 1) == 0)
        {
            LogVoterUnconfirmed(logger, voter, string.Join(", ", entry.Endpoints));
        }
    }

    /// <summary>Identifies the process at a voter's address. The result has no node id if that fails.</summary>
    private async Task<ControllerProcess> FindProcessAsync(NodeId voter) =>
        (await CallAsync(voter, RpcCalls.IdentifyController, new()))?.Response ?? new();

    /// <summary>Sends a call on a new connection, because an old one may lead to a former address. Null without a response.</summary>
    private async Task<RpcResult<TResponse>?> CallAsync<TRequest, TResponse>(
        NodeId voter,
        RpcCall<TRequest, TResponse> call,
        TRequest request
    )
        where TRequest : class, IMessage<TRequest>
        where TResponse : class, IMessage<TResponse>
    {
        if (peers.AddressOf(voter) is not { } address)
            return null;
        try
        {
            using var client = new PeerClient(runtime.ToControllers, $"raft-identity-{self.Key.Id}", runtime.Time);
            using var response = await client.SendAsync(address, call.WriteRequest(request), version: 0, call.Timeout);
            return call.ReadResponse(response.Body);
        }
        catch (IOException)
        {
            return null;
        }
    }

    [LoggerMessage(
        EventId = EventIds.VoterUnconfirmed,
        Level = LogLevel.Warning,
        Message = "This controller does not vote, because controller {Node} cannot reach it at {Endpoint}. Check the DNS record and the "
            + "firewall. If this machine is a clone, give it a unique node.id and empty log directories"
    )]
    private static partial void LogVoterUnconfirmed(ILogger logger, NodeId node, string endpoint);
}
