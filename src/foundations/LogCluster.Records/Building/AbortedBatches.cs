namespace LogCluster.Records;

/// <summary>
/// Identifies a partition's batches that belong to aborted transactions (KIP-98). Each transaction spans from its first offset, as reported
/// in the fetch response, to its producer's abort marker. The caller passes the batches in order.
/// </summary>
public sealed class AbortedBatches(IEnumerable<(long ProducerId, long FirstOffset)>? reported)
{
    private readonly Queue<(long ProducerId, long FirstOffset)> _upcoming = new(
        (reported ?? []).OrderBy(transaction => transaction.FirstOffset)
    );
    private readonly HashSet<long> _open = [];

    public bool Hides(in RecordBatchView batch)
    {
        while (_upcoming.TryPeek(out var next) && next.FirstOffset <= batch.LastOffset)
            _open.Add(_upcoming.Dequeue().ProducerId);
        if (!batch.Header.IsTransactional || !_open.Contains(batch.Header.ProducerId))
            return false;
        if (batch.Header.IsControl && IsAbort(batch))
            _open.Remove(batch.Header.ProducerId);
        return true;
    }

    private static bool IsAbort(in RecordBatchView batch)
    {
        using var records = new RecordReader(batch);
        return records.MoveNext() && EndTransactionMarker.TryRead(records.Current, out var marker) && !marker.IsCommit;
    }
}
