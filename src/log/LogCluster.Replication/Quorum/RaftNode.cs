using System.Diagnostics.CodeAnalysis;
using LogCluster.Core;
using LogCluster.Replication.Voters;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// The pure Raft state machine of one quorum replica. Its inputs are messages, the time and disk results; its output is an ordered list of
/// <see cref="RaftOutput"/>. It uses no clock, disk, network or lock. The caller must execute all outputs in order before the next call.
/// Times are milliseconds on the monotonic clock.
/// <para>Follows KIP-595 (pull-based Raft), KIP-630 (snapshots), KIP-853 (dynamic voters) and KIP-996 (pre-vote).</para>
/// </summary>
public sealed class RaftNode
{
    private readonly QuorumState _state;
    private readonly ElectionProtocol _elections;
    private readonly FetchProtocol _fetches;
    private readonly VoterChanges _changes;

    /// <summary>Creates a replica's Raft state machine from its persisted state.</summary>
    /// <param name="self">This replica.</param>
    /// <param name="election">The last persisted election state.</param>
    /// <param name="log">The log as it is on disk; from now on only outputs of this node change it.</param>
    /// <param name="voters">The voter sets in that log.</param>
    public RaftNode(ReplicaKey self, RaftOptions options, ElectionState election, LogOutline log, VoterHistory voters, Random random)
        : this(self, options, QuorumRules.Default, election, log, voters, random) { }

    internal RaftNode(
        ReplicaKey self,
        RaftOptions options,
        QuorumRules rules,
        ElectionState election,
        LogOutline log,
        VoterHistory voters,
        Random random
    )
    {
        // If the election state was lost, the log may know a later epoch.
        if (log.LastEpoch > election.Epoch)
            election = new ElectionState(NodeId.None, log.LastEpoch, NodeId.None, Uuid.Zero);
        _state = new QuorumState(self, options, rules, log, voters, election, random);
        _elections = new ElectionProtocol(_state);
        _fetches = new FetchProtocol(_state);
        _changes = new VoterChanges(_state);
    }

    public ReplicaKey Self => _state.Self;

    public LeaderEpoch Epoch => _state.Epoch;

    /// <summary>The leader of <see cref="Epoch"/>; <see cref="NodeId.None"/> when it is not known.</summary>
    public NodeId Leader => _state.KnownLeader;

    public bool IsLeader => _state.Role is LeaderRole;

    /// <summary>True if this replica leads, or the leader answers its fetches.</summary>
    public bool HasLeaderContact => _state.Role is LeaderRole or FollowerRole { HasLeaderContact: true };

    public bool IsVoter => _state.IsVoter;

    /// <inheritdoc cref="LogOutline.LostEnd"/>
    public OffsetAndEpoch? LostEnd => _state.Log.LostEnd;

    /// <summary>The end of the flushed log, up to which this replica may acknowledge records.</summary>
    public OffsetAndEpoch FlushedEnd => new(_state.FlushedOffset, _state.Log.EpochBefore(_state.FlushedOffset));

    /// <summary>The offset below which all records are committed; -1 if unknown.</summary>
    public long HighWatermark => _state.HighWatermark;

    public long EndOffset => _state.Log.EndOffset;

    /// <summary>The latest voter set, which applies even before it is committed.</summary>
    public VoterSet Voters => _state.Voters;

    /// <summary>When <see cref="Tick"/> is due.</summary>
    public long NextDeadlineMs => _state.Role.DeadlineMs;

    public string RoleName =>
        _state.Role switch
        {
            CampaignRole { IsPreVote: true } => "Prospective",
            CampaignRole => "Candidate",
            var role => role.GetType().Name[..^"Role".Length],
        };

    /// <summary>Starts the replica from its persisted state.</summary>
    /// <param name="committedOffset">The end of the newest snapshot: everything below it is committed.</param>
    public void Start(long monotonicMs, long committedOffset = 0)
    {
        committedOffset = Math.Max(committedOffset, _state.Log.Start.Offset);
        if (committedOffset > 0)
            _state.AdvanceHighWatermark(committedOffset);
        var leader = _state.Election.Leader;
        if (leader == Self.Id && _state.Rules.LeadsAfterRestart(_state.Election, Self))
            _state.ResumeLeading(monotonicMs);
        else if (leader == Self.Id)
            _state.BecomeResigned([], monotonicMs);
        else if (leader != NodeId.None)
            _state.BecomeFollower(_state.Epoch, leader, monotonicMs);
        else
            _state.BecomeUnattached(_state.Epoch, monotonicMs);
        // A single voter need not wait for others.
        if (IsVoter && Voters.Count == 1 && _state.MayCampaign)
            _elections.Campaign(monotonicMs);
    }

    public void Step(RaftMessage message, long monotonicMs)
    {
        switch (message)
        {
            case RaftVoteRequest request:
                _elections.OnVoteRequest(request, monotonicMs);
                break;
            case RaftVoteResponse response:
                _elections.OnVoteResponse(response, monotonicMs);
                break;
            case BeginEpochRequest request:
                _elections.OnBeginEpoch(request, monotonicMs);
                break;
            case EndEpochRequest request:
                _elections.OnEndEpoch(request, monotonicMs);
                break;
            case RaftFetchRequest request:
                _fetches.OnFetchRequest(request, monotonicMs);
                ResignIfRemoved(monotonicMs);
                break;
            case RaftFetchResponse response:
                _fetches.OnFetchResponse(response, monotonicMs);
                break;
            case RaftResponse response:
                _state.Learn(response.Epoch, response.Leader, monotonicMs);
                break;
            default:
                Invariant.Fail($"a message of type {message.GetType().Name}");
                break;
        }

        Proceed(monotonicMs);
    }

    /// <summary>Processes the timeouts that have expired.</summary>
    public void Tick(long monotonicMs)
    {
        if (monotonicMs >= _state.Role.DeadlineMs)
            OnDeadline(monotonicMs);
        Proceed(monotonicMs);
    }

    private void OnDeadline(long monotonicMs)
    {
        switch (_state.Role)
        {
            case UnattachedRole unattached when monotonicMs >= unattached.ElectionDeadlineMs:
                CampaignOr(() => unattached.ElectionDeadlineMs = _state.ElectionDeadline(monotonicMs), monotonicMs);
                break;
            case FollowerRole follower when monotonicMs >= follower.FetchDeadlineMs:
                CampaignOr(() => LookForLeader(follower, monotonicMs), monotonicMs);
                break;
            case ResignedRole:
                CampaignOr(() => _state.BecomeUnattached(new LeaderEpoch(_state.Epoch.Value + 1), monotonicMs), monotonicMs);
                break;
            case CampaignRole campaign:
                _elections.Lose(campaign, monotonicMs);
                break;
            case LeaderRole leader when monotonicMs >= leader.CheckQuorumDeadlineMs:
                OnCheckQuorumTimeout(leader, monotonicMs);
                break;
        }
    }

    private void CampaignOr(Action otherwise, long monotonicMs)
    {
        if (_state.MayCampaign)
            _elections.Campaign(monotonicMs);
        else
            otherwise();
    }

    private void LookForLeader(FollowerRole follower, long monotonicMs)
    {
        (follower.IsLookingForLeader, follower.HasLeaderContact, follower.InstallingSnapshot) = (true, false, null);
        follower.FetchDeadlineMs = monotonicMs + _state.Options.FetchTimeoutMs;
        follower.Fetch.OnEnded(monotonicMs);
    }

    private void OnCheckQuorumTimeout(LeaderRole leader, long monotonicMs)
    {
        // This node is a majority by itself.
        if (Voters.MajorityCount == 1 && IsVoter)
            leader.CheckQuorumDeadlineMs = monotonicMs + _state.Options.CheckQuorumTimeoutMs;
        else
            _elections.Resign(leader, monotonicMs);
    }

    /// <summary>Sends the fetches and announcements that are due.</summary>
    private void Proceed(long monotonicMs)
    {
        switch (_state.Role)
        {
            case FollowerRole { InstallingSnapshot: null } follower when monotonicMs >= follower.Fetch.DeadlineMs:
                _fetches.Fetch(follower, monotonicMs);
                break;
            case UnattachedRole unattached when monotonicMs >= unattached.Fetch.DeadlineMs:
                _fetches.Fetch(unattached, monotonicMs);
                break;
            case LeaderRole leader when monotonicMs >= leader.NextBeginEpochMs:
                _elections.AnnounceEpoch(leader, monotonicMs);
                leader.Forget(
                    (replica, progress) => !Voters.Contains(replica) && monotonicMs - progress.LastFetchMs > _state.Options.ObserverExpiryMs
                );
                break;
        }
    }

    /// <summary>
    /// Registers records that the caller appended as leader, and emits a flush output. Returns false if this node is not the leader, in
    /// which case nothing may be appended.
    /// </summary>
    public bool TryAppend(int recordCount)
    {
        Invariant.Check(recordCount > 0);
        if (_state.Role is not LeaderRole)
            return false;
        _state.Log.Append(_state.Epoch, _state.Log.EndOffset + recordCount);
        _state.Emit(new RaftOutput.FlushLog());
        return true;
    }

    /// <summary>Records that the log is flushed up to an offset. On the leader, this may advance the high watermark.</summary>
    public void OnFlushed(long endOffset, long monotonicMs)
    {
        _state.FlushedOffset = Math.Max(_state.FlushedOffset, Math.Min(endOffset, EndOffset));
        if (_state.Role is not LeaderRole leader)
            return;
        _fetches.Commit(leader);
        ResignIfRemoved(monotonicMs);
        Proceed(monotonicMs);
    }

    /// <summary>Resigns once this leader's removal from the voter set is committed.</summary>
    private void ResignIfRemoved(long monotonicMs)
    {
        if (_state.Role is LeaderRole leader && !IsVoter && HighWatermark > _state.VoterHistory.LatestOffset)
            _elections.Resign(leader, monotonicMs);
    }

    /// <summary>Returns whether this node still requires the snapshot. Call it before replacing the log with the snapshot.</summary>
    public bool IsInstalling(OffsetAndEpoch snapshot) => _state.Role is FollowerRole follower && follower.InstallingSnapshot == snapshot;

    /// <summary>
    /// Resumes fetching after a durable snapshot has replaced the log. The snapshot's voters apply, or the configured voters if it has
    /// none.
    /// </summary>
    public void OnSnapshotInstalled(OffsetAndEpoch snapshot, VoterSet? voters, long monotonicMs)
    {
        Invariant.Check(snapshot.Offset >= HighWatermark);
        _state.Log.RestartAfter(snapshot);
        _state.VoterHistory.Restart(voters);
        _state.FlushedOffset = snapshot.Offset;
        _state.AdvanceHighWatermark(snapshot.Offset);
        EndInstallation(monotonicMs);
        Proceed(monotonicMs);
    }

    /// <summary>Abandons a failed snapshot download, and retries the fetch after a backoff.</summary>
    public void OnSnapshotFailed(long monotonicMs)
    {
        EndInstallation(monotonicMs + _state.Options.RetryBackoffMs);
        Proceed(monotonicMs);
    }

    private void EndInstallation(long nextFetchMs)
    {
        // Another role may have sent a fetch meanwhile, for the end of the old log.
        switch (_state.Role)
        {
            case FollowerRole follower:
                follower.InstallingSnapshot = null;
                follower.Fetch.OnEnded(nextFetchMs);
                break;
            case UnattachedRole unattached:
                unattached.Fetch.OnEnded(nextFetchMs);
                break;
        }
    }

    /// <summary>Extends the fetch deadline, because a snapshot chunk proves that the leader is alive.</summary>
    public void OnSnapshotProgress(long monotonicMs)
    {
        if (_state.Role is FollowerRole { InstallingSnapshot: not null } follower)
            follower.FetchDeadlineMs = monotonicMs + _state.Options.FetchTimeoutMs;
    }

    /// <summary>Counts a replica's FetchSnapshot request as contact for the leader's quorum check.</summary>
    public void OnSnapshotFetch(ReplicaKey replica, long monotonicMs)
    {
        if (_state.Role is not LeaderRole leader || replica.Id == NodeId.None)
            return;
        leader.GetOrAdd(replica).OnContact(monotonicMs);
        _fetches.ExtendLeadership(leader, monotonicMs);
    }

    /// <summary>The voter set that a snapshot up to this offset must contain; null under kraft.version 0.</summary>
    public VoterSet? RecordedVotersAt(long endOffset) => _state.VoterHistory.RecordedAt(endOffset);

    /// <summary>Updates the log outline and voter history after the records that this snapshot covers were deleted.</summary>
    public void OnLogStartAdvanced(OffsetAndEpoch snapshot)
    {
        Invariant.Check(snapshot.Offset <= HighWatermark);
        _state.Log.ForgetBelow(snapshot);
        _state.VoterHistory.ForgetBelow(snapshot.Offset);
    }

    /// <summary>Handles a broken connection or a failed connection attempt to a node.</summary>
    public void OnUnreachable(NodeId node, long monotonicMs)
    {
        _fetches.OnUnreachable(node, monotonicMs);
        Proceed(monotonicMs);
    }

    /// <summary>Resigns gracefully, so that another voter can take over immediately.</summary>
    public void Resign(long monotonicMs)
    {
        if (_state.Role is LeaderRole leader)
            _elections.Resign(leader, monotonicMs);
    }

    /// <inheritdoc cref="VoterChanges.TryAdd"/>
    public ErrorCode TryAddVoter(Voter voter, long monotonicMs) => _changes.TryAdd(voter, monotonicMs);

    /// <inheritdoc cref="VoterChanges.TryRemove"/>
    public ErrorCode TryRemoveVoter(ReplicaKey key) => _changes.TryRemove(key);

    /// <inheritdoc cref="VoterChanges.TryUpdate"/>
    public ErrorCode TryUpdateVoter(Voter voter) => _changes.TryUpdate(voter);

    /// <inheritdoc cref="VoterChanges.TryUpgrade"/>
    public ErrorCode TryUpgradeVoters(Voter self, bool isDryRun = false) => _changes.TryUpgrade(self, isDryRun);

    /// <summary>
    /// Returns the progress of the replicas that fetch from this leader, with monotonic times. Empty if this node is not the leader.
    /// </summary>
    public IReadOnlyList<(ReplicaKey Replica, long EndOffset, long LastFetchMs, long LastCaughtUpMs)> Replicas() =>
        _state.Role is LeaderRole leader
            ?
            [
                .. leader.Replicas.Select(replica =>
                    (replica.Key, replica.Value.EndOffset, replica.Value.LastFetchMs, replica.Value.LastCaughtUpMs)
                ),
            ]
            : [];

    /// <summary>Dequeues the next output for the driver to execute. Returns false if there is none.</summary>
    public bool TryTakeOutput([MaybeNullWhen(false)] out RaftOutput output) => _state.TryTakeOutput(out output);
}
