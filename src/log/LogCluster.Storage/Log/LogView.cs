using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// An immutable snapshot of a log's offsets and segments. The log publishes a new view with each change, so readers never wait for an
/// append or see a partial one.
/// </summary>
public sealed class LogView
{
    /// <summary>The value of <c>FirstUnstableOffset</c> when no transaction is open.</summary>
    public const long NoOffset = long.MaxValue;

    internal LogView(
        LogSegment[] segments,
        long logStartOffset,
        long logEndOffset,
        long firstUnstableOffset,
        long lastAppendOffset,
        int lastAppendPosition
    )
    {
        Segments = segments;
        LogStartOffset = logStartOffset;
        LogEndOffset = logEndOffset;
        FirstUnstableOffset = firstUnstableOffset;
        ActiveSizeBytes = segments[^1].SizeBytes;
        ActiveLargestTimestamp = segments[^1].LargestTimestamp;
        LastAppendOffset = lastAppendOffset;
        LastAppendPosition = lastAppendPosition;
    }

    /// <summary>The first offset that can be read.</summary>
    public long LogStartOffset { get; }

    /// <summary>The first offset available on local disk. It exceeds the log start offset only in a tiered log.</summary>
    public long LocalStartOffset => Math.Max(LogStartOffset, BaseOffset);

    /// <summary>True if the oldest records exist only in the object store.</summary>
    public bool HasRemotePart => LogStartOffset < BaseOffset;

    /// <summary>The offset of the next record.</summary>
    public long LogEndOffset { get; }

    /// <summary>
    /// The first offset of the oldest transaction that is open or whose marker is not replicated; <see cref="NoOffset"/> if there is none.
    /// </summary>
    public long FirstUnstableOffset { get; }

    /// <summary>Returns the last stable offset, below which read_committed consumers may read (KIP-98).</summary>
    public long LastStableOffset(long highWatermark) => Math.Min(highWatermark, Math.Max(FirstUnstableOffset, LogStartOffset));

    /// <summary>Identifies the tombstones and transaction markers that compaction has removed from these segments.</summary>
    public CompactionMark Mark { get; internal init; } = CompactionMark.None;

    /// <summary>Whether the log contains no batch and no open transaction, not even below its log start offset.</summary>
    public bool IsEmpty => BaseOffset == LogEndOffset && FirstUnstableOffset == NoOffset;

    /// <summary>Estimates when the leader appended the last batch, in milliseconds since 1970. The estimate may be too early.</summary>
    public long LastWrittenMs => WrittenMsOf(Math.Max(0, IndexOf(LogEndOffset - 1)));

    /// <summary>The base offset of the active segment.</summary>
    public long ActiveBaseOffset => Segments[^1].BaseOffset;

    /// <summary>Returns the path of the segment file that contains an offset.</summary>
    public string FileOf(long offset) => Segments[Math.Max(0, IndexOf(offset))].Path;

    /// <summary>The segments by base offset; never empty. The last one is the active segment.</summary>
    internal LogSegment[] Segments { get; }

    internal int ActiveSizeBytes { get; }

    internal TimestampOffset ActiveLargestTimestamp { get; }

    /// <summary>The base offset of the last append. Waiting fetches read from there next, so they need no index.</summary>
    internal long LastAppendOffset { get; }

    internal int LastAppendPosition { get; }

    internal long BaseOffset => Segments[0].BaseOffset;

    internal int SizeOf(int segment) => segment == Segments.Length - 1 ? ActiveSizeBytes : Segments[segment].SizeBytes;

    internal TimestampOffset LargestTimestampOf(int segment) =>
        segment == Segments.Length - 1 ? ActiveLargestTimestamp : Segments[segment].Times.LastEntry;

    /// <summary>The largest timestamp of the segment, or the time of its last append when the batches have none.</summary>
    internal long NewestMsOf(int segment) =>
        LargestTimestampOf(segment).TimestampMs is var timestampMs and >= 0 ? timestampMs : Segments[segment].LastAppendMs;

    /// <summary>
    /// Returns a segment's time for local retention. It is capped at the last append time, so future timestamps cannot prevent deletion.
    /// </summary>
    internal long WrittenMsOf(int segment) => Math.Min(NewestMsOf(segment), Segments[segment].LastAppendMs);

    /// <summary>Returns the timestamp of a segment's first batch, or the segment's creation time if that batch has no timestamp.</summary>
    internal long OldestMsOf(int segment) =>
        Segments[segment].FirstTimestampMs is var timestampMs and >= 0 ? timestampMs : Segments[segment].CreatedMs;

    /// <summary>Returns the total size of the sealed segments, starting with the segment that contains this offset.</summary>
    public long SealedBytesFrom(long offset) => Segments[Math.Max(0, IndexOf(offset))..^1].Sum(segment => (long)segment.SizeBytes);

    /// <summary>Estimates the mean stored size of the local records from this offset on, from the offset index; 0 without any.</summary>
    public double MeanBytesFrom(long offset)
    {
        var segment = Segments[Math.Max(0, IndexOf(offset))];
        var first = (Offset: segment.BaseOffset, Position: 0);
        if (offset > first.Offset && segment.TryLease())
        {
            first = segment.Offsets.UnconfirmedEntryFor(offset) is { Position: > 0 } entry ? entry : first;
            segment.Release();
        }

        return Math.Max(0.0, SealedBytesFrom(offset) + ActiveSizeBytes - first.Position) / Math.Max(1, LogEndOffset - first.Offset);
    }

    /// <summary>Returns a segment's end offset: the next segment's base offset, or the log end offset.</summary>
    public long EndOffsetOf(int segment) => segment == Segments.Length - 1 ? LogEndOffset : Segments[segment + 1].BaseOffset;

    /// <summary>The index of the segment whose range contains the offset; -1 when all segments start above it.</summary>
    internal int IndexOf(long offset)
    {
        var low = 0;
        var high = Segments.Length - 1;
        while (low <= high)
        {
            var middle = (low + high) >>> 1;
            if (Segments[middle].BaseOffset <= offset)
                low = middle + 1;
            else
                high = middle - 1;
        }

        return high;
    }
}
