using System.Runtime.InteropServices;
using LogCluster.Core;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Replication.InSync;

/// <summary>A replica's fetch of one partition.</summary>
/// <param name="BrokerEpoch">-1 from a broker that does not send it (Fetch before version 15).</param>
/// <param name="CurrentEpoch">The leader epoch that the replica knows; <c>LeaderEpoch.None</c> skips the check.</param>
/// <param name="LastFetchedEpoch">The epoch of the replica's last record; none from a replica that does not truncate by epochs.</param>
/// <param name="Offset">The end of the replica's log.</param>
/// <param name="LacksSpace">The replica asks for no bytes, because its disk is full. It must not join the ISR.</param>
/// <param name="SentAfterMs">
/// The earliest time at which the replica can have sent the fetch, on the leader's monotonic clock; null if unknown.
/// </param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct ReplicaFetch(
    NodeId Replica,
    long BrokerEpoch,
    LeaderEpoch CurrentEpoch,
    LeaderEpoch LastFetchedEpoch,
    long Offset,
    long LogStartOffset,
    bool LacksSpace = false,
    long? SentAfterMs = null
)
{
    /// <summary>The end of the replica's flushed records, if it fetches during a flush; otherwise null.</summary>
    public long? DurableOffset { get; init; }

    /// <summary>The replica's checkpointed log start offset, if that is below <see cref="LogStartOffset"/>; otherwise null.</summary>
    public long? DurableStartOffset { get; init; }

    /// <summary>The offset below which this fetch acknowledges that all records are deleted.</summary>
    public long AcknowledgedStartOffset => DurableStartOffset ?? LogStartOffset;

    /// <summary>The offset below which this fetch acknowledges all records.</summary>
    public long AcknowledgedOffset => Math.Min(Offset, DurableOffset ?? Offset);
}

/// <summary>Where a follower's next fetch begins, and from which leader it fetches.</summary>
/// <param name="Offset">The end of the follower's log.</param>
/// <param name="LastFetchedEpoch">The epoch of the follower's last record; none with an empty log.</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct FollowerPosition(
    NodeId Leader,
    LeaderEpoch Epoch,
    long Offset,
    LeaderEpoch LastFetchedEpoch,
    long LogStartOffset,
    long HighWatermark
);

/// <summary>A leader's response to a follower's fetch of one partition.</summary>
/// <param name="FetchOffset">The offset that the follower asked for.</param>
/// <param name="Records">Batches from there on; the last may be incomplete. The partition does not keep them.</param>
/// <param name="Diverging">Where the follower's log diverges from the leader's (KIP-595); there are no records then.</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct FetchedPartition(
    long FetchOffset,
    ReadOnlyMemory<byte> Records,
    long HighWatermark,
    long LogStartOffset,
    OffsetAndEpoch? Diverging
)
{
    /// <inheritdoc cref="PartitionRead.Mark"/>
    public CompactionMark? Mark { get; init; }

    /// <summary>The earliest wall clock time at which the follower can have sent its request, in milliseconds since 1970.</summary>
    public long RequestedAtMs { get; init; }
}

/// <summary>
/// The result of applying a leader's response. Errors: FENCED_LEADER_EPOCH when the replica does not follow in that epoch any more,
/// CORRUPT_MESSAGE, OFFSET_OUT_OF_RANGE when the follower has to compare the bounds of both logs, KAFKA_STORAGE_ERROR.
/// </summary>
/// <param name="TruncatedFrom">The end of the log before it was truncated; null when it was not.</param>
/// <param name="LostBelowHighWatermark">
/// How many committed records were truncated: only an unclean election, or disks that lost acknowledged records, can cause that.
/// </param>
/// <param name="IsSaved">The truncated records were copied to files beside the log.</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct FollowOutcome(
    ErrorCode Error,
    long? TruncatedFrom = null,
    long LostBelowHighWatermark = 0,
    bool IsSaved = false
);
