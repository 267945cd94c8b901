using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Node.Quorum;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Voters;
using LogCluster.StateMachines;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Maintains this controller's membership in the voter set (KIP-853). A voter sends changed endpoints to the leader. With
/// <c>controller.quorum.auto.join.enable</c>, an observer requests to join, after removing any voter with its node id and another directory
/// id. Under kraft.version 0, a voter reports once to each new leader, which requires that for an upgrade. As in Kafka, the check runs once
/// per fetch timeout, but more often until the first join. One loop runs until the node stops.
/// <para>
/// Unlike Kafka, this node terminates if a voter with its id runs on another machine. If an operator has removed it, it remains an observer
/// until it restarts. It queries the leader for both checks, because its own log may be far behind.
/// </para>
/// </summary>
/// <param name="fail">Terminates the node with a message for the operator.</param>
internal sealed partial class VoterMembership(
    RaftDriver raft,
    ControllerClient client,
    Voter self,
    VoterIdentity identity,
    string clusterId,
    NodeSettings settings,
    FeatureGuard features,
    TimeProvider time,
    ILogger logger,
    Action<Exception> fail
)
{
    /// <summary>
    /// The check interval of a new controller. It is short because the cluster has less redundancy until this controller votes.
    /// </summary>
    private static readonly TimeSpan EagerPeriod = TimeSpan.FromMilliseconds(50);

    /// <summary>
    /// The maximum number of short check intervals. A join that takes longer has a problem that fast retries do not solve.
    /// </summary>
    private const int EagerPeriodsMax = 200;

    private static readonly (int Epoch, long SinceMs) NoWatch = (-1, 0);

    /// <summary>The last leader epoch in which this voter reported under kraft.version 0.</summary>
    private LeaderEpoch _updatedEpoch = LeaderEpoch.None;

    /// <summary>The log end offset when this controller first saw itself in the voter set; null while it is not a voter.</summary>
    private long? _voterSinceOffset;

    /// <summary>Whether the leader has confirmed, since startup, that this controller is in a committed voter set.</summary>
    private bool _hasJoined;

    private bool _staysObserver;

    /// <summary>
    /// The leader epoch in which this node is observing another voter with its id, and the monotonic time at which it began.
    /// </summary>
    private (int Epoch, long SinceMs) _watch = NoWatch;

    private RaftOptions Timers => settings.Quorum.Timers;

    private bool IsVoter => raft.Voters.Find(self.Key.Id)?.Key == self.Key;

    /// <summary>
    /// Whether this controller should join automatically. It must support the feature levels, because a voter that terminates immediately
    /// would cost the quorum a vote.
    /// </summary>
    private bool Joins => settings.Quorum.JoinsByItself && features.IsSatisfied && !_staysObserver;

    public async Task RunAsync()
    {
        for (var i = 0; i < EagerPeriodsMax && settings.Quorum.JoinsByItself && !_hasJoined && !_staysObserver && !raft.IsStopped; i++)
            await CheckAfterAsync(EagerPeriod);
        while (!raft.IsStopped)
            await CheckAfterAsync(TimeSpan.FromMilliseconds(Timers.FetchTimeoutMs));
    }

    /// <summary>
    /// Waits until this controller is in a committed voter set of at least <paramref name="count"/> voters. Times out after ten seconds,
    /// because the broker can serve clients even if its controller cannot vote.
    /// </summary>
    public async Task WaitForVotersAsync(int count, CancellationToken stop)
    {
        long? votersEndOffset = null;
        for (var i = 0; i < EagerPeriodsMax && !raft.IsStopped; i++)
        {
            if (IsVoter && raft.Voters.Count >= count)
                votersEndOffset ??= raft.LogEndOffset;
            if (raft.HighWatermark.Current >= votersEndOffset)
                return;
            await Task.Delay(EagerPeriod, time, stop);
        }
    }

    private async Task CheckAfterAsync(TimeSpan period)
    {
        var outcome = await raft.LeadershipChanges.WaitAsync(raft.LeadershipChanges.Version, period);
        if (outcome == WaitOutcome.TimedOut && !raft.IsStopped)
            await CheckAsync();
    }

    private async Task CheckAsync()
    {
        var voters = raft.Voters;
        var known = voters.Find(self.Key.Id);
        try
        {
            _voterSinceOffset = IsVoter ? _voterSinceOffset ?? raft.LogEndOffset : null;
            if (IsVoter && identity.MayVote)
                _watch = NoWatch;
            if (voters.KRaftVersion == 0)
                await UpdateOnceAsync(isVoter: known is not null && identity.MayVote);
            else if (_hasJoined && known?.Key != self.Key)
                OnRemoved();
            else if (known is null)
                await JoinAsync();
            else if (known.Key != self.Key)
                await ReplaceIfGoneAsync(known.Key);
            else if ((settings.NamesControllerHosts || !settings.Quorum.IsAlone) && !known.Equals(self))
                await (identity.MayVote ? UpdateAsync() : MoveIfGoneAsync());
            else if (Joins && !_hasJoined)
                _hasJoined = await IsCommittedVoterAsync();
        }
        catch (Exception e) when (e is LeaderUnavailableException or IOException)
        {
            // There is no leader now. The next check tries again.
        }
    }

    private Task JoinAsync() =>
        !Joins
            ? Task.CompletedTask
            : client.JoinVotersAsync(
                new AddRaftVoterRequest
                {
                    ClusterId = clusterId,
                    TimeoutMs = Timers.RequestTimeoutMs,
                    VoterId = self.Key.Id.Value,
                    VoterDirectoryId = self.Key.DirectoryId,
                    Listeners = [.. self.Endpoints.Select(RaftWire.ToWire)],
                    // The commit may need this node, which does not fetch while it waits.
                    AckWhenCommitted = false,
                }
            );

    private async Task<bool> IsCommittedVoterAsync()
    {
        var quorum = await client.DescribeQuorumAsync();
        return FindVoter(quorum, self.Key) is not null && quorum.HighWatermark >= _voterSinceOffset;
    }

    /// <summary>
    /// Removes a voter with this node's id but another directory id, after it has been silent for a fetch timeout. That voter was this node
    /// before its disk was replaced. A voter that continues to fetch is another machine.
    /// </summary>
    private async Task ReplaceIfGoneAsync(ReplicaKey other)
    {
        if (Joins && await IsGoneAsync(other))
        {
            await client.LeaveVotersAsync(
                new()
                {
                    ClusterId = clusterId,
                    VoterId = other.Id.Value,
                    VoterDirectoryId = other.DirectoryId,
                }
            );
        }
    }

    /// <summary>
    /// Replaces this voter's old address, at which no other voter reaches this process. If the voter is not silent, this node is its clone.
    /// </summary>
    private async Task MoveIfGoneAsync()
    {
        if (!await IsGoneAsync(self.Key) || identity.MayVote)
            return;
        identity.OnMoving();
        await UpdateAsync();
    }

    /// <summary>Returns whether a voter with this node's id is silent for a fetch timeout. Terminates this node if it fetches.</summary>
    private async Task<bool> IsGoneAsync(ReplicaKey other)
    {
        var askedAtMs = time.MonotonicMs();
        var quorum = await client.DescribeQuorumAsync();
        if (FindVoter(quorum, other) is not { } voter)
            return false;
        if (_watch.Epoch != quorum.LeaderEpoch)
            _watch = (quorum.LeaderEpoch, time.MonotonicMs());
        var watchedMs = askedAtMs - _watch.SinceMs;
        // The leader counts as having fetched just now. A new leader knows no fetch of the others yet, which proves nothing.
        var silentMs =
            voter.LastFetchTimestamp < 0 ? watchedMs : quorum.CurrentVoters.Max(one => one.LastFetchTimestamp) - voter.LastFetchTimestamp;
        if (watchedMs - silentMs <= Timers.FetchTimeoutMs)
            return silentMs > Timers.FetchTimeoutMs;
        // A process that was confirmed meanwhile has sent those fetches itself.
        if (other != self.Key || !identity.MayVote)
            OnTwinFound(other);
        return false;
    }

    private static DescribeQuorumResponse.ReplicaState? FindVoter(DescribeQuorumResponse.PartitionData quorum, ReplicaKey key) =>
        quorum.CurrentVoters.Find(voter => voter.ReplicaId == key.Id.Value && voter.ReplicaDirectoryId == key.DirectoryId);

    /// <summary>
    /// Terminates this node because another running voter has its id. Otherwise its broker would take over the id at the other machine's
    /// next restart, without that machine's records.
    /// </summary>
    private void OnTwinFound(ReplicaKey other)
    {
        _staysObserver = true;
        fail(
            new InvalidDataException(
                $"Another machine runs as a voter with node.id={other.Id} and the directory {other.DirectoryId}. Give this node a "
                    + "unique id, or stop that machine first."
            )
        );
    }

    private void OnRemoved()
    {
        if (!_staysObserver)
            LogStaysObserver(logger);
        _staysObserver = true;
    }

    [LoggerMessage(
        EventId = EventIds.StaysObserver,
        Level = LogLevel.Warning,
        Message = "This controller was removed from the voters, and will not rejoin until it restarts"
    )]
    private static partial void LogStaysObserver(ILogger logger);

    /// <summary>
    /// Sends UpdateRaftVoter once per leader epoch. Does nothing on the leader, or until this node knows that it is a voter.
    /// </summary>
    private async Task UpdateOnceAsync(bool isVoter)
    {
        var epoch = raft.LeaderEpoch;
        if (isVoter && !raft.IsLeader && epoch != _updatedEpoch)
        {
            var updated = await UpdateAsync();
            if (updated.ErrorCode == ErrorCode.None)
                _updatedEpoch = epoch;
        }
    }

    private Task<UpdateRaftVoterResponse> UpdateAsync() =>
        client.UpdateOwnVoterAsync(
            new UpdateRaftVoterRequest
            {
                ClusterId = clusterId,
                CurrentLeaderEpoch = raft.LeaderEpoch.Value,
                VoterId = self.Key.Id.Value,
                VoterDirectoryId = self.Key.DirectoryId,
                Listeners = [.. self.Endpoints.Select(RaftWire.ToWire)],
                KRaftVersionFeature = new() { MinSupportedVersion = self.KRaftVersionMin, MaxSupportedVersion = self.KRaftVersionMax },
            }
        );
}
