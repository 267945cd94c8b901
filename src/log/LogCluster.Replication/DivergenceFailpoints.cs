using LogCluster.Core;

namespace LogCluster.Replication;

/// <summary>
/// Failpoints that inject bugs into log divergence detection. Raft and ISR replication both compare the end offsets of leader epochs
/// (KIP-101, KIP-279, KIP-595). The defaults are the production behavior; only tests and the simulator override them, to prove that their
/// checks detect each bug.
/// </summary>
internal abstract class DivergenceFailpoints
{
    /// <summary>
    /// What a leader tells a replica: where the logs diverge, or null when the replica's log is a prefix of the leader's.
    /// </summary>
    /// <param name="leaderEnd">
    /// Where the replica's last epoch ends in the leader's log, or the largest epoch below it that the leader has.
    /// </param>
    /// <param name="replicaEnd">The end of the replica's log and the epoch of its last record.</param>
    public virtual OffsetAndEpoch? DivergenceOf(OffsetAndEpoch leaderEnd, OffsetAndEpoch replicaEnd) =>
        leaderEnd.Epoch == replicaEnd.Epoch && leaderEnd.Offset >= replicaEnd.Offset ? null : leaderEnd;

    /// <summary>
    /// Where a replica truncates its log. It keeps what both logs have of the epoch that the leader named. A replica without that epoch
    /// goes back to the end of the one before, and fetches again from there.
    /// </summary>
    /// <param name="ownEnd">Where the epoch that the leader named ends in the replica's log, or the largest epoch below it.</param>
    public virtual long TruncationOffset(OffsetAndEpoch ownEnd, OffsetAndEpoch diverging) =>
        ownEnd.Epoch == diverging.Epoch ? Math.Min(ownEnd.Offset, diverging.Offset) : ownEnd.Offset;
}
