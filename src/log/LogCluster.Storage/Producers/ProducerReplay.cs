using LogCluster.Storage.Segments;

namespace LogCluster.Storage.Producers;

/// <summary>
/// Rebuilds a <see cref="ProducerStateTable"/> as of an offset, from the newest snapshot below it and the log after that.
/// </summary>
internal static class ProducerReplay
{
    /// <summary>
    /// Loads the newest usable snapshot and replays the log up to <c>endOffset</c>. Includes records below the log start offset, because an
    /// open transaction may have started there.
    /// </summary>
    /// <param name="isStartCompacted">Compaction has passed the log start offset, so every transaction that began below has ended.</param>
    public static void Rebuild(
        ProducerStateTable table,
        ProducerSnapshotFiles snapshots,
        List<LogSegment> segments,
        long endOffset,
        bool isStartCompacted,
        long wallClockMs
    )
    {
        var firstOffset = segments[0].BaseOffset;
        var (from, producers) = snapshots.Load(firstOffset, endOffset);
        table.Clear(from);
        foreach (var state in producers)
        {
            // Compaction removes a marker after the last batch of its transaction. Nothing in the log would end that transaction again.
            if (
                state.TransactionFirstOffset is { } begin
                && (begin >= firstOffset || isStartCompacted)
                && !MayHaveBatch(segments, state.ProducerId, begin, from)
            )
            {
                state.TransactionFirstOffset = null;
            }

            // No producer expires here, because the log opens before the metadata provides the expiration setting.
            table.Restore(state);
        }

        for (var i = 0; from < endOffset && i < segments.Count && segments[i].BaseOffset < endOffset; i++)
        {
            var segment = segments[i];
            if (segment.SizeBytes == 0 || (i + 1 < segments.Count && segments[i + 1].BaseOffset <= from))
                continue;
            using var reader = new BatchReader(
                segment.File,
                from > segment.BaseOffset ? segment.BatchPositionFor(from) : 0,
                segment.SizeBytes
            );
            while (reader.MoveNext() && reader.Header.LastOffset < endOffset)
            {
                if (reader.Header.BaseOffset >= from)
                    Stage(table, reader, aborted: null, wallClockMs);
            }
        }

        table.EndOffset = endOffset;
    }

    /// <summary>
    /// Returns whether the producer has a batch in an offset range, or corruption may hide one. The scan usually stops at the first batch.
    /// </summary>
    private static bool MayHaveBatch(List<LogSegment> segments, long producerId, long from, long endOffset)
    {
        Span<byte> buffer = stackalloc byte[BatchWalker.BufferBytes];
        var first = Math.Max(0, segments.FindLastIndex(segment => segment.BaseOffset <= from));
        foreach (var segment in segments.Skip(first).TakeWhile(segment => segment.BaseOffset < endOffset))
        {
            var position = from > segment.BaseOffset ? segment.BatchPositionFor(from) : 0;
            var walker = new BatchWalker(segment.File, position, segment.SizeBytes, buffer);
            while (walker.MoveNext() && walker.Current.BaseOffset < endOffset)
            {
                if (walker.Current.ProducerId == producerId && walker.Current.LastOffset >= from)
                    return true;
            }

            if (walker.Status != BatchReadStatus.Complete)
                return true;
        }

        return false;
    }

    /// <summary>
    /// Applies the reader's current batch. A transaction that it aborts is added to the index of <paramref name="segment"/>.
    /// </summary>
    public static void Apply(ProducerStateTable table, LogSegment segment, BatchReader reader, long wallClockMs) =>
        Stage(table, reader, segment, wallClockMs);

    private static void Stage(ProducerStateTable table, BatchReader reader, LogSegment? aborted, long wallClockMs)
    {
        // The content of a marker matters, so a damaged one is skipped.
        if (!reader.Header.HasProducerId || (reader.Header.IsControl && !reader.IsCrcValid))
            return;
        table.Stage(reader.View, AppendOrigin.Replication);
        table.Commit(
            reader.Header.NextOffset,
            aborted is null ? null : (transaction, lastStableOffset) => AddAborted(aborted, transaction, lastStableOffset),
            wallClockMs
        );
    }

    public static void AddAborted(LogSegment segment, CompletedTransaction transaction, long lastStableOffset) =>
        segment.Transactions.Add(
            new AbortedTransaction(transaction.ProducerId, transaction.FirstOffset, transaction.LastOffset, lastStableOffset)
        );
}

/// <summary>
/// Recovers a producer's recent batches for duplicate detection. Kafka's snapshot format stores only the last batch, but a producer may
/// retry any of its last five (KIP-98). The log is scanned backwards only when a batch would be rejected, so startup is not slowed.
/// Requires the log's lock.
/// </summary>
internal static class ProducerHistory
{
    /// <summary>The number of bytes scanned per backward step.</summary>
    private static int WindowBytes => Knob.Of(1 << 20);

    /// <summary>The scan limit, because appends are blocked meanwhile. A producer's in-flight batches are close together.</summary>
    private const int SearchedBytesMax = 64 << 20;

    /// <summary>
    /// Searches the log for earlier batches of a producer whose batch was just rejected. Returns true if any are found, because the
    /// rejected batch may then be a duplicate.
    /// </summary>
    public static bool TryFindEarlierBatches(ProducerStateTable producers, LogSegment[] segments, ReadOnlySpan<byte> refused)
    {
        producers.Discard();
        if (
            RecordBatchHeader.TryRead(refused, out var batch) != BatchReadStatus.Complete
            || producers.Find(batch.ProducerId) is not { HasUnknownBatches: true } known
        )
            return false;
        var earlier = FindEarlier(segments, known);
        producers.Replace(known.WithEarlier(earlier));
        return earlier.Count > 0;
    }

    /// <summary>
    /// Finds a producer's earlier batches, oldest first, up to a total of <see cref="ProducerState.BatchesMax"/> with the known batches.
    /// </summary>
    private static List<ProducerBatch> FindEarlier(LogSegment[] segments, ProducerState state)
    {
        var found = new List<ProducerBatch>();
        if (state.BatchCount is 0 or ProducerState.BatchesMax)
            return found;
        var before = state.Batches.First().BaseOffset;
        var leftBytes = SearchedBytesMax;
        for (var i = segments.Length - 1; i >= 0 && leftBytes > 0; i--)
        {
            var end = segments[i].BaseOffset >= before ? 0 : segments[i].SizeBytes;
            while (end > 0 && leftBytes > 0)
            {
                var start = end > WindowBytes ? segments[i].BatchPositionAtMost(end - WindowBytes) : 0;
                found.InsertRange(0, Search(segments[i], start, end, before, state));
                if (found.Count + state.BatchCount >= ProducerState.BatchesMax || found is [{ BaseSequence: 0 }, ..])
                    return [.. found.TakeLast(ProducerState.BatchesMax - state.BatchCount)];
                leftBytes -= end - start;
                end = start;
            }
        }

        return found;
    }

    private static List<ProducerBatch> Search(LogSegment segment, int start, int end, long before, ProducerState state)
    {
        var found = new List<ProducerBatch>();
        var walker = new BatchWalker(segment.File, start, end, stackalloc byte[BatchWalker.BufferBytes]);
        while (walker.MoveNext() && walker.Current.BaseOffset < before)
        {
            var batch = walker.Current;
            if (batch.ProducerId == state.ProducerId && batch.ProducerEpoch == state.Epoch && !batch.IsControl)
                found.Add(new ProducerBatch(batch.LastSequence, batch.LastOffset, batch.LastOffsetDelta, batch.MaxTimestampMs));
        }

        return found;
    }
}
