using System.Buffers.Binary;

namespace LogCluster.Records;

/// <summary>The positions of the fields in a record batch of magic 2 (KIP-98). Numbers are big-endian.</summary>
public static class RecordBatchLayout
{
    public const int BaseOffsetAt = 0;
    public const int BatchLengthAt = 8;
    public const int LeaderEpochAt = 12;
    public const int MagicAt = 16;
    public const int CrcAt = 17;
    public const int AttributesAt = 21;
    public const int LastOffsetDeltaAt = 23;
    public const int BaseTimestampAt = 27;
    public const int MaxTimestampAt = 35;
    public const int ProducerIdAt = 43;
    public const int ProducerEpochAt = 51;
    public const int BaseSequenceAt = 53;
    public const int RecordCountAt = 57;

    /// <summary>The size of the batch header. The records follow it, and are compressed together if a codec is set.</summary>
    public const int HeaderSizeBytes = 61;

    /// <summary>The bytes that the BatchLength field does not count.</summary>
    public const int LogOverheadBytes = BatchLengthAt + sizeof(int);

    /// <summary>
    /// The position at which the checksummed range starts. The range extends to the batch's end, and excludes the base offset and leader
    /// epoch.
    /// </summary>
    public const int CrcCoveredFrom = AttributesAt;

    /// <summary>
    /// The smallest valid BatchLength in any format, which is the size of a magic 0 record. Smaller values indicate corruption.
    /// </summary>
    public const int BatchLengthMin = 14;

    public const sbyte CurrentMagic = 2;

    public const short CodecMask = 0x07;
    public const short TimestampTypeFlag = 0x08;
    public const short TransactionalFlag = 0x10;
    public const short ControlFlag = 0x20;
    public const short DeleteHorizonFlag = 0x40;
}

/// <summary>Changes header fields of a batch in place. After a change that the checksum covers, call <see cref="WriteCrc"/>.</summary>
public static class RecordBatchHeaderWriter
{
    /// <summary>Sets the base offset. The checksum stays valid, because it covers neither the base offset nor the leader epoch.</summary>
    public static void WriteBaseOffset(Span<byte> batch, long baseOffset) =>
        BinaryPrimitives.WriteInt64BigEndian(batch[RecordBatchLayout.BaseOffsetAt..], baseOffset);

    public static void WriteLeaderEpoch(Span<byte> batch, LeaderEpoch leaderEpoch) =>
        BinaryPrimitives.WriteInt32BigEndian(batch[RecordBatchLayout.LeaderEpochAt..], leaderEpoch.Value);

    public static void WriteAttributes(Span<byte> batch, short attributes) =>
        BinaryPrimitives.WriteInt16BigEndian(batch[RecordBatchLayout.AttributesAt..], attributes);

    public static void WriteMaxTimestamp(Span<byte> batch, long maxTimestampMs) =>
        BinaryPrimitives.WriteInt64BigEndian(batch[RecordBatchLayout.MaxTimestampAt..], maxTimestampMs);

    public static void WriteProducer(Span<byte> batch, long producerId, short epoch, int baseSequence)
    {
        BinaryPrimitives.WriteInt64BigEndian(batch[RecordBatchLayout.ProducerIdAt..], producerId);
        BinaryPrimitives.WriteInt16BigEndian(batch[RecordBatchLayout.ProducerEpochAt..], epoch);
        BinaryPrimitives.WriteInt32BigEndian(batch[RecordBatchLayout.BaseSequenceAt..], baseSequence);
    }

    /// <summary>Sets the length field for a span that contains exactly the batch.</summary>
    public static void WriteLength(Span<byte> batch) =>
        BinaryPrimitives.WriteInt32BigEndian(batch[RecordBatchLayout.BatchLengthAt..], batch.Length - RecordBatchLayout.LogOverheadBytes);

    public static void WriteCrc(Span<byte> batch) =>
        BinaryPrimitives.WriteUInt32BigEndian(batch[RecordBatchLayout.CrcAt..], Crc32C.Compute(batch[RecordBatchLayout.CrcCoveredFrom..]));

    /// <summary>Returns a header's attributes with the codec and timestamp type replaced, and unassigned bits cleared.</summary>
    public static short Attributes(in RecordBatchHeader header, CompressionCodec codec, TimestampType timestampType)
    {
        const int Kept = RecordBatchLayout.TransactionalFlag | RecordBatchLayout.ControlFlag | RecordBatchLayout.DeleteHorizonFlag;
        var timestampBit = timestampType == TimestampType.LogAppendTime ? RecordBatchLayout.TimestampTypeFlag : 0;
        return (short)((header.Attributes & Kept) | (int)codec | timestampBit);
    }
}
