namespace LogCluster.Storage.Checkpoints;

/// <summary>
/// Identifies the tombstones and transaction markers that compaction has removed from a log. A replica or cache that has read a part of
/// the log uses the mark to decide whether it can continue (docs/internals/replication.md#refetch-after-compaction). Immutable.
/// </summary>
/// <param name="EndOffset">No tombstone or marker was removed at or above this offset.</param>
/// <param name="Id">Changes with each removal. Two replicas share an id only if one log is a copy of the other.</param>
public sealed record CompactionMark(long EndOffset, long Id)
{
    /// <summary>The mark of a log from which nothing was removed.</summary>
    public static CompactionMark None { get; } = new(0, 0);

    /// <summary>
    /// Creates a compaction mark from the fields of a response. Returns null if they are absent, as in responses from Kafka.
    /// </summary>
    public static CompactionMark? FromWire(long endOffset, long id) => endOffset < 0 ? null : new(endOffset, id);

    /// <summary>Returns whether a reader may have a record whose tombstone or marker this log no longer contains.</summary>
    /// <param name="nextOffset">The offset below which the reader has read all records.</param>
    /// <param name="previous">The mark of the log at the reader's previous read; null if it is unknown.</param>
    public bool Invalidates(long nextOffset, CompactionMark? previous) => nextOffset > 0 && nextOffset < EndOffset && this != previous;
}
