using LogCluster.Core;
using LogCluster.Replication.Voters;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// A message between replicas of a quorum: Kafka's Vote, BeginQuorumEpoch, EndQuorumEpoch and Fetch (KIP-595), without the fields that only
/// the wire needs. Immutable.
/// </summary>
/// <param name="From">The sender.</param>
/// <param name="To">The receiver; <see cref="ReplicaKey.None"/> stands for any node that may know the leader.</param>
/// <param name="RequestId">A response has the id of its request.</param>
public abstract record RaftMessage(ReplicaKey From, ReplicaKey To, long RequestId);

/// <summary>A Raft request, which carries the sender's current epoch.</summary>
public abstract record RaftRequest(ReplicaKey From, ReplicaKey To, long RequestId, LeaderEpoch Epoch) : RaftMessage(From, To, RequestId);

/// <summary>A Raft response, which carries the sender's current epoch and known leader.</summary>
public abstract record RaftResponse(ReplicaKey From, ReplicaKey To, long RequestId, ErrorCode Error, LeaderEpoch Epoch, NodeId Leader)
    : RaftMessage(From, To, RequestId);

/// <summary>Requests a vote, or with <paramref name="IsPreVote"/> asks whether the voter would grant it (KIP-996).</summary>
/// <param name="End">The end of the candidate's log.</param>
public sealed record RaftVoteRequest(ReplicaKey From, ReplicaKey To, long RequestId, LeaderEpoch Epoch, OffsetAndEpoch End, bool IsPreVote)
    : RaftRequest(From, To, RequestId, Epoch);

public sealed record RaftVoteResponse(
    ReplicaKey From,
    ReplicaKey To,
    long RequestId,
    ErrorCode Error,
    LeaderEpoch Epoch,
    NodeId Leader,
    bool IsGranted,
    bool IsPreVote
) : RaftResponse(From, To, RequestId, Error, Epoch, Leader);

/// <summary>Announces the leader of a new epoch to a voter (BeginQuorumEpoch).</summary>
public sealed record BeginEpochRequest(ReplicaKey From, ReplicaKey To, long RequestId, LeaderEpoch Epoch)
    : RaftRequest(From, To, RequestId, Epoch);

public sealed record BeginEpochResponse(ReplicaKey From, ReplicaKey To, long RequestId, ErrorCode Error, LeaderEpoch Epoch, NodeId Leader)
    : RaftResponse(From, To, RequestId, Error, Epoch, Leader);

/// <summary>
/// Announces the leader's resignation (EndQuorumEpoch). The first of <paramref name="Successors"/> has the longest log and campaigns
/// immediately.
/// </summary>
public sealed record EndEpochRequest(
    ReplicaKey From,
    ReplicaKey To,
    long RequestId,
    LeaderEpoch Epoch,
    IReadOnlyList<ReplicaKey> Successors
) : RaftRequest(From, To, RequestId, Epoch);

public sealed record EndEpochResponse(ReplicaKey From, ReplicaKey To, long RequestId, ErrorCode Error, LeaderEpoch Epoch, NodeId Leader)
    : RaftResponse(From, To, RequestId, Error, Epoch, Leader);

/// <summary>Requests the records from the replica's log end offset on, and thereby acknowledges all earlier records.</summary>
/// <param name="End">The end of its log: the offset to fetch and the epoch of the record before it.</param>
/// <param name="HighWatermark">As the replica knows it; -1 when it knows none (KIP-1166).</param>
public sealed record RaftFetchRequest(
    ReplicaKey From,
    ReplicaKey To,
    long RequestId,
    LeaderEpoch Epoch,
    OffsetAndEpoch End,
    long HighWatermark
) : RaftRequest(From, To, RequestId, Epoch);

/// <summary>
/// The leader's response to a fetch, which contains batches, a diverging epoch, or the id of a snapshot to fetch first. The driver adds the
/// batches from <see cref="ReadFrom"/> on when it sends the response.
/// </summary>
public sealed record RaftFetchResponse(ReplicaKey From, ReplicaKey To, long RequestId, ErrorCode Error, LeaderEpoch Epoch, NodeId Leader)
    : RaftResponse(From, To, RequestId, Error, Epoch, Leader)
{
    /// <summary>The leader's high watermark; -1 when the leader does not know it yet.</summary>
    public long HighWatermark { get; init; } = -1;

    public OffsetAndEpoch? Diverging { get; init; }

    public OffsetAndEpoch? Snapshot { get; init; }

    /// <summary>The offset from which the driver reads; null when there is nothing to read.</summary>
    public long? ReadFrom { get; init; }

    public IReadOnlyList<RaftBatch> Batches { get; init; } = [];
}

/// <summary>A fetched record batch to append. Only the driver interprets its bytes.</summary>
/// <param name="Voters">The last voter set among its control records, with the offset of its record; null when it has none.</param>
public sealed record RaftBatch(
    long BaseOffset,
    long LastOffset,
    LeaderEpoch Epoch,
    ReadOnlyMemory<byte> Bytes,
    (long Offset, VoterSet Set)? Voters = null
)
{
    /// <summary>
    /// Whether this batch can start a leader epoch. Every epoch starts with a control record, so other batches have the previous batch's
    /// epoch.
    /// </summary>
    public bool MayBeginEpoch { get; init; } = true;
}
