using LogCluster.Core;
using LogCluster.Replication.Voters;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// An action that <see cref="RaftNode"/> requires from its driver. The driver executes outputs in order, so that a message is sent only
/// after the state that it depends on is durable.
/// </summary>
public abstract record RaftOutput
{
    private RaftOutput() { }

    /// <summary>Make the election state durable.</summary>
    public sealed record PersistElectionState(ElectionState State) : RaftOutput;

    /// <summary>Truncate the log to this offset. <paramref name="Epoch"/> is that of the last record left.</summary>
    public sealed record TruncateLog(long EndOffset, LeaderEpoch Epoch) : RaftOutput;

    /// <summary>Append the leader's batches unchanged.</summary>
    public sealed record AppendBatches(IReadOnlyList<RaftBatch> Batches) : RaftOutput;

    /// <summary>
    /// Appends the first record of a leader epoch, which lists the leader, the voters and the granted votes. In a new log, the batch also
    /// contains the kraft.version and the initial voter set.
    /// </summary>
    public sealed record AppendLeaderChange(
        LeaderEpoch Epoch,
        IReadOnlyList<ReplicaKey> Voters,
        IReadOnlyList<ReplicaKey> Granting,
        VoterSet? FirstVoters
    ) : RaftOutput;

    /// <summary>Append a record with a new voter set. An upgrade writes the kraft.version before it, in the same batch.</summary>
    public sealed record AppendVoters(LeaderEpoch Epoch, VoterSet Voters, bool IsUpgrade = false) : RaftOutput;

    /// <summary>Flush the log, then call <see cref="RaftNode.OnFlushed"/>.</summary>
    public sealed record FlushLog : RaftOutput;

    /// <summary>
    /// Fetch a snapshot from the leader, flush it, start the log after it, then call <see cref="RaftNode.OnSnapshotInstalled"/>.
    /// </summary>
    public sealed record InstallSnapshot(NodeId Leader, OffsetAndEpoch Snapshot) : RaftOutput;

    public sealed record Send(RaftMessage Message) : RaftOutput;

    /// <summary>The epoch, its leader or the role of this node has changed.</summary>
    public sealed record LeadershipChanged(LeaderEpoch Epoch, NodeId Leader, bool IsLeader) : RaftOutput;

    public sealed record HighWatermarkAdvanced(long Offset) : RaftOutput;
}
