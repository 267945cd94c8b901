using LogCluster.Simulation.Checks;

namespace LogCluster.Simulation.Durability;

/// <summary>
/// Every record that producers sent, with its offset once a response has shown it. Each record has its own timestamp, which also identifies
/// a tombstone. A key has one producer, so its records are in the order in which they were sent.
/// </summary>
internal sealed class KeyLedger(ClusterHistory history)
{
    // The order of these dictionaries has no effect.
    private readonly Dictionary<long, KeyedRecord> _byTimestamp = [];
    private readonly Dictionary<(PartitionHistory Partition, long Offset), KeyedRecord> _byOffset = [];
    private readonly Dictionary<(PartitionHistory Partition, byte Key), KeyedRecord> _latest = [];
    private readonly Dictionary<PartitionHistory, long> _ends = [];
    private long _lastTimestampMs;

    /// <summary>True once a disk has changed the only copy of records. They may be missing then, but never wrong.</summary>
    public bool ExcusesLoss { get; set; }

    /// <param name="value">Null for a tombstone.</param>
    public KeyedRecord Add(PartitionHistory partition, byte key, byte[]? value, long nowMs)
    {
        _lastTimestampMs = Math.Max(_lastTimestampMs + 1, nowMs);
        return _latest[(partition, key)] = _byTimestamp[_lastTimestampMs] = new KeyedRecord(partition, key, value, _lastTimestampMs, nowMs);
    }

    public KeyedRecord? Find(long timestampMs) => _byTimestamp.GetValueOrDefault(timestampMs);

    public KeyedRecord? At(PartitionHistory partition, long offset) => _byOffset.GetValueOrDefault((partition, offset));

    public bool IsLatest(KeyedRecord record) => _latest[(record.Partition, record.Key)] == record;

    /// <summary>The offset after the last record that was acknowledged or read.</summary>
    public long EndOf(PartitionHistory partition) => _ends.GetValueOrDefault(partition);

    /// <summary>The record was acknowledged or read at this offset. Both prove that it is durable, so it never gets another one.</summary>
    public void OnSeen(KeyedRecord record, long offset)
    {
        if (record.Offset is { } known && known != offset)
            throw history.Fail($"{record} is now at offset {offset}");
        if (At(record.Partition, offset) is { } other && other != record)
            throw history.Fail($"{other} was replaced by another record");
        record.Offset = offset;
        _byOffset[(record.Partition, offset)] = record;
        _ends[record.Partition] = Math.Max(EndOf(record.Partition), offset + 1);
    }
}

/// <summary>A record that a producer sent.</summary>
internal sealed class KeyedRecord(PartitionHistory partition, byte key, byte[]? value, long timestampMs, long sentMs)
{
    public PartitionHistory Partition => partition;

    public byte Key => key;

    /// <summary>Null for a tombstone.</summary>
    public byte[]? Value => value;

    public long TimestampMs => timestampMs;

    public long SentMs => sentMs;

    /// <summary>Null until it is acknowledged or read.</summary>
    public long? Offset { get; set; }

    public override string ToString() => $"{partition}: the {(value is null ? "tombstone" : "value")} of key {key} at offset {Offset}";
}
