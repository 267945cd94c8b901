using LogCluster.Core;
using LogCluster.Replication.Voters;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// The safety rules of Raft, each a pure function. Together they provide these guarantees (Raft paper, figure 3):
/// <list type="bullet">
/// <item>Election safety: an epoch has at most one leader. See <see cref="MayGrantVote"/>, <see cref="IsElected"/>,
/// <see cref="IsAddressee"/> and <see cref="MayChangeVoters"/>. A vote is also durable before it is sent (<see cref="RaftOutput"/>).</item>
/// <item>Leader completeness: a leader has every committed record. See <see cref="IsUpToDate"/> and <see cref="LostEnd"/> for elections,
/// and <see cref="MajorityOffset"/>, <see cref="OwnEndOffset"/> and <see cref="IncludesCurrentEpoch"/> for commits.</item>
/// <item>Log matching: logs with the same epoch at an offset are equal up to that offset. See <see cref="DivergenceRules"/> and
/// <see cref="LeadsAfterRestart"/>.</item>
/// </list>
/// Production always uses these rules. The simulator overrides one at a time, to prove that its checks detect the resulting bug.
/// </summary>
#pragma warning disable CA1852 // The simulator's injected bugs derive from it.
internal class QuorumRules : DivergenceRules
#pragma warning restore CA1852
{
    public static readonly QuorumRules Default = new();

    /// <summary>
    /// Returns whether the candidate's log is at least as up to date as the voter's, as a vote requires (Raft, 5.4.1). Every majority
    /// includes a voter with all committed records, so a candidate that lacks one cannot win.
    /// </summary>
    public virtual bool IsUpToDate(OffsetAndEpoch candidate, OffsetAndEpoch own) => candidate.Reaches(own);

    /// <summary>
    /// Returns the log end from before a data loss, or null. Commits may have relied on the lost records, so the voter votes as if it still
    /// had them, and does not campaign.
    /// </summary>
    public virtual OffsetAndEpoch? LostEnd(LogOutline log) => log.LostEnd;

    /// <summary>
    /// Returns whether this voter may vote for the candidate. It has one vote per epoch, and none once the leader is known. A second vote
    /// could complete a second majority (Raft, 5.2).
    /// </summary>
    public virtual bool MayGrantVote(ElectionState election, ReplicaKey candidate) =>
        election.Leader == NodeId.None
        && (election.VotedFor == NodeId.None || new ReplicaKey(election.VotedFor, election.VotedForDirectory) == candidate);

    /// <summary>
    /// Returns whether a request is addressed to this replica. The same node with a different disk is a different replica, because it has
    /// forgotten its votes and records (KIP-853).
    /// </summary>
    public virtual bool IsAddressee(ReplicaKey addressed, ReplicaKey self) => addressed.Matches(self);

    /// <summary>
    /// Returns whether a majority has granted its vote. Any two majorities share a voter, so only one candidate wins an epoch (Raft, 5.2).
    /// </summary>
    public virtual bool IsElected(CampaignRole campaign) => campaign.GrantedCount >= campaign.Voters.MajorityCount;

    /// <summary>
    /// Returns the largest offset that a majority of the voters has on disk. Only records below it can be committed, because every later
    /// election includes one of these voters (Raft, 5.3).
    /// </summary>
    public virtual long MajorityOffset(IReadOnlyList<long> endOffsets, int majorityCount) =>
        endOffsets.OrderDescending().ElementAt(majorityCount - 1);

    /// <summary>
    /// Returns whether the log below the offset includes a record of the leader's epoch. Only then may older records be committed. Until
    /// then, a voter with a newer last epoch could still be elected and overwrite them, even on a majority (Raft, 5.4.2).
    /// </summary>
    public virtual bool IncludesCurrentEpoch(long offset, long epochStartOffset) => offset > epochStartOffset;

    /// <summary>
    /// Returns the offset that the leader itself contributes to the majority: its flushed offset. A power failure could otherwise leave a
    /// committed record on only a minority.
    /// </summary>
    public virtual long OwnEndOffset(long flushedOffset, long endOffset) => flushedOffset;

    /// <summary>
    /// Returns whether the voter set may change: the previous change and a record of the leader's epoch must both be committed. Otherwise
    /// two voter sets could have disjoint majorities (KIP-853).
    /// </summary>
    public virtual bool MayChangeVoters(long latestVotersOffset, long highWatermark, long epochStartOffset) =>
        latestVotersOffset < highWatermark && IncludesCurrentEpoch(highWatermark, epochStartOffset);

    /// <summary>
    /// Returns whether a restarted leader resumes its leadership. It must not: it may have lost records, and it does not know its
    /// followers' progress.
    /// </summary>
    public virtual bool LeadsAfterRestart(ElectionState election, ReplicaKey self) => false;
}
