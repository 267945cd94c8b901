using LogCluster.Records;

namespace LogCluster.Storage.Tests.Support;

/// <summary>A producer with its next sequence, like a client. After a truncation it continues from what the log knows.</summary>
/// <param name="keyCount">Its records have one of so many keys, and some are tombstones; 0 for records without keys.</param>
internal sealed class TestProducer(long id, bool transactional, int keyCount = 0)
{
    private short _epoch;
    private int _sequence;
    private bool _open;

    public byte[] Next(Random random, long nowMs)
    {
        if (_open && random.Next(4) == 0)
        {
            _open = false;
            return TestBatch.Marker(random.Next(2) == 0, id, _epoch, timestampMs: nowMs);
        }

        var records = random.Next(1, 4);
        var value = $"p{id}-{random.Next(1000)}";
        var batch =
            keyCount == 0
                ? TestBatch.Of(records, value, nowMs, id, _epoch, _sequence, transactional)
                : TestBatch.Keyed(
                    [.. Enumerable.Range(0, records).Select(_ => ($"k{random.Next(keyCount)}", random.Next(4) == 0 ? null : value))],
                    nowMs,
                    id,
                    _epoch,
                    _sequence,
                    transactional
                );
        _sequence += records;
        _open = transactional;
        return batch;
    }

    /// <summary>Called after a part of the log was lost: continues from what the log knows.</summary>
    public void Resync(PartitionLog log)
    {
        var state = log.FindProducer(id);
        _open = state?.TransactionFirstOffset is not null;
        _epoch = state?.Epoch ?? 0;
        _sequence = (state?.LastSequence ?? -1) + 1;
    }

    public AppendOrigin OriginOf(byte[] batch) =>
        Records.RecordBatchHeader.TryRead(batch, out var header) == Records.BatchReadStatus.Complete && header.IsControl
            ? AppendOrigin.Coordinator
            : AppendOrigin.Client;
}
