using LogCluster.Core;
using LogCluster.Replication.Voters;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// Failpoints that inject bugs into Raft. Each is a safety decision, written as a pure function. The defaults are the production behavior;
/// the simulator overrides them to prove that its checks detect each bug.
/// </summary>
#pragma warning disable CA1852 // The simulator's mistakes derive from it.
internal class QuorumFailpoints : DivergenceFailpoints
#pragma warning restore CA1852
{
    public static readonly QuorumFailpoints None = new();

    /// <summary>Returns whether the candidate's log is at least as up to date as the voter's, as a vote requires (Raft, 5.4.1).</summary>
    public virtual bool IsUpToDate(OffsetAndEpoch candidate, OffsetAndEpoch own) => candidate.Reaches(own);

    /// <summary>
    /// Returns the log end from before a data loss, or null. Commits may have relied on the lost records, so the voter votes as if it still
    /// had them, and does not campaign.
    /// </summary>
    public virtual OffsetAndEpoch? LostEnd(LogOutline log) => log.LostEnd;

    /// <summary>
    /// Returns whether this voter may vote for the candidate. It has one vote per epoch, and none once the leader is known.
    /// </summary>
    public virtual bool IsVoteFree(ElectionState election, ReplicaKey candidate) =>
        election.Leader == NodeId.None
        && (election.VotedFor == NodeId.None || new ReplicaKey(election.VotedFor, election.VotedForDirectory) == candidate);

    /// <summary>
    /// Returns whether a request is addressed to this replica. The same node with a different disk is a different replica (KIP-853).
    /// </summary>
    public virtual bool IsAddressee(ReplicaKey addressed, ReplicaKey self) => addressed.Matches(self);

    public virtual bool IsElected(CampaignRole campaign) => campaign.GrantedCount >= campaign.Voters.MajorityCount;

    /// <summary>The largest offset that a majority of the voters has on disk.</summary>
    public virtual long MajorityOffset(IReadOnlyList<long> endOffsets, int majorityCount) =>
        endOffsets.OrderDescending().ElementAt(majorityCount - 1);

    /// <summary>
    /// Returns whether the log below the offset includes a record of the leader's epoch. Only then may older records be committed (Raft,
    /// 5.4.2).
    /// </summary>
    public virtual bool IsOfEpoch(long offset, long epochStartOffset) => offset > epochStartOffset;

    /// <summary>Returns the offset that the leader itself contributes to the majority: its flushed offset.</summary>
    public virtual long OwnEndOffset(long flushedOffset, long endOffset) => flushedOffset;

    /// <summary>
    /// Returns whether the voter set may change: the previous change and a record of the leader's epoch must both be committed. Otherwise
    /// two voter sets could have disjoint majorities (KIP-853).
    /// </summary>
    public virtual bool MayChangeVoters(long latestVotersOffset, long highWatermark, long epochStartOffset) =>
        latestVotersOffset < highWatermark && IsOfEpoch(highWatermark, epochStartOffset);

    /// <summary>
    /// Returns whether a restarted leader resumes its leadership. It must not: it may have lost records, and it does not know its
    /// followers' progress.
    /// </summary>
    public virtual bool LeadsAfterRestart(ElectionState election, ReplicaKey self) => false;
}
