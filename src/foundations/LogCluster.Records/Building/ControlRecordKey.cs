using System.Buffers.Binary;

namespace LogCluster.Records;

/// <summary>The key of a control record: its version and type, an int16 each. Readers skip records of unknown types.</summary>
public readonly record struct ControlRecordKey(ControlRecordType Type, short Version = 0)
{
    public const int SizeBytes = 2 * sizeof(short);

    /// <summary>
    /// Decodes the key of a control record. False when the key is too short. Additional bytes of a later version are ignored.
    /// </summary>
    public static bool TryRead(NullableBytes key, out ControlRecordKey read)
    {
        read = default;
        if (key.Span.Length < SizeBytes)
            return false;
        var version = BinaryPrimitives.ReadInt16BigEndian(key.Span);
        read = new ControlRecordKey((ControlRecordType)BinaryPrimitives.ReadInt16BigEndian(key.Span[sizeof(short)..]), version);
        return version >= 0;
    }

    public void Write(Span<byte> destination)
    {
        BinaryPrimitives.WriteInt16BigEndian(destination, Version);
        BinaryPrimitives.WriteInt16BigEndian(destination[sizeof(short)..], (short)Type);
    }

    public byte[] ToArray()
    {
        var bytes = new byte[SizeBytes];
        Write(bytes);
        return bytes;
    }
}

/// <summary>The type of a control record.</summary>
public enum ControlRecordType : short
{
    Abort = 0,
    Commit = 1,
    LeaderChange = 2,
    SnapshotHeader = 3,
    SnapshotFooter = 4,
    KRaftVersion = 5,
    KRaftVoters = 6,

    /// <summary>
    /// A fragment of an exchange's stored state; specific to LogCluster. Consumers skip control records that they do not know.
    /// </summary>
    StoreFragment = 10_000,

    /// <summary>The last fragment of a root entry in an exchange's stored state.</summary>
    StoreRoot = 10_001,
}

/// <summary>The record that ends a transaction in a partition (KIP-98): commit or abort, with the coordinator's epoch.</summary>
public readonly record struct EndTransactionMarker(bool IsCommit, int CoordinatorEpoch)
{
    private const short ValueVersion = 0;
    private const int ValueSizeBytes = sizeof(short) + sizeof(int);

    /// <summary>Decodes a transaction marker. False for other control records, and when the value is too short.</summary>
    public static bool TryRead(in RecordView record, out EndTransactionMarker marker)
    {
        marker = default;
        var value = record.Value.Span;
        if (
            !ControlRecordKey.TryRead(record.Key, out var key)
            || key.Type is not (ControlRecordType.Abort or ControlRecordType.Commit)
            || value.Length < ValueSizeBytes
            || BinaryPrimitives.ReadInt16BigEndian(value) < ValueVersion
        )
        {
            return false;
        }

        marker = new EndTransactionMarker(
            key.Type == ControlRecordType.Commit,
            BinaryPrimitives.ReadInt32BigEndian(value[sizeof(short)..])
        );
        return true;
    }

    /// <summary>Writes this marker to the builder, as a transactional batch with one control record for the given producer.</summary>
    public void AppendTo(RecordBatchBuilder builder, long producerId, short producerEpoch, long timestampMs)
    {
        ArgumentNullException.ThrowIfNull(builder);
        Span<byte> key = stackalloc byte[ControlRecordKey.SizeBytes];
        new ControlRecordKey(IsCommit ? ControlRecordType.Commit : ControlRecordType.Abort).Write(key);
        Span<byte> value = stackalloc byte[ValueSizeBytes];
        BinaryPrimitives.WriteInt16BigEndian(value, ValueVersion);
        BinaryPrimitives.WriteInt32BigEndian(value[sizeof(short)..], CoordinatorEpoch);
        builder.IsControl = true;
        builder.IsTransactional = true;
        builder.ProducerId = producerId;
        builder.ProducerEpoch = producerEpoch;
        builder.Append(timestampMs, new NullableBytes(key), new NullableBytes(value));
    }
}
