using System.Runtime.InteropServices;

namespace LogCluster.Storage;

/// <summary>The checkpointed offsets and other options for opening a log. The defaults are safe for any log, but slow.</summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct LogOpenOptions
{
    /// <summary>The log start offset from its checkpoint. The first segment may start below or above it.</summary>
    public long LogStartOffset { get; init; }

    /// <summary>True if the log start offset checkpoint has an entry for this log.</summary>
    public bool HasLogStartOffset { get; init; }

    /// <summary>True if the log start offset checkpoint is corrupt. The oldest leader epoch then provides the log start offset.</summary>
    public bool IsLogStartOffsetLost { get; init; }

    /// <summary>
    /// True if the log may start in the object store, before its first local segment. The topic settings arrive later; if they disable
    /// tiering, the log start offset then moves to the first segment.
    /// </summary>
    public bool MayBeTiered { get; init; }

    /// <summary>
    /// True if the log flushes each new leader epoch before its first batch, so that recovery can verify the epoch of every batch. That
    /// costs two flushes per leader change, so only the metadata log does it.
    /// </summary>
    public bool HasDurableEpochs { get; init; }

    /// <summary>The offset below which the log was durable. Crash recovery starts at the segment that contains it.</summary>
    public long RecoveryPoint { get; init; }

    /// <summary>The checkpointed high watermark, which the log is known to have reached.</summary>
    public long HighWatermark { get; init; }

    /// <summary>
    /// The offset from the cleaner's checkpoint. Below it the log was compacted, so segments may have lost their last batches. Null for a
    /// log that this replica has never compacted; it may still be a copy of a compacted one.
    /// </summary>
    public long? CompactedOffset { get; init; }

    /// <summary>The starting value for new compaction mark ids, which must be unique across all replicas and restarts.</summary>
    public long MarkIdBase { get; init; }

    /// <summary>Whether the last process closed the log, so that it needs no recovery.</summary>
    public bool WasCleanlyClosed { get; init; }

    /// <summary>
    /// True if no other node has these records and none may be lost. Opening then truncates only a torn write from a crash. For any other
    /// corruption, it throws <see cref="InvalidDataException"/> and changes nothing.
    /// </summary>
    public bool IsOnlyCopy { get; init; }

    /// <summary>
    /// True if the caller restores truncated records from elsewhere, so that opening may truncate the log at any corrupt batch. Otherwise
    /// it truncates only a torn write, and throws <see cref="CorruptLogException"/> for other corruption.
    /// </summary>
    public bool IsRestorable { get; init; }

    /// <summary>The current wall clock time, for expiring idle producers.</summary>
    public long WallClockMs { get; init; }
}
