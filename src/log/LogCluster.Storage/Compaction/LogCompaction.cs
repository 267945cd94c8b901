using LogCluster.Storage.Segments;

namespace LogCluster.Storage.Compaction;

/// <summary>
/// Compacts one log (<c>cleanup.policy=compact</c>), retaining only the latest record of each key. The first pass maps each key in the
/// dirty range to its latest offset. The second pass rewrites all sealed segments up to the end of that range. Offsets do not change, and
/// appends and reads continue.
/// </summary>
/// <param name="seeds">The secret seeds of the key hash, which determine hash collisions.</param>
/// <param name="keysBytesMax">The memory for the keys of one run (<c>log.cleaner.dedupe.buffer.size</c>).</param>
public sealed class LogCompaction(PartitionLog log, CompactionRange range, (ulong, ulong) seeds, long keysBytesMax, long wallClockMs)
{
    /// <summary>Receives the offset of a corrupt batch that aborted the run. The log no longer serves that batch.</summary>
    public Action<long>? Damaged { get; init; }

    /// <summary>Returns the offset from which tombstones and markers must remain, because a follower has yet to fetch them.</summary>
    public Func<long> RetainedFromOffset { get; init; } = () => long.MaxValue;

    /// <summary>False removes only superseded and aborted records: no delete horizon is set or reached, and no producer expires.</summary>
    public bool IsClockTrusted { get; init; } = true;

    public long BytesRead { get; private set; }

    public long BytesWritten { get; private set; }

    /// <summary>
    /// Runs the compaction, and yields the bytes read in each step so that the caller can throttle or stop. Throws
    /// <see cref="IOException"/>, or <see cref="InvalidDataException"/> for a corrupt log; the log is then unchanged or partly compacted.
    /// </summary>
    public IEnumerable<int> Run()
    {
        var view = log.View;
        var segments = view.Segments.Where(segment => segment.BaseOffset < range.EndOffset).ToArray();
        using var leases = new SegmentLeases(segments);
        if (!leases.AreComplete)
            yield break;
        // The marker of a transaction may be in a later segment than its records.
        var aborted = view.Segments.SelectMany(segment => segment.Transactions.Entries).ToList();
        using var latest = new LatestOffsets(new KeyHash(seeds.Item1, seeds.Item2), keysBytesMax, range);
        foreach (var bytes in ReadKeys(latest, view, segments, new CompactedTransactions(aborted)))
            yield return bytes;
        if (latest.EndOffset == range.FirstDirtyOffset)
            yield break;
        var transactions = new CompactedTransactions(aborted);
        var (trustedMs, retentionMs) = IsClockTrusted ? (wallClockMs, log.Config.DeleteRetentionMs) : (0, long.MaxValue);
        var producers = log.GetActiveProducers(trustedMs).ToDictionary(producer => producer.ProducerId);
        using var compactor = new BatchCompactor(latest, producers, retentionMs, trustedMs) { RetainedFromOffset = RetainedFromOffset() };
        var check = new MergeCheck(log.Disk, compactor, new CompactedTransactions(aborted));
        foreach (
            var group in SegmentGroups.Of(
                [.. segments.Where(segment => segment.BaseOffset < latest.EndOffset)],
                range.EndOffset,
                log.Config
            )
        )
        {
            using var merge = new SegmentMerge(log, group, segment => Read(view, segment), transactions, compactor, wallClockMs);
            foreach (var bytes in merge.Run().Concat(check.Run(group, merge.Merged)))
                yield return bytes;
            var removedEndOffset = compactor.TakeRemovedEndOffset();
            // A follower has begun to fetch during this run. The next run retains its tombstones.
            if (removedEndOffset > RetainedFromOffset())
                yield break;
            BytesRead += group.Sum(segment => (long)segment.SizeBytes);
            BytesWritten += merge.Merged.SizeBytes;
            // This fails after a concurrent truncation, segment deletion, move or cleanup.policy change. The next run rereads the log.
            if (!log.Swaps.TryReplace(group, merge.Merged, range.Truncations, removedEndOffset: removedEndOffset))
                yield break;
            // Otherwise the disk would need room for a second copy of the whole log.
            leases.Release(group);
        }

        log.Swaps.OnCompacted(latest.EndOffset, range.Truncations);
    }

    /// <summary>
    /// Reads a segment's batches. Throws on corruption, because a wrong key or offset would remove valid records elsewhere.
    /// </summary>
    internal static IEnumerable<BatchReader> Read(PartitionLog log, LogView view, LogSegment segment, Action<long>? damaged)
    {
        using var checker = new BatchChecker(view, view.IndexOf(segment.BaseOffset), 0, segment.BaseOffset, log.LeaderEpochs);
        while (checker.MoveNext())
            yield return checker.Current;
        if (!checker.IsDamaged)
            yield break;
        var offset = checker.NextOffset!.Value;
        if (log.Swaps.Contains(segment))
        {
            segment.OnDamaged();
            damaged?.Invoke(offset);
        }

        throw new InvalidDataException($"{segment.Path} is damaged at offset {offset}");
    }

    private IEnumerable<BatchReader> Read(LogView view, LogSegment segment) => Read(log, view, segment, Damaged);

    private IEnumerable<int> ReadKeys(LatestOffsets latest, LogView view, LogSegment[] segments, CompactedTransactions transactions)
    {
        for (var i = 0; i < segments.Length; i++)
        {
            var nextBase = i + 1 < segments.Length ? segments[i + 1].BaseOffset : range.EndOffset;
            if (nextBase <= range.FirstDirtyOffset)
                continue;
            foreach (var reader in Read(view, segments[i]))
            {
                if (!TryAddKeys(latest, reader.View, transactions))
                    yield break;
                yield return reader.Header.SizeBytes;
            }

            latest.EndOffset = nextBase;
        }
    }

    /// <summary>Adds a batch's keys to the offset map. Returns false if the map is full.</summary>
    private bool TryAddKeys(LatestOffsets latest, in RecordBatchView batch, CompactedTransactions transactions)
    {
        if (!transactions.IsObsolete(batch, out _) && !batch.Header.IsControl && batch.Header.LastOffset >= range.FirstDirtyOffset)
        {
            using var records = new RecordReader(batch);
            while (records.MoveNext())
            {
                if (!records.Current.Key.IsNull && records.Current.Offset >= range.FirstDirtyOffset)
                {
                    var hasRoom = latest.TryAdd(records.Current.Key.Span, records.Current.Offset);
                    if (!hasRoom)
                    {
                        // The next run resumes inside this batch, which may contain more keys than fit into the map.
                        latest.EndOffset = records.Current.Offset;
                        return false;
                    }
                }
            }
        }

        latest.EndOffset = Math.Max(latest.EndOffset, batch.Header.NextOffset);
        return true;
    }
}

/// <summary>Leases segments, so that their files are not deleted while compaction reads them.</summary>
internal sealed class SegmentLeases : IDisposable
{
    private readonly HashSet<LogSegment> _leased;

    public SegmentLeases(LogSegment[] segments)
    {
        _leased = [.. segments.TakeWhile(segment => segment.TryLease())];
        AreComplete = _leased.Count == segments.Length;
    }

    /// <summary>True if every segment was leased; false if the log has already removed one.</summary>
    public bool AreComplete { get; }

    /// <summary>Releases the leases of these segments, so that their files can be deleted.</summary>
    public void Release(LogSegment[] segments)
    {
        foreach (var segment in segments.Where(_leased.Remove))
            segment.Release();
    }

    public void Dispose() => Release([.. _leased]);
}

/// <summary>
/// Groups adjacent segments that fit into one compacted segment. Without merging, a log would accumulate thousands of tiny segments.
/// </summary>
internal static class SegmentGroups
{
    /// <summary>
    /// The maximum group size, because the swap briefly opens all files of a group. The next compaction merges the results further.
    /// </summary>
    private static int SegmentsMax => Knob.Of(64, min: 2);

    public static IEnumerable<LogSegment[]> Of(LogSegment[] segments, long endOffset, LogConfig config)
    {
        for (var from = 0; from < segments.Length; )
        {
            var (to, sizeBytes) = (from + 1, (long)segments[from].SizeBytes);
            while (
                to < segments.Length
                && to - from < SegmentsMax
                && sizeBytes + segments[to].SizeBytes <= config.SegmentBytes
                && EndOf(to) - segments[from].BaseOffset <= int.MaxValue
            )
            {
                sizeBytes += segments[to++].SizeBytes;
            }

            yield return segments[from..to];
            from = to;
        }

        long EndOf(int index) => index + 1 < segments.Length ? segments[index + 1].BaseOffset : endOffset;
    }
}
