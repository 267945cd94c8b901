using LogCluster.Core;
using LogCluster.Replication.Voters;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// The role of a quorum replica, with only the data of that role. Epoch, vote and leader outlive a role and are in
/// <see cref="ElectionState"/>. <see cref="QuorumState"/> has the allowed transitions.
/// </summary>
internal abstract class Role
{
    /// <summary>When the role's next timeout expires, in milliseconds on the monotonic clock.</summary>
    public abstract long DeadlineMs { get; }
}

/// <summary>
/// The role of a replica that knows the epoch but is still discovering its leader. A voter campaigns at <see cref="ElectionDeadlineMs"/>.
/// </summary>
internal sealed class UnattachedRole(long electionDeadlineMs, FetchLoop fetch) : Role
{
    public long ElectionDeadlineMs { get; set; } = electionDeadlineMs;

    public FetchLoop Fetch { get; } = fetch;

    public override long DeadlineMs => Math.Min(ElectionDeadlineMs, Fetch.DeadlineMs);
}

/// <summary>
/// The role of a replica that fetches from a known leader. A voter campaigns if no response arrives by <see cref="FetchDeadlineMs"/>.
/// </summary>
internal sealed class FollowerRole(NodeId leader, long fetchDeadlineMs, long nextFetchMs) : Role
{
    public NodeId Leader { get; } = leader;

    public long FetchDeadlineMs { get; set; } = fetchDeadlineMs;

    public FetchLoop Fetch { get; } = new(nextFetchMs);

    /// <summary>The leader has responded and is still reachable, so this follower rejects pre-votes (KIP-996).</summary>
    public bool HasLeaderContact { get; set; }

    /// <summary>True if the leader is unresponsive, so that this observer queries the voters for the current leader.</summary>
    public bool IsLookingForLeader { get; set; }

    /// <summary>The snapshot being fetched. No records are fetched meanwhile.</summary>
    public OffsetAndEpoch? InstallingSnapshot { get; set; }

    public override long DeadlineMs => InstallingSnapshot is null ? Math.Min(FetchDeadlineMs, Fetch.DeadlineMs) : FetchDeadlineMs;
}

/// <summary>Paces the fetches of a follower: at most one at a time, with a timeout, and a pause before the next.</summary>
internal sealed class FetchLoop(long nextFetchMs)
{
    /// <summary>The id of the in-flight fetch; null between fetches.</summary>
    public long? RequestId { get; private set; }

    /// <summary>The time at which the next fetch is due, or the in-flight fetch times out.</summary>
    public long DeadlineMs { get; private set; } = nextFetchMs;

    public void OnSent(long requestId, long timeoutAtMs) => (RequestId, DeadlineMs) = (requestId, timeoutAtMs);

    /// <summary>
    /// Ends the in-flight fetch and schedules the next for <paramref name="nextFetchMs"/>; <see cref="long.MaxValue"/> means never.
    /// </summary>
    public void OnEnded(long nextFetchMs) => (RequestId, DeadlineMs) = (null, nextFetchMs);
}

/// <summary>
/// The role of a replica that requests pre-votes (prospective, KIP-996) or votes (candidate). The voter set at the start of the campaign
/// decides the outcome.
/// </summary>
internal sealed class CampaignRole(bool isPreVote, VoterSet voters, long deadlineMs) : Role
{
    private readonly SortedDictionary<NodeId, bool> _answers = [];

    public bool IsPreVote { get; } = isPreVote;

    public VoterSet Voters { get; } = voters;

    /// <summary>When the campaign times out.</summary>
    public override long DeadlineMs { get; } = deadlineMs;

    public IReadOnlyList<ReplicaKey> Granting => [.. Voters.Keys.Where(voter => _answers.GetValueOrDefault(voter.Id))];

    public int GrantedCount => _answers.Count(answer => answer.Value);

    public int RejectedCount => _answers.Count(answer => !answer.Value);

    public void Record(NodeId voter, bool isGranted)
    {
        if (Voters.Find(voter) is not null)
            _answers.TryAdd(voter, isGranted);
    }
}

/// <summary>The leader role. Tracks each replica's progress, and the deadline by which a majority must have fetched.</summary>
internal sealed class LeaderRole(long epochStartOffset, long monotonicMs) : Role
{
    private readonly SortedDictionary<ReplicaKey, ReplicaProgress> _replicas = [];

    /// <summary>
    /// The offset of the epoch's first record. Records below it are committed only together with one of this epoch (Raft, 5.4.2).
    /// </summary>
    public long EpochStartOffset { get; } = epochStartOffset;

    public long CheckQuorumDeadlineMs { get; set; } = long.MaxValue;

    /// <summary>When to announce the epoch again to voters that have not fetched yet.</summary>
    public long NextBeginEpochMs { get; set; } = monotonicMs;

    /// <summary>
    /// Endpoints and versions that voters have reported to this leader. Under kraft.version 0 they are in no log, so voters report them to
    /// each new leader.
    /// </summary>
    public SortedDictionary<NodeId, Voter> ReportedVoters { get; } = [];

    public IReadOnlyDictionary<ReplicaKey, ReplicaProgress> Replicas => _replicas;

    public override long DeadlineMs => Math.Min(CheckQuorumDeadlineMs, NextBeginEpochMs);

    public ReplicaProgress? Find(ReplicaKey replica) => _replicas.GetValueOrDefault(replica);

    /// <summary>
    /// Finds a voter's replication progress. If the voter has no directory id, uses the replica on that node that fetched most recently.
    /// </summary>
    public ReplicaProgress? FindVoter(ReplicaKey voter) =>
        voter.DirectoryId.IsZero
            ? _replicas
                .Where(replica => replica.Key.Id == voter.Id)
                .Select(replica => replica.Value)
                .MaxBy(progress => progress.LastFetchMs)
            : Find(voter);

    public ReplicaProgress GetOrAdd(ReplicaKey replica)
    {
        if (!_replicas.TryGetValue(replica, out var progress))
            _replicas[replica] = progress = new ReplicaProgress();
        return progress;
    }

    public void Forget(Func<ReplicaKey, ReplicaProgress, bool> isForgotten)
    {
        foreach (var replica in _replicas.Where(replica => isForgotten(replica.Key, replica.Value)).Select(replica => replica.Key).ToList())
            _replicas.Remove(replica);
    }
}

/// <summary>
/// The role of this epoch's former leader, which resigned, or restarted and lost track of its followers' progress. It grants no vote in
/// this epoch, and campaigns if no other voter does.
/// </summary>
internal sealed class ResignedRole(long electionDeadlineMs, IReadOnlyList<ReplicaKey> successors) : Role
{
    /// <summary>The voters that should take over, the one with the longest log first.</summary>
    public IReadOnlyList<ReplicaKey> Successors { get; } = successors;

    public override long DeadlineMs { get; } = electionDeadlineMs;
}
