using LogCluster.Core;

namespace LogCluster.Replication;

/// <summary>
/// Failpoints that inject bugs into log divergence detection. Raft and ISR replication both compare the end offsets of leader epochs
/// (KIP-101, KIP-279, KIP-595). The defaults are the production behavior; only tests and the simulator override them, to prove that their
/// checks detect each bug.
/// </summary>
internal abstract class DivergenceFailpoints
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
