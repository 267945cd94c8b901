using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using LogCluster.Replication.Snapshots;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Replication;

/// <summary>
/// A replicated log as a state machine sees it. Quorum logs (Raft) and in-sync logs (ISR) both implement it, so a state machine does not
/// know which kind it runs on. Thread-safe.
/// </summary>
public interface IReplicatedLog
{
    TopicPartition TopicPartition { get; }

    /// <summary>The current leader epoch, which appended batches receive.</summary>
    LeaderEpoch LeaderEpoch { get; }

    /// <summary>True while this node may append.</summary>
    bool IsLeader { get; }

    /// <summary>
    /// Whether the ISR is large enough for an append; false only on a leader with too few in-sync replicas. This is only a hint: the next
    /// append may still be rejected.
    /// </summary>
    bool TakesAppends => true;

    /// <summary>
    /// True if another node may have replaced this leader unnoticed: it has no leader lease, and has lost contact with the controller or
    /// with all in-sync followers.
    /// </summary>
    bool MayBeDeposed => false;

    long LogStartOffset { get; }

    /// <summary>The offset of the next record.</summary>
    long LogEndOffset { get; }

    /// <summary>
    /// The offset below which all records are committed. It decreases only if an unclean election lost committed records.
    /// </summary>
    OffsetMonitor HighWatermark { get; }

    /// <summary>The largest batch that fits into the log.</summary>
    int BatchBytesMax => int.MaxValue;

    /// <summary>
    /// Appends one batch as leader, sets its leader epoch in place, and returns its base offset. Returns null if this node is no longer the
    /// leader, or the batch's base offset differs from the log end offset. Throws <see cref="IOException"/>, and appends nothing, if the
    /// disk fails.
    /// </summary>
    long? TryAppend(Memory<byte> batch);

    /// <summary>
    /// Reads about <paramref name="bytesMax"/> of whole batches, and at least the batch that contains <paramref name="offset"/>. Returns
    /// null at the log end offset and below the log start offset. The caller disposes the region. Throws <see cref="InvalidDataException"/>
    /// if the log is corrupt, and <see cref="IOException"/> if the disk fails.
    /// </summary>
    IByteRegion? Read(long offset, int bytesMax);

    /// <summary>The log's compaction mark, which changes when compaction removes a tombstone or a transaction marker.</summary>
    CompactionMark Mark => CompactionMark.None;

    /// <summary>Verifies transactional batches and markers before they are appended; null for a log without transactions.</summary>
    TransactionVerification? Transactions => null;

    /// <summary>Snapshots of the state at earlier offsets; null for a log without any.</summary>
    ILogSnapshots? Snapshots => null;
}
