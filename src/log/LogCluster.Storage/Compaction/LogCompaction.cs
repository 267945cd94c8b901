using LogCluster.Storage.Segments;

namespace LogCluster.Storage.Compaction;

/// <summary>
/// Compacts one log (<c>cleanup.policy=compact</c>): of each key only the latest record stays. First it notes the latest offset of each key
/// in the part that was not compacted yet, and then it rewrites all sealed segments up to the end of that part. Offsets do not change.
/// Appends and reads continue meanwhile.
/// </summary>
/// <param name="seeds">Secret numbers that decide which keys share an entry by chance.</param>
/// <param name="keysBytesMax">The memory for the keys of one run (<c>log.cleaner.dedupe.buffer.size</c>).</param>
public sealed class LogCompaction(PartitionLog log, CompactionRange range, (ulong, ulong) seeds, long keysBytesMax, long wallClockMs)
{
    /// <summary>Receives the offset of a damaged batch that ended the run. The log serves that batch no more.</summary>
    public Action<long>? Damaged { get; init; }

    /// <summary>Returns the offset from which tombstones and markers must remain, because a follower has yet to fetch them.</summary>
    public Func<long> RetainedFromOffset { get; init; } = () => long.MaxValue;

    public long BytesRead { get; private set; }

    public long BytesWritten { get; private set; }

    /// <summary>
    /// Yields after each step with the number of bytes that it read, so that the caller may pause or stop. Throws
    /// <see cref="IOException"/>, and <see cref="InvalidDataException"/> for a damaged log; the log is then as it was, or partly compacted.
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
        using var latest = new LatestOffsets(new KeyHash(seeds.Item1, seeds.Item2), keysBytesMax, range.EndOffset - range.FirstDirtyOffset)
        {
            EndOffset = range.FirstDirtyOffset,
        };
        foreach (var bytes in ReadKeys(latest, view, segments, new CompactedTransactions(aborted)))
            yield return bytes;
        if (latest.EndOffset == range.FirstDirtyOffset)
            yield break;
        var transactions = new CompactedTransactions(aborted);
        var producers = log.GetActiveProducers(wallClockMs).ToDictionary(producer => producer.ProducerId);
        using var compactor = new BatchCompactor(latest, producers, log.Config.DeleteRetentionMs, wallClockMs)
        {
            RetainedFromOffset = RetainedFromOffset(),
        };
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
            // The log was truncated meanwhile, lost old segments, moves, or is compacted no more. The next run reads it again.
            if (!log.Swaps.TryReplace(group, merge.Merged, range.Truncations, removedEndOffset: removedEndOffset))
                yield break;
            // Otherwise the disk would need room for a second copy of the whole log.
            leases.Release(group);
        }

        log.Swaps.OnCompacted(latest.EndOffset, range.Truncations);
    }

    /// <summary>The batches of a segment. A damaged one ends the run: a wrong key or offset would remove sound records elsewhere.</summary>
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

    /// <summary>Notes the keys of one batch; false when the memory for keys is full.</summary>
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
                        // The next run begins within the batch, which may have more keys than the memory ever takes.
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

/// <summary>Keeps the files of segments while compaction reads them.</summary>
internal sealed class SegmentLeases : IDisposable
{
    private readonly HashSet<LogSegment> _leased;

    public SegmentLeases(LogSegment[] segments)
    {
        _leased = [.. segments.TakeWhile(segment => segment.TryLease())];
        AreComplete = _leased.Count == segments.Length;
    }

    /// <summary>False when the log has changed since the list was made.</summary>
    public bool AreComplete { get; }

    /// <summary>Their files may be deleted from now on.</summary>
    public void Release(LogSegment[] segments)
    {
        foreach (var segment in segments.Where(_leased.Remove))
            segment.Release();
    }

    public void Dispose() => Release([.. _leased]);
}

/// <summary>
/// Neighbouring segments that fit into one after compaction. Without merging, a log would end with thousands of tiny segments.
/// </summary>
internal static class SegmentGroups
{
    /// <summary>The replacement keeps all files of a group open for a moment. The next compaction merges the results further.</summary>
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
