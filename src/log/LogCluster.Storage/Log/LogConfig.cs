using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// The settings of a topic that its logs need, with Kafka's names and defaults. Immutable: a log accepts a new value at any time and
/// applies it from the next append on.
/// </summary>
public sealed record LogConfig
{
    public static readonly LogConfig Default = new();

    /// <summary>segment.bytes: the size at which the active segment rolls.</summary>
    public int SegmentBytes { get; init; } = 1 << 30;

    /// <summary>
    /// segment.ms: the next batch starts a new segment when its timestamp is this much later than that of the segment's first batch.
    /// </summary>
    public long SegmentMs { get; init; } = 7L * 24 * 3600 * 1000;

    /// <summary>segment.jitter.ms: a segment rolls earlier by up to this time, so that not all logs roll at once.</summary>
    public long SegmentJitterMs { get; init; }

    /// <summary>segment.index.bytes: the limit of the offset index, and of the time index.</summary>
    public int IndexBytesMax { get; init; } = 10 << 20;

    /// <summary>index.interval.bytes: the number of log bytes between index entries.</summary>
    public int IndexIntervalBytes { get; init; } = 4096;

    internal IndexSettings Indexes => new(IndexIntervalBytes, IndexBytesMax);

    /// <summary>retention.ms: the age at which segments are deleted; -1 for no limit.</summary>
    public long RetentionMs { get; init; } = 7L * 24 * 3600 * 1000;

    /// <summary>retention.bytes: the partition size above which old segments are deleted; -1 for no limit.</summary>
    public long RetentionBytes { get; init; } = -1;

    /// <summary>Whether cleanup.policy includes "delete". Otherwise, only segments below the log start offset are deleted.</summary>
    public bool DeletesByRetention { get; init; } = true;

    /// <summary>Whether a segment's last append must also exceed <see cref="RetentionMs"/>, besides its record timestamps.</summary>
    public bool RetainsByAppendTime { get; init; }

    /// <summary>Whether retention depends on the log's <see cref="AppendTimes"/>.</summary>
    public bool ExpiresByAppendTime => RetainsByAppendTime && DeletesByRetention && RetentionMs >= 0;

    /// <summary>Whether cleanup.policy currently includes "compact".</summary>
    public bool Compacts { get; init; }

    /// <summary>min.cleanable.dirty.ratio: the uncompacted fraction of the log that triggers compaction.</summary>
    public double MinCleanableRatio { get; init; } = 0.5;

    /// <summary>min.compaction.lag.ms: younger records are not compacted.</summary>
    public long MinCompactionLagMs { get; init; }

    /// <summary>max.compaction.lag.ms: older records are compacted at once.</summary>
    public long MaxCompactionLagMs { get; init; } = long.MaxValue;

    /// <summary>delete.retention.ms: how long consumers can see a tombstone after its first compaction.</summary>
    public long DeleteRetentionMs { get; init; } = 24 * 3600 * 1000;

    /// <summary>flush.messages: flush when this many offsets are not durable; 1 flushes before each append returns.</summary>
    public long FlushMessages { get; init; } = long.MaxValue;

    /// <summary>flush.ms: how long appended records may remain unflushed.</summary>
    public long FlushMs { get; init; } = long.MaxValue;

    /// <summary>flush.policy=group: batches are acknowledged when the journal of the log directory has made them durable.</summary>
    public bool FlushesInGroups { get; init; }

    /// <summary>
    /// Selects the batches that must be durable before they are acknowledged, in a log that does not flush all of them. Null for none.
    /// </summary>
    public IFlushFilter? FlushFilter { get; init; }

    /// <summary>file.delete.delay.ms: how long the files of deleted segments stay under another name.</summary>
    public long FileDeleteDelayMs { get; init; } = 60_000;

    /// <summary>producer.id.expiration.ms: how long the state of an idle producer is retained.</summary>
    public int ProducerIdExpirationMs { get; init; } = 24 * 3600 * 1000;

    /// <summary>The tiered storage settings; null unless the topic sets remote.storage.enable and this node has an object store.</summary>
    public TierConfig? Tier { get; init; }

    public bool IsTiered => Tier is not null;
}

/// <summary>The tiered storage settings of a log (KIP-405). For each number, -1 means no limit.</summary>
/// <param name="LocalRetentionMs">local.retention.ms: the age at which the local copy of an uploaded segment is deleted.</param>
/// <param name="LocalRetentionBytes">
/// local.retention.bytes: a local copy is also deleted if this many local bytes remain without it.
/// </param>
/// <param name="CopyLagMs">remote.copy.lag.ms: the age at which a segment is uploaded (KIP-1241).</param>
/// <param name="CopyLagBytes">remote.copy.lag.bytes: a segment is also uploaded once this many bytes follow it.</param>
/// <param name="IsCopyDisabled">
/// remote.log.copy.disable: the object store is read-only, and local retention does not apply (KIP-950).
/// </param>
public sealed record TierConfig(long LocalRetentionMs, long LocalRetentionBytes, long CopyLagMs, long CopyLagBytes, bool IsCopyDisabled);

/// <summary>Selects the batches that a replica flushes before it acknowledges them. Thread-safe.</summary>
public interface IFlushFilter
{
    /// <summary>Returns whether the log must be flushed through this batch. Runs under the log's lock, and must not throw.</summary>
    bool RequiresFlush(in RecordBatchView batch);
}
