using System.Runtime.InteropServices;

namespace LogCluster.Storage.Compaction;

/// <summary>Which part of a log can be compacted now. Only whole segments are, and never the active one.</summary>
/// <param name="FirstDirtyOffset">Everything below was compacted before.</param>
/// <param name="EndOffset">The base offset of the first segment that has to wait.</param>
/// <param name="DirtyRatio">The share of bytes in these segments that were not compacted yet.</param>
/// <param name="IsOverdue">True when a record has waited longer than <c>max.compaction.lag.ms</c>.</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct CompactionRange(long FirstDirtyOffset, long EndOffset, double DirtyRatio, bool IsOverdue)
{
    /// <summary>
    /// How often the log was truncated before. Another truncation makes the range worthless: it may remove the latest record of a key.
    /// </summary>
    internal int Truncations { get; init; }

    /// <summary>
    /// Finds the part of a log that can be compacted. Null when there is nothing to compact, for a log without
    /// <c>cleanup.policy=compact</c>, and while the log moves or is refetched. Records that are not durable have to wait: a power loss
    /// could take the latest record of a key after its older ones were removed. So do those above the last stable offset, whose
    /// transactions may still be aborted.
    /// </summary>
    public static CompactionRange? Find(PartitionLog log, long highWatermark, long wallClockMs)
    {
        var truncations = log.Swaps.Truncations;
        var (view, config, compactedOffset) = (log.View, log.Config, log.CompactedOffset ?? 0);
        if (!config.Compacts || !log.IsUsable || log.IsMoving || log.Marks.RequiresRefetch)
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
