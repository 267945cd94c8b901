namespace LogCluster.Storage.Segments;

/// <summary>
/// Finds the aborted transactions that the transaction indexes lack, by comparing the indexes with the abort markers. An instance must
/// receive every batch of one log in order, from its first segment. Not thread-safe.
/// </summary>
internal sealed class TransactionIndexCheck
{
    /// <summary>The first offsets of the open transactions, by producer id.</summary>
    private readonly Dictionary<long, long> _open = [];

    /// <summary>
    /// Returns whether a segment has an unindexed abort marker from a byte position on, or a damaged marker and no index. The marker may
    /// also belong to a transaction without records, which requires no entry.
    /// </summary>
    public static bool MayLackEntries(LogSegment segment, int position)
    {
        using var reader = new BatchReader(segment.File, position, segment.SizeBytes);
        while (reader.MoveNext())
        {
            if (IsMarker(reader.Header) && (reader.IsCrcValid ? IsUnindexedAbort(segment, reader.View) : !segment.Transactions.Exists))
                return true;
        }

        return false;
    }

    /// <summary>Processes the next intact batch. Returns the entry that its segment's index lacks, or null.</summary>
    public AbortedTransaction? FindMissing(LogSegment segment, in RecordBatchView batch)
    {
        var header = batch.Header;
        if (header is { IsTransactional: true, IsControl: false })
            _open.TryAdd(header.ProducerId, header.BaseOffset);
        if (!IsMarker(header))
            return null;
        var wasOpen = _open.Remove(header.ProducerId, out var firstOffset);
        return wasOpen && IsUnindexedAbort(segment, batch)
            ? new(header.ProducerId, firstOffset, header.LastOffset, _open.Values.Append(header.NextOffset).Min())
            : null;
    }

    private static bool IsMarker(in RecordBatchHeader batch) => batch is { IsControl: true, HasProducerId: true };

    private static bool IsUnindexedAbort(LogSegment segment, in RecordBatchView marker)
    {
        using var records = new RecordReader(marker);
        return records.MoveNext()
            && EndTransactionMarker.TryRead(records.Current, out var end)
            && !end.IsCommit
            && !segment.Transactions.Contains(marker.Header.LastOffset);
    }
}
