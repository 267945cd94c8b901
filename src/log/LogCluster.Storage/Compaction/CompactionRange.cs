using System.Runtime.InteropServices;

namespace LogCluster.Storage.Compaction;

/// <summary>The offset range of a log that is eligible for compaction. It covers whole segments, and never the active segment.</summary>
/// <param name="FirstDirtyOffset">The first offset that has not been compacted yet.</param>
/// <param name="EndOffset">The base offset of the first segment that is not yet eligible.</param>
/// <param name="DirtyRatio">The share of bytes in these segments that were not compacted yet.</param>
/// <param name="IsOverdue">True when a record has waited longer than <c>max.compaction.lag.ms</c>.</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct CompactionRange(long FirstDirtyOffset, long EndOffset, double DirtyRatio, bool IsOverdue)
{
    /// <summary>
    /// The log's truncation count when the range was calculated. A later truncation invalidates the range, because it may remove a key's
    /// latest record.
    /// </summary>
    internal int Truncations { get; init; }

    /// <summary>
    /// Finds the range that can be compacted. Returns null if there is none, the log lacks <c>cleanup.policy=compact</c>, or it is being
    /// moved or refetched. Excludes unflushed records, because a power failure could lose a key's latest record after its older records
    /// were removed. Also excludes records above the last stable offset, whose transactions may still abort.
    /// </summary>
    public static CompactionRange? Find(PartitionLog log, long highWatermark, long wallClockMs)
    {
        var truncations = log.Swaps.Truncations;
        var (view, config, compactedOffset) = (log.View, log.Config, log.CompactedOffset ?? 0);
        if (!config.Compacts || !log.IsUsable || log.IsMoving || log.Marks.RequiresRefetch || log.UnknownOutcomes is not null)
            return null;
        var stableOffset = Math.Min(view.LastStableOffset(highWatermark), log.RecoveryPoint);
        var firstDirty = Math.Max(compactedOffset, view.BaseOffset);
        var (cleanBytes, dirtyBytes, endOffset, isOverdue) = (0L, 0L, firstDirty, false);
        for (var i = 0; i < view.Segments.Length - 1 && view.EndOffsetOf(i) <= stableOffset; i++)
        {
            var isDirty = view.EndOffsetOf(i) > firstDirty;
            if (isDirty && config.MinCompactionLagMs > 0 && wallClockMs - view.NewestMsOf(i) < config.MinCompactionLagMs)
                break;
            endOffset = Math.Max(endOffset, view.EndOffsetOf(i));
            if (isDirty)
                dirtyBytes += view.SizeOf(i);
            else
                cleanBytes += view.SizeOf(i);
            isOverdue |=
                isDirty && config.MaxCompactionLagMs < long.MaxValue && wallClockMs - view.OldestMsOf(i) > config.MaxCompactionLagMs;
        }

        return dirtyBytes == 0
            ? null
            : new CompactionRange(firstDirty, endOffset, (double)dirtyBytes / (cleanBytes + dirtyBytes), isOverdue)
            {
                Truncations = truncations,
            };
    }
}
