namespace LogCluster.Core;

/// <summary>An offset range that a log removed on purpose. Compaction and queues may remove only some records of the range.</summary>
/// <param name="WallClockMs">The time at which the node detected the removal, accurate to about a second.</param>
public sealed record RecordRemoval(RemovalCause Cause, long FromOffset, long EndOffset, long WallClockMs = 0)
{
    /// <summary>The cause of the removal, worded to complete a sentence in logs and tool output.</summary>
    public string Reason =>
        Cause switch
        {
            RemovalCause.Time => "their timestamps were older than retention.ms",
            RemovalCause.Size => "the log was larger than retention.bytes",
            RemovalCause.Request => "a client requested it with DeleteRecords",
            RemovalCause.Leader => "the leader had removed them",
            RemovalCause.Compaction => "compaction keeps only the last record of each key",
            RemovalCause.Space => "they were acknowledged, and disk space was low",
            _ => "the node no longer needed them",
        };
}

/// <summary>Why records were removed. The numbers are on the wire, and the names in lower case are labels of a metric.</summary>
public enum RemovalCause
{
    Time = 0,
    Size = 1,
    Request = 2,
    Leader = 3,
    Compaction = 4,

    /// <summary>A queue, an exchange or a share coordinator has trimmed its own log.</summary>
    Done = 5,

    /// <summary>Acknowledged queue messages were deleted early, to keep the disk from filling up.</summary>
    Space = 6,
}
