using LogCluster.Records;

namespace LogCluster.Admin.Logs;

/// <summary>
/// A <see cref="ConsumedRecord"/> whose key and value are still in another buffer, and are valid only as long as that buffer. A record
/// without headers allocates no memory.
/// </summary>
public readonly ref struct BorrowedRecord
{
    public BorrowedRecord(TopicPartition partition, in RecordBatchHeader batch, RecordView record)
    {
        (Partition, Offset, LeaderEpoch) = (partition, record.Offset, batch.LeaderEpoch.Value);
        (TimestampMs, TimestampType) = (record.TimestampMs, batch.TimestampType);
        Key = record.Key;
        Value = record.Value;
        Headers = ConsumedRecord.CopyHeaders(record);
    }

    public BorrowedRecord(ConsumedRecord record)
    {
        (Partition, Offset, LeaderEpoch) = (record.Partition, record.Offset, record.LeaderEpoch);
        (TimestampMs, TimestampType) = (record.TimestampMs, record.TimestampType);
        Key = record.Key;
        Value = record.Value;
        (Headers, KeyContent, ValueContent) = (record.Headers, record.KeyContent, record.ValueContent);
    }

    public TopicPartition Partition { get; }

    public long Offset { get; }

    public int LeaderEpoch { get; }

    public long TimestampMs { get; }

    public TimestampType TimestampType { get; }

    public NullableBytes Key { get; }

    public NullableBytes Value { get; }

    public IReadOnlyList<KeyValuePair<string, byte[]?>> Headers { get; }

    /// <inheritdoc cref="ConsumedRecord.KeyContent"/>
    public SchemaContent? KeyContent { get; }

    /// <inheritdoc cref="ConsumedRecord.ValueContent"/>
    public SchemaContent? ValueContent { get; }
}
