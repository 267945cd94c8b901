using System.Runtime.CompilerServices;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage.Compaction;

/// <summary>
/// Removes acknowledged ("finished") records from anywhere in a queue's log. Offsets do not change, and appends and reads continue.
/// <para>
/// It measures the acknowledged fraction of each segment, oldest first, and rewrites the segment if that fraction is large enough. A small
/// remaining segment is merged into the next rewrite. Measurements are cached, so a segment without new acknowledgements is not reread. Not
/// thread-safe.
/// </para>
/// </summary>
/// <param name="damaged">Receives the offset of a corrupt batch that aborted a run.</param>
public sealed class FinishedCompaction(PartitionLog log, Action<long> damaged)
{
    /// <summary>
    /// The acknowledged fraction at which a segment is rewritten. The rewrite then frees at least as many bytes as it writes.
    /// </summary>
    private const double FinishedShareMin = 0.5;

    private const double UrgentFinishedShareMin = 0.25;

    private readonly ConditionalWeakTable<LogSegment, Measurement> _measured = [];

    /// <summary>The size below which an active segment is not rolled, and a sealed segment is merged into the next rewrite.</summary>
    public static int SmallSegmentBytes => Knob.Of(1 << 20);

    /// <summary>The bytes that all runs have removed.</summary>
    public long FreedBytes { get; private set; }

    /// <summary>
    /// Deletes the oldest fully acknowledged segments while disk space is low. This requires no free space and no reads. Throws
    /// <see cref="IOException"/>.
    /// </summary>
    public void DeleteFirstSegments(IFinishedRecords finished, FinishedLimits limits)
    {
        while (limits.IsShortOfSpace())
        {
            var (view, sizeBytes) = (log.View, log.SizeBytes);
            var endOffset = view.EndOffsetOf(0);
            if (endOffset > Math.Min(finished.StartOffset, EndOffsetOf(finished, limits)) || IsSmallAndActive(view, 0, limits))
                return;
            _ = log.Retention.AdvanceLogStartOffset(endOffset, RemovalCause.Space);
            if (log.Retention.DeleteOldSegments(limits.HighWatermark, limits.WallClockMs) == 0)
                return;
            FreedBytes += Math.Max(0, sizeBytes - log.SizeBytes);
        }
    }

    /// <summary>
    /// Rewrites segments, starting at the first unacknowledged record. Yields the bytes read in each step, so that the caller can throttle
    /// or stop. Skips tiered logs, whose segment boundaries must match the remote segments. Throws <see cref="IOException"/>, or
    /// <see cref="InvalidDataException"/> for a corrupt log.
    /// </summary>
    public IEnumerable<int> Run(IFinishedRecords finished, FinishedLimits limits)
    {
        if (log.Config.IsTiered)
            yield break;
        var truncations = log.Swaps.Truncations;
        var rule = new Rule(finished, EndOffsetOf(finished, limits), log.LeaderEpochs);
        for (var offset = Math.Max(finished.StartOffset, log.LocalStartOffset); offset < rule.EndOffset && !log.IsMoving; )
        {
            var isShort = limits.IsShortOfSpace();
            var view = log.View;
            var index = Math.Max(0, view.IndexOf(offset));
            var (segment, endOffset) = (view.Segments[index], view.EndOffsetOf(index));
            var isActive = index == view.Segments.Length - 1;
            var isOld = !isActive && view.NewestMsOf(index) <= limits.KeptAfterMs;
            if (endOffset <= offset || !(isOld || isShort) || IsSmallAndActive(view, index, limits))
                yield break;
            foreach (var bytes in Measure(view, index, rule))
                yield return bytes;
            if (IsWorthRewriting(segment, view.SizeOf(index), isShort, limits))
            {
                if (isActive)
                {
                    log.Roll(limits.WallClockMs);
                    continue;
                }

                // The last stable offset is not there yet, so the segment may still be truncated.
                if (endOffset > log.LastStableOffset(limits.HighWatermark))
                    yield break;
                var cause = isOld ? RemovalCause.Done : RemovalCause.Space;
                foreach (var bytes in Rewrite(view, index, rule, (truncations, cause, limits.WallClockMs)))
                    yield return bytes;
            }

            offset = endOffset;
        }
    }

    private static bool IsSmallAndActive(LogView view, int index, FinishedLimits limits) =>
        index == view.Segments.Length - 1 && view.SizeOf(index) < limits.ActiveBytesMin;

    private long EndOffsetOf(IFinishedRecords finished, FinishedLimits limits) =>
        Math.Min(finished.EndOffsetIn(log), log.LastStableOffset(limits.HighWatermark));

    private bool IsWorthRewriting(LogSegment segment, int sizeBytes, bool isShort, FinishedLimits limits) =>
        _measured.TryGetValue(segment, out var measured)
        && measured.FinishedBytes > 0
        && measured.FinishedBytes >= sizeBytes * (isShort ? UrgentFinishedShareMin : FinishedShareMin)
        && sizeBytes - measured.FinishedBytes <= limits.RoomBytes();

    private IEnumerable<int> Measure(LogView view, int index, Rule rule)
    {
        var segment = view.Segments[index];
        var progress = rule.Finished.ProgressWithin(segment.BaseOffset, Math.Min(view.EndOffsetOf(index), rule.EndOffset));
        if (progress == (_measured.TryGetValue(segment, out var known) ? known.Progress : 0))
            yield break;
        using var leases = new SegmentLeases([segment]);
        if (!leases.AreComplete)
            yield break;
        var finishedBytes = 0L;
        foreach (var reader in LogCompaction.Read(log, view, segment, damaged))
        {
            finishedBytes += rule.FinishedBytesOf(reader.View);
            yield return reader.Header.SizeBytes;
        }

        _measured.AddOrUpdate(segment, new(progress, finishedBytes));
    }

    private IEnumerable<int> Rewrite(LogView view, int index, Rule rule, (int Truncations, RemovalCause Cause, long WallClockMs) run)
    {
        var endOffset = view.EndOffsetOf(index);
        var joinsPrevious =
            index > 0 && view.SizeOf(index - 1) < SmallSegmentBytes && endOffset - view.Segments[index - 1].BaseOffset <= int.MaxValue;
        var group = view.Segments[(joinsPrevious ? index - 1 : index)..(index + 1)];
        using var leases = new SegmentLeases(group);
        if (!leases.AreComplete)
            yield break;
        if (log.RecoveryPoint < endOffset)
            log.Flush();
        var aborted = group.SelectMany(segment => segment.Transactions.Entries).ToList();
        var producers = log.GetActiveProducers(run.WallClockMs).ToDictionary(producer => producer.ProducerId);
        // The log has no tombstones that expire, and all its markers stay.
        using var compactor = new BatchCompactor(rule, producers, deleteRetentionMs: long.MaxValue, run.WallClockMs);
        using var merge = new SegmentMerge(
            log,
            group,
            segment => LogCompaction.Read(log, view, segment, damaged),
            new(aborted) { IsPartial = true },
            compactor,
            run.WallClockMs
        );
        var check = new MergeCheck(log.Disk, compactor, new(aborted) { IsPartial = true });
        foreach (var bytes in merge.Run().Concat(check.Run(group, merge.Merged)))
            yield return bytes;
        var freedBytes = group.Sum(segment => (long)segment.SizeBytes) - merge.Merged.SizeBytes;
        if (!log.Swaps.TryReplace(group, merge.Merged, run.Truncations, isByKey: false))
            yield break;
        FreedBytes += freedBytes;
        log.Retention.Removals.Add(run.Cause, view.Segments[index].BaseOffset, endOffset);
    }

    private sealed record Measurement(long Progress, long FinishedBytes);

    private sealed class Rule(IFinishedRecords finished, long endOffset, LeaderEpochHistory epochs) : ICompactionRule
    {
        private readonly HashSet<long> _epochStarts = [.. epochs.Entries.Select(epoch => epoch.StartOffset)];

        public IFinishedRecords Finished => finished;

        public long EndOffset => endOffset;

        public bool Keeps(in RecordView record, bool isOver) => !finished.Contains(record);

        /// <summary>
        /// Retains the first batch of each leader epoch, because followers derive their epoch history from the batches. With different
        /// epochs, the queue would treat a follower's log as truncated.
        /// </summary>
        public bool KeepsHeader(in RecordBatchHeader batch) => _epochStarts.Contains(batch.BaseOffset);

        /// <summary>
        /// Estimates the acknowledged bytes in a batch. An exact value is impossible, because its records are compressed together.
        /// </summary>
        public long FinishedBytesOf(in RecordBatchView batch)
        {
            var (finishedBytes, allBytes) = (0L, 0L);
            using var records = new RecordReader(batch);
            while (!batch.Header.IsControl && records.MoveNext())
            {
                var record = records.Current;
                allBytes += record.BodySizeBytes;
                finishedBytes += record.Offset < endOffset && finished.Contains(record) ? record.BodySizeBytes : 0;
            }

            return finishedBytes == 0 ? 0 : (long)((double)finishedBytes / allBytes * batch.SizeBytes);
        }
    }
}

/// <summary>The set of acknowledged records in a queue's log, which no leader will redeliver. Immutable.</summary>
public interface IFinishedRecords
{
    /// <summary>All records below this offset are acknowledged.</summary>
    long StartOffset { get; }

    /// <summary>
    /// Returns the offset below which this set is valid for the log. Beyond it, the log may differ from what the queue has read.
    /// </summary>
    long EndOffsetIn(PartitionLog log);

    bool Contains(in RecordView record);

    /// <summary>Returns a counter that increases whenever a record in this offset range is acknowledged; 0 if none is.</summary>
    long ProgressWithin(long firstOffset, long endOffset);
}

/// <summary>Limits the acknowledged records that a <see cref="FinishedCompaction"/> may remove.</summary>
/// <param name="KeptAfterMs">Records with a later timestamp are retained, unless disk space is low.</param>
/// <param name="IsShortOfSpace">Returns whether disk space is low. Called before each segment.</param>
/// <param name="RoomBytes">Returns the disk space available for a rewritten segment.</param>
public sealed record FinishedLimits(long HighWatermark, long WallClockMs, long KeptAfterMs, Func<bool> IsShortOfSpace, Func<long> RoomBytes)
{
    /// <summary>The minimum size at which the active segment may be rewritten or deleted.</summary>
    public int ActiveBytesMin { get; init; } = FinishedCompaction.SmallSegmentBytes;
}
