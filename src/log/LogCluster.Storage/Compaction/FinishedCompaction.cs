using System.Runtime.CompilerServices;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage.Compaction;

/// <summary>
/// Removes the records of one log that their queue has acknowledged, wherever they lie. Offsets do not change, and appends and reads
/// continue.
/// <para>
/// It goes through the segments, oldest first. It measures the finished part of each, and rewrites it if that is large enough. A small
/// remainder joins the next segment that is rewritten. It remembers its measurements, so a segment in which nothing has been finished
/// since is not read again. Not thread-safe.
/// </para>
/// </summary>
/// <param name="damaged">Receives the offset of a damaged batch that ended a run.</param>
public sealed class FinishedCompaction(PartitionLog log, Action<long> damaged)
{
    /// <summary>A segment is rewritten when so much of it is finished. A copy then writes no more than it frees.</summary>
    private const double FinishedShareMin = 0.5;

    private const double UrgentFinishedShareMin = 0.25;

    private readonly ConditionalWeakTable<LogSegment, Measurement> _measured = [];

    /// <summary>A smaller segment is not worth a roll, nor a file of its own.</summary>
    public static int SmallSegmentBytes => Knob.Of(1 << 20);

    /// <summary>The bytes that all runs have removed.</summary>
    public long FreedBytes { get; private set; }

    /// <summary>
    /// Deletes the first segments if all their records are acknowledged, for as long as the disk is short of space. That needs no room and
    /// no read. Throws <see cref="IOException"/>.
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
    /// Rewrites the segments from the first open record on. Yields after each step with the number of bytes that it read, so that the
    /// caller may pause or stop. Throws <see cref="IOException"/>, and <see cref="InvalidDataException"/> for a damaged log. It leaves a
    /// tiered log alone, whose segments must end where their copies do.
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
        /// A replica that copies the log learns the leader epochs from its batches. With other epochs than the queue knows, its log would
        /// look truncated.
        /// </summary>
        public bool KeepsHeader(in RecordBatchHeader batch) => _epochStarts.Contains(batch.BaseOffset);

        /// <summary>An estimate, because the records of a batch are compressed together.</summary>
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

/// <summary>The records of a log that no leader of their queue will deliver again. Immutable.</summary>
public interface IFinishedRecords
{
    /// <summary>All records below this offset are acknowledged.</summary>
    long StartOffset { get; }

    /// <summary>Nothing here counts from this offset on: the log may have other records there than the queue has seen.</summary>
    long EndOffsetIn(PartitionLog log);

    bool Contains(in RecordView record);

    /// <summary>A number that grows whenever a record between these offsets is acknowledged. With 0 none is.</summary>
    long ProgressWithin(long firstOffset, long endOffset);
}

/// <summary>Says which acknowledged records a <see cref="FinishedCompaction"/> may remove now.</summary>
/// <param name="KeptAfterMs">Records with a later timestamp stay, unless the disk is short of space.</param>
/// <param name="IsShortOfSpace">Asked before each segment.</param>
/// <param name="RoomBytes">Returns how large the copy of a segment may be.</param>
public sealed record FinishedLimits(long HighWatermark, long WallClockMs, long KeptAfterMs, Func<bool> IsShortOfSpace, Func<long> RoomBytes)
{
    /// <summary>A smaller active segment stays as it is.</summary>
    public int ActiveBytesMin { get; init; } = FinishedCompaction.SmallSegmentBytes;
}
