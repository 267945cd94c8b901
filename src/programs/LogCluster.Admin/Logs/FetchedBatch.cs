using LogCluster.Admin.Connections;
using LogCluster.Records;

namespace LogCluster.Admin.Logs;

/// <summary>A batch with a valid checksum in the buffer of a fetch response. It is valid until the fetcher returns the next one.</summary>
/// <param name="FromOffset">The first requested offset, which may lie inside the batch.</param>
/// <param name="EndOffset">The offset after the last requested record.</param>
public readonly record struct FetchedBatch(TopicPartition Partition, ReadOnlyMemory<byte> Bytes, long FromOffset, long EndOffset)
{
    /// <summary>Passes the requested records to <paramref name="visit"/> in offset order, until it returns false.</summary>
    /// <returns>Null, or the error to throw after the visited records if the rest of the batch is damaged.</returns>
    public AdminException? Visit(RecordVisitor visit)
    {
        var status = RecordBatchView.TryRead(Bytes.Span, out var batch);
        Invariant.Check(status == BatchReadStatus.Complete);
        var header = batch.Header;
        using var reader = new RecordReader(batch);
        while (reader.MoveNext())
        {
            var record = reader.Current;
            if (record.Offset >= FromOffset && record.Offset < EndOffset && !visit(Partition, header, record))
                return null;
        }

        return RecordFetcher.DamageOf(Partition, header, reader.Fault);
    }
}

/// <summary>Receives a record that is valid only during the call. Returns whether to continue.</summary>
public delegate bool RecordVisitor(TopicPartition partition, in RecordBatchHeader batch, in RecordView record);
