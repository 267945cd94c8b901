using System.Buffers.Binary;

namespace LogCluster.Records;

/// <summary>
/// The decoded 61-byte header of a record batch. A plain value that refers to no buffer, so it can be kept and used across awaits. Only
/// sizes and magic are checked: counts and deltas may be wrong until a validator has checked them.
/// </summary>
public readonly struct RecordBatchHeader
{
    private RecordBatchHeader(ReadOnlySpan<byte> bytes)
    {
        BaseOffset = BinaryPrimitives.ReadInt64BigEndian(bytes[RecordBatchLayout.BaseOffsetAt..]);
        BatchLengthBytes = BinaryPrimitives.ReadInt32BigEndian(bytes[RecordBatchLayout.BatchLengthAt..]);
        LeaderEpoch = new LeaderEpoch(BinaryPrimitives.ReadInt32BigEndian(bytes[RecordBatchLayout.LeaderEpochAt..]));
        Magic = (sbyte)bytes[RecordBatchLayout.MagicAt];
        Crc = BinaryPrimitives.ReadUInt32BigEndian(bytes[RecordBatchLayout.CrcAt..]);
        Attributes = BinaryPrimitives.ReadInt16BigEndian(bytes[RecordBatchLayout.AttributesAt..]);
        LastOffsetDelta = BinaryPrimitives.ReadInt32BigEndian(bytes[RecordBatchLayout.LastOffsetDeltaAt..]);
        BaseTimestampMs = BinaryPrimitives.ReadInt64BigEndian(bytes[RecordBatchLayout.BaseTimestampAt..]);
        MaxTimestampMs = BinaryPrimitives.ReadInt64BigEndian(bytes[RecordBatchLayout.MaxTimestampAt..]);
        ProducerId = BinaryPrimitives.ReadInt64BigEndian(bytes[RecordBatchLayout.ProducerIdAt..]);
        ProducerEpoch = BinaryPrimitives.ReadInt16BigEndian(bytes[RecordBatchLayout.ProducerEpochAt..]);
        BaseSequence = BinaryPrimitives.ReadInt32BigEndian(bytes[RecordBatchLayout.BaseSequenceAt..]);
        RecordCount = BinaryPrimitives.ReadInt32BigEndian(bytes[RecordBatchLayout.RecordCountAt..]);
    }

    public long BaseOffset { get; }

    /// <summary>The length field, which counts the bytes after itself.</summary>
    public int BatchLengthBytes { get; }

    public LeaderEpoch LeaderEpoch { get; }

    public sbyte Magic { get; }

    /// <summary>The stored CRC-32C.</summary>
    public uint Crc { get; }

    public short Attributes { get; }

    public int LastOffsetDelta { get; }

    /// <summary>The base of the records' timestamp deltas; with <see cref="HasDeleteHorizon"/> the delete horizon.</summary>
    public long BaseTimestampMs { get; }

    public long MaxTimestampMs { get; }

    /// <summary>The id of the idempotent producer; -1 without idempotence.</summary>
    public long ProducerId { get; }

    public short ProducerEpoch { get; }

    /// <summary>The sequence of the first record; -1 without idempotence, and in control batches.</summary>
    public int BaseSequence { get; }

    public int RecordCount { get; }

    /// <summary>Bytes of the whole batch, header included.</summary>
    public int SizeBytes => RecordBatchLayout.LogOverheadBytes + BatchLengthBytes;

    public CompressionCodec Codec => (CompressionCodec)(Attributes & RecordBatchLayout.CodecMask);

    public bool IsCompressed => (Attributes & RecordBatchLayout.CodecMask) != 0;

    public TimestampType TimestampType =>
        (Attributes & RecordBatchLayout.TimestampTypeFlag) != 0 ? TimestampType.LogAppendTime : TimestampType.CreateTime;

    public bool IsTransactional => (Attributes & RecordBatchLayout.TransactionalFlag) != 0;

    public bool IsControl => (Attributes & RecordBatchLayout.ControlFlag) != 0;

    public bool HasDeleteHorizon => (Attributes & RecordBatchLayout.DeleteHorizonFlag) != 0;

    /// <summary>When compaction may remove the tombstones and markers of this batch (KIP-534).</summary>
    public long? DeleteHorizonMs => HasDeleteHorizon ? BaseTimestampMs : null;

    public long LastOffset => BaseOffset + LastOffsetDelta;

    public long NextOffset => LastOffset + 1;

    public bool HasProducerId => ProducerId >= 0;

    public bool HasSequence => BaseSequence >= 0;

    /// <summary>The sequence of the last record, which wraps from int.MaxValue to 0; -1 without a sequence.</summary>
    public int LastSequence => HasSequence ? ProducerSequence.Add(BaseSequence, LastOffsetDelta) : -1;

    /// <summary>
    /// Reads the header at the start of <paramref name="data"/>, which need not contain the records. Incomplete data is checked as far as
    /// possible, to distinguish damage from a torn end.
    /// </summary>
    public static BatchReadStatus TryRead(ReadOnlySpan<byte> data, out RecordBatchHeader header)
    {
        header = default;
        if (data.Length < RecordBatchLayout.LogOverheadBytes)
            return BatchReadStatus.Incomplete;
        var length = BinaryPrimitives.ReadInt32BigEndian(data[RecordBatchLayout.BatchLengthAt..]);
        if (length is < RecordBatchLayout.BatchLengthMin or > int.MaxValue - RecordBatchLayout.LogOverheadBytes)
            return BatchReadStatus.Corrupt;
        if (data.Length <= RecordBatchLayout.MagicAt)
            return BatchReadStatus.Incomplete;
        var magic = (sbyte)data[RecordBatchLayout.MagicAt];
        if (magic is 0 or 1)
            return BatchReadStatus.UnsupportedMagic;
        if (magic != RecordBatchLayout.CurrentMagic || length < RecordBatchLayout.HeaderSizeBytes - RecordBatchLayout.LogOverheadBytes)
            return BatchReadStatus.Corrupt;
        if (data.Length < RecordBatchLayout.HeaderSizeBytes)
            return BatchReadStatus.Incomplete;
        header = new RecordBatchHeader(data[..RecordBatchLayout.HeaderSizeBytes]);
        return BatchReadStatus.Complete;
    }
}

/// <summary>The result of reading a record batch or its header.</summary>
public enum BatchReadStatus
{
    /// <summary>The requested header or batch is complete and its sizes are valid. The checksum was not checked.</summary>
    Complete = 0,

    /// <summary>Bytes are missing: a torn write, or a slice with a size limit. The existing bytes are valid.</summary>
    Incomplete = 1,

    /// <summary>The length or the magic is invalid, whatever follows.</summary>
    Corrupt = 2,

    /// <summary>A message set of magic 0 or 1, which brokers no longer accept or write.</summary>
    UnsupportedMagic = 3,
}

/// <summary>The codec id in the low three bits of a batch's attributes; 5 to 7 are not assigned.</summary>
public enum CompressionCodec
{
    None = 0,
    Gzip = 1,
    Snappy = 2,
    Lz4 = 3,
    Zstd = 4,
}

/// <summary>Whether the producer set the timestamps of a batch, or the leader when it appended the batch (KIP-32).</summary>
public enum TimestampType
{
    CreateTime = 0,
    LogAppendTime = 1,
}

/// <summary>Arithmetic for the sequence numbers of idempotent producers (KIP-98): 0 follows <see cref="int.MaxValue"/>.</summary>
public static class ProducerSequence
{
    public static int Add(int sequence, int count) => (int)(((long)sequence + count) & int.MaxValue);

    /// <summary>Returns whether <c>sequence</c> is later than <c>other</c>, allowing for 31-bit wraparound.</summary>
    public static bool IsAfter(int sequence, int other) => unchecked((sequence - other) << 1) > 0;

    public static int Next(int sequence) => Add(sequence, 1);
}
