using LogCluster.Storage.Segments;

namespace LogCluster.Storage.Compaction;

/// <summary>
/// Verifies the output of a <see cref="SegmentMerge"/> before it replaces the source segments. It rereads both from their files,
/// independently of the merge's buffers. The output must contain every required record unchanged, and nothing that the sources lack. Not
/// thread-safe.
/// </summary>
/// <param name="transactions">A tracker separate from the merge's, which has processed only the sources of earlier checks.</param>
internal sealed class MergeCheck(IDisk disk, BatchCompactor rules, CompactedTransactions transactions)
{
    /// <summary>
    /// Compares the merged segment with its sources, and yields each source batch's size. Throws <see cref="InvalidDataException"/> at the
    /// first difference.
    /// </summary>
    public IEnumerable<int> Run(LogSegment[] sources, LogSegment merged)
    {
        using var file = disk.Open(merged.Path, DiskOpen.ReadOnly);
        using var result = new BatchReader(file, 0, (int)file.Length);
        var hasResult = result.MoveNext();
        var aborted = new List<AbortedTransaction>();
        foreach (var source in sources)
        {
            using var original = new BatchReader(source.File, 0, source.SizeBytes);
            while (original.MoveNext())
            {
                var isObsolete = transactions.IsObsolete(original.View, out var entry);
                if (entry is not null)
                    aborted.Add(entry.Value);
                var isKept = hasResult && result.Header.BaseOffset == original.Header.BaseOffset;
                var isLast = source == sources[^1] && original.NextPosition == source.SizeBytes;
                if (isKept ? !IsRestOf(original.View, result.View, isObsolete) : isLast || !MayGo(original.View, isObsolete))
                    throw Differs(merged, $"at offset {original.Header.BaseOffset}");
                if (isKept)
                    hasResult = result.MoveNext();
                yield return original.Header.SizeBytes;
            }

            if (original.NextPosition != source.SizeBytes)
                throw Differs(merged, $"after offset {original.Header.LastOffset}");
        }

        if (hasResult || result.NextPosition != merged.SizeBytes || result.Status != BatchReadStatus.Complete)
            throw Differs(merged, "at its end");
        if (merged.Transactions.Load()?.SequenceEqual(aborted) != true)
            throw Differs(merged, "in its aborted transactions");
    }

    private bool MayGo(in RecordBatchView batch, bool isObsolete)
    {
        if (rules.RemovesAll(batch.Header))
            return !rules.MustStay(batch.Header);
        using var records = new RecordReader(batch);
        while (records.MoveNext())
        {
            if (rules.MustKeep(batch.Header, records.Current, isObsolete))
                return false;
        }

        return records.Fault == RecordFault.None && !rules.MustStay(batch.Header);
    }

    private bool IsRestOf(in RecordBatchView original, in RecordBatchView rest, bool isObsolete)
    {
        if (original.Bytes.SequenceEqual(rest.Bytes))
            return true;
        if (!rest.IsCrcValid() || IdentityOf(original.Header) != IdentityOf(rest.Header))
            return false;
        using var all = new RecordReader(original);
        using var kept = new RecordReader(rest);
        var hasKept = kept.MoveNext();
        while (all.MoveNext())
        {
            if (hasKept && AreEqual(all.Current, kept.Current))
                hasKept = kept.MoveNext();
            else if (rules.MustKeep(original.Header, all.Current, isObsolete))
                return false;
        }

        return !hasKept && all.Fault == RecordFault.None && kept.Fault == RecordFault.None;
    }

    private static (long, LeaderEpoch, long, short, int, bool, bool) IdentityOf(in RecordBatchHeader batch) =>
        (
            batch.LastOffset,
            batch.LeaderEpoch,
            batch.ProducerId,
            batch.ProducerEpoch,
            batch.BaseSequence,
            batch.IsTransactional,
            batch.IsControl
        );

    private static bool AreEqual(in RecordView first, in RecordView second) =>
        first.Offset == second.Offset
        && first.TimestampMs == second.TimestampMs
        && AreEqual(first.Key, second.Key)
        && AreEqual(first.Value, second.Value)
        && first.Headers.Encoded.SequenceEqual(second.Headers.Encoded);

    private static bool AreEqual(NullableBytes first, NullableBytes second) =>
        first.IsNull == second.IsNull && first.Span.SequenceEqual(second.Span);

    private static InvalidDataException Differs(LogSegment merged, string where) =>
        new($"{merged.Path} differs {where} from what compaction had to keep, so the old segments stay");
}
