using System.Runtime.InteropServices;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// Decides which segments a log can delete: by time, by size, and below the log start offset. Pure, except that it reads the log.
/// </summary>
internal static class RetentionPolicy
{
    /// <summary>The maximum number of segments deleted in one step, which opens all their files for readers and blocks appends.</summary>
    public static int SegmentsPerStepMax => Knob.Of(16);

    /// <summary>
    /// Returns how many of the oldest segments one step may delete, up to the high watermark. The count includes the active segment if all
    /// its batches are expired or below the log start offset; the log must then roll first.
    /// </summary>
    public static int CountDeletable(LogView view, AppendTimes appends, LogConfig config, long highWatermark, long wallClockMs)
    {
        var count = 0;
        if (config.DeletesByRetention && config.RetentionMs >= 0)
            count = CountWhile(view, 0, highWatermark, index =>
                IsExpired(view, index, appends, config, wallClockMs) && wallClockMs - ConfirmedLastUseMs(view, index) > config.RetentionMs
            );
        if (config.DeletesByRetention && config.RetentionBytes >= 0)
        {
            var excessBytes = SizeBytes(view, count) - config.RetentionBytes;
            count = CountWhile(view, count, highWatermark, index => (excessBytes -= view.SizeOf(index)) >= 0);
        }

        return CountWhile(view, count, highWatermark, index => view.EndOffsetOf(index) <= view.LogStartOffset);
    }

    /// <summary>
    /// Returns whether a segment exceeds <c>retention.ms</c>. Producers choose the timestamps, so old timestamps alone would delete a
    /// backfill minutes after its acknowledgement.
    /// </summary>
    public static bool IsExpired(LogView view, int index, AppendTimes appends, LogConfig config, long wallClockMs) =>
        config.RetentionMs >= 0
        && wallClockMs - view.NewestMsOf(index) > config.RetentionMs
        && (!config.RetainsByAppendTime || wallClockMs - appends.LastOf(view, index) > config.RetentionMs);

    /// <summary>
    /// Returns the time at which the oldest segment's timestamps expire, or <see cref="MaintenanceDeadlines.Never"/>. Returns 0 if the size
    /// limit or log start offset already allows deletion.
    /// </summary>
    public static long DueMs(LogView view, LogConfig config)
    {
        if (view.SizeOf(0) + (view.Segments.Length - 1) == 0)
            return MaintenanceDeadlines.Never;
        if (view.EndOffsetOf(0) <= view.LogStartOffset)
            return 0;
        if (config.IsTiered)
            return MaintenanceDeadlines.Never;
        if (config.DeletesByRetention && config.RetentionBytes >= 0 && SizeBytes(view) - config.RetentionBytes >= view.SizeOf(0))
            return 0;
        return config.DeletesByRetention && config.RetentionMs >= 0
            ? MaintenanceDeadlines.After(view.NewestMsOf(0) + 1, config.RetentionMs)
            : MaintenanceDeadlines.Never;
    }

    /// <summary>
    /// The equivalent of <see cref="CountDeletable"/> for a tiered log. Counts uploaded segments beyond local retention, and segments below
    /// the log start offset. The leader enforces total retention by advancing that offset.
    /// </summary>
    /// <param name="copiedEndOffset">See <see cref="LogTier.CopiedEndOffset"/>.</param>
    public static int CountEvictable(LogView view, TierConfig tier, long copiedEndOffset, long highWatermark, long wallClockMs)
    {
        var excessBytes = SizeBytes(view) - tier.LocalRetentionBytes;
        return CountWhile(view, 0, highWatermark, index =>
        {
            excessBytes -= view.SizeOf(index);
            var isExcess = tier.LocalRetentionBytes >= 0 && excessBytes >= 0;
            var isOld = tier.LocalRetentionMs >= 0 && wallClockMs - view.WrittenMsOf(index) > tier.LocalRetentionMs;
            return view.EndOffsetOf(index) <= view.LogStartOffset
                || (!tier.IsCopyDisabled && view.EndOffsetOf(index) <= copiedEndOffset && (isExcess || isOld));
        });
    }

    private static int CountWhile(LogView view, int from, long highWatermark, Predicate<int> isDeletable)
    {
        var count = from;
        while (
            count < Math.Min(view.Segments.Length, SegmentsPerStepMax)
            && view.SizeOf(count) + (view.Segments.Length - 1 - count) > 0
            && view.EndOffsetOf(count) <= highWatermark
            && isDeletable(count)
        )
        {
            count++;
        }

        return count;
    }

    /// <summary>
    /// Returns a segment's largest timestamp, verified against its batches. The time index has no checksum, and its corruption must not
    /// cause deletions.
    /// </summary>
    public static long ConfirmedLastUseMs(LogView view, int index)
    {
        var (segment, sizeBytes, known) = (view.Segments[index], view.SizeOf(index), view.LargestTimestampOf(index));
        if (sizeBytes == 0)
            return view.NewestMsOf(index);
        Span<byte> buffer = stackalloc byte[BatchWalker.BufferBytes];
        var found = LogReader.FindBatch(segment, sizeBytes, known.Offset, buffer);
        var from = found is { Error: ErrorCode.None, IsBehindSegment: false } ? found.Position : 0;
        var walker = new BatchWalker(segment.File, from, sizeBytes, buffer);
        // A confirmed entry covers only the batches up to its own, because the index may have lost its later entries.
        if (!walker.MoveNext() || walker.Current.MaxTimestampMs != known.TimestampMs)
            walker = new BatchWalker(segment.File, 0, sizeBytes, buffer);
        var largestMs = known.TimestampMs;
        while (walker.MoveNext())
            largestMs = Math.Max(largestMs, walker.Current.MaxTimestampMs);
        return largestMs >= 0 ? largestMs : segment.LastAppendMs;
    }

    public static long SizeBytes(LogView view, int from = 0)
    {
        var bytes = 0L;
        for (var i = from; i < view.Segments.Length; i++)
            bytes += view.SizeOf(i);
        return bytes;
    }
}

/// <summary>
/// A log's next maintenance deadlines; <see cref="Never"/> for tasks that it does not need. The high watermark may still prevent a due task
/// from changing anything.
/// </summary>
/// <param name="FlushMs">When to flush, by flush.ms or because segments were sealed. On the monotonic clock.</param>
/// <param name="RetentionMs">When the first segment can be deleted. On the wall clock, like the timestamps of its records.</param>
/// <param name="UnlinkMs">When the files of deleted segments can be unlinked. On the monotonic clock.</param>
/// <param name="HasProducers">Whether there are producers that will expire.</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct MaintenanceDeadlines(long FlushMs, long RetentionMs, long UnlinkMs, bool HasProducers)
{
    public const long Never = long.MaxValue;

    public static MaintenanceDeadlines None { get; } = new(Never, Never, Never, HasProducers: false);

    /// <summary>Adds a delay to a time. Returns <see cref="Never"/> if the sum would overflow.</summary>
    public static long After(long timeMs, long delayMs) => delayMs >= Never - Math.Max(timeMs, 0) ? Never : timeMs + delayMs;
}

/// <summary>
/// Tracks <c>file.delete.delay.ms</c> for deleted files. The delay starts at the first maintenance check, so code that deletes files needs
/// no monotonic clock. Requires its owner's lock.
/// </summary>
internal sealed class DeletionDelay(long delayMs)
{
    private long? _endMs;

    /// <summary>Returns the monotonic time at which the deletion delay expires. The first call starts the delay.</summary>
    public long EndMs(long monotonicMs) => _endMs ??= MaintenanceDeadlines.After(monotonicMs, delayMs);

    public bool IsOver(long monotonicMs) => EndMs(monotonicMs) <= monotonicMs;
}
