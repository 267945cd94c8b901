using LogCluster.Core;
using LogCluster.Replication.Voters;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// The decisions on which safety rests, each a pure function. Production has this class alone; the simulator replaces single rules by
/// bugs, to show that it would notice them.
/// </summary>
#pragma warning disable CA1852 // The simulator's mistakes derive from it.
internal class QuorumFailpoints : DivergenceFailpoints
#pragma warning restore CA1852
{
    public static readonly QuorumFailpoints None = new();

    /// <summary>A voter votes only for a log that is as up to date as its own (Raft, 5.4.1).</summary>
    public virtual bool IsUpToDate(OffsetAndEpoch candidate, OffsetAndEpoch own) => candidate.Reaches(own);

    /// <summary>
    /// A voter that lost the end of its log still votes as if it had it, and does not campaign. Others may have counted on its copy.
    /// </summary>
    public virtual OffsetAndEpoch? LostEnd(LogOutline log) => log.LostEnd;

    /// <summary>A voter has one vote in each epoch, and none once the leader is known.</summary>
    public virtual bool IsVoteFree(ElectionState election, ReplicaKey candidate) =>
        election.Leader == NodeId.None
        && (election.VotedFor == NodeId.None || new ReplicaKey(election.VotedFor, election.VotedForDirectory) == candidate);

    /// <summary>A vote request is for one replica: the same node with another disk must not answer it (KIP-853).</summary>
    public virtual bool IsAddressee(ReplicaKey addressed, ReplicaKey self) => addressed.Matches(self);

    public virtual bool IsElected(CampaignRole campaign) => campaign.GrantedCount >= campaign.Voters.MajorityCount;

    /// <summary>The largest offset that a majority of the voters has on disk.</summary>
    public virtual long MajorityOffset(IReadOnlyList<long> endOffsets, int majorityCount) =>
        endOffsets.OrderDescending().ElementAt(majorityCount - 1);

    /// <summary>A leader commits older records only together with one of its own epoch (Raft, 5.4.2).</summary>
    public virtual bool IsOfEpoch(long offset, long epochStartOffset) => offset > epochStartOffset;

    /// <summary>The leader's own log counts as far as it is flushed.</summary>
    public virtual long OwnEndOffset(long flushedOffset, long endOffset) => flushedOffset;

    /// <summary>
    /// The voter set may change when the previous change is committed, and so is a record of the leader's own epoch. Otherwise two sets
    /// could have majorities without a common voter (KIP-853).
    /// </summary>
    public virtual bool MayChangeVoters(long latestVotersOffset, long highWatermark, long epochStartOffset) =>
        latestVotersOffset < highWatermark && IsOfEpoch(highWatermark, epochStartOffset);

    /// <summary>
    /// A leader does not lead on after a restart: it may have lost part of its log, and it does not know what the others have.
    /// </summary>
    public virtual bool LeadsAfterRestart(ElectionState election, ReplicaKey self) => false;
}
