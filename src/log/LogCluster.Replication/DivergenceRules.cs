using LogCluster.Core;

namespace LogCluster.Replication;

/// <summary>
/// The safety rules that make a follower's log a prefix of its leader's. An epoch has one leader, so two logs can differ only after the end
/// of their last common epoch. Raft and ISR replication both truncate there (KIP-101, KIP-279, KIP-595).
/// </summary>
internal abstract class DivergenceRules
{
    /// <summary>Returns the diverging epoch and its end offset, or null if the replica's log is a prefix of the leader's log.</summary>
    /// <param name="leaderEnd">The end offset, in the leader's log, of the largest epoch up to the replica's last epoch.</param>
    /// <param name="replicaEnd">The end of the replica's log and the epoch of its last record.</param>
    public virtual OffsetAndEpoch? DivergenceOf(OffsetAndEpoch leaderEnd, OffsetAndEpoch replicaEnd) =>
        leaderEnd.Epoch == replicaEnd.Epoch && leaderEnd.Offset >= replicaEnd.Offset ? null : leaderEnd;

    /// <summary>
    /// Returns the offset to which a replica truncates its log: the lower of the two end offsets of the diverging epoch. A replica that
    /// lacks this epoch truncates to the end of its preceding epoch, and fetches again from there.
    /// </summary>
    /// <param name="ownEnd">The end offset, in the replica's log, of the largest epoch up to the diverging epoch.</param>
    public virtual long TruncationOffset(OffsetAndEpoch ownEnd, OffsetAndEpoch diverging) =>
        ownEnd.Epoch == diverging.Epoch ? Math.Min(ownEnd.Offset, diverging.Offset) : ownEnd.Offset;
}
