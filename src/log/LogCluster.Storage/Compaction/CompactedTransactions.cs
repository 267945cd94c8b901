using LogCluster.Storage.Segments;

namespace LogCluster.Storage.Compaction;

/// <summary>
/// Tracks transactions while compaction reads a log in order. Aborted records are removed. A commit or abort marker is retained as long as
/// any batch of its transaction remains, because it determines whether those records are valid. Not thread-safe.
/// </summary>
internal sealed class CompactedTransactions
{
    private readonly Queue<AbortedTransaction> _expected;
    private readonly Dictionary<long, Ongoing> _aborting = [];
    private readonly HashSet<long> _committing = [];
    private Dictionary<long, AbortedTransaction>? _byMarker;

    /// <summary>Creates the transaction tracker for one pass over a log.</summary>
    /// <param name="aborted">The log's aborted transactions. The list must be complete unless <see cref="IsPartial"/> is set.</param>
    public CompactedTransactions(IEnumerable<AbortedTransaction> aborted) =>
        _expected = new(aborted.OrderBy(transaction => transaction.FirstOffset));

    /// <summary>
    /// True if the compaction skips segments, and so cannot know whether a transaction has batches left. No batch is then obsolete, and all
    /// transaction index entries are retained.
    /// </summary>
    public bool IsPartial { get; init; }

    /// <summary>
    /// Processes the next batch. Returns true for aborted records, and for the marker of a transaction without remaining batches.
    /// </summary>
    /// <param name="aborted">The entry that the transaction index needs for this batch, if any.</param>
    public bool IsObsolete(in RecordBatchView batch, out AbortedTransaction? aborted)
    {
        aborted = null;
        if (IsPartial)
        {
            _byMarker ??= _expected.ToDictionary(transaction => transaction.LastOffset);
            aborted = _byMarker.TryGetValue(batch.Header.LastOffset, out var entry) ? entry : null;
            return false;
        }

        return batch.Header.IsControl ? EndsEmpty(batch, out aborted) : IsAborted(batch.Header);
    }

    private bool IsAborted(in RecordBatchHeader batch)
    {
        if (!batch.IsTransactional)
            return false;
        while (_expected.TryPeek(out var next) && next.FirstOffset <= batch.LastOffset)
            _aborting[next.ProducerId] = new Ongoing(_expected.Dequeue());
        if (!_aborting.TryGetValue(batch.ProducerId, out var ongoing) || ongoing.Transaction.LastOffset < batch.BaseOffset)
        {
            _committing.Add(batch.ProducerId);
            return false;
        }

        ongoing.HasBatches = true;
        return true;
    }

    private bool EndsEmpty(in RecordBatchView marker, out AbortedTransaction? aborted)
    {
        aborted = null;
        using var records = new RecordReader(marker);
        // Earlier compactions may have removed the marker from its batch.
        if (!records.MoveNext() || !EndTransactionMarker.TryRead(records.Current, out var end))
            return true;
        var producerId = marker.Header.ProducerId;
        if (end.IsCommit)
            return !_committing.Remove(producerId);
        _committing.Remove(producerId);
        if (!_aborting.Remove(producerId, out var ongoing) || !ongoing.HasBatches)
            return true;
        aborted = ongoing.Transaction;
        return false;
    }

    private sealed class Ongoing(AbortedTransaction transaction)
    {
        public AbortedTransaction Transaction { get; } = transaction;

        public bool HasBatches { get; set; }
    }
}
