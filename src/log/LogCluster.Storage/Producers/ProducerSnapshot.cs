using System.Buffers.Binary;
using LogCluster.Core.Wire;

namespace LogCluster.Storage.Producers;

/// <summary>
/// The format of <c>OFFSET.snapshot</c>, version 1: the producer state when the log ended at that offset, with the last batch of each
/// producer.
/// </summary>
public static class ProducerSnapshot
{
    /// <summary>
    /// The batch age on arrival above which a snapshot stores the arrival time. Otherwise it stores the last batch's timestamp, as Kafka
    /// does. The format has one time per producer, which determines its expiry after a restart.
    /// </summary>
    public const int TimestampAgeMsMax = 60_000;

    private const short Version = 1;
    private const int CrcAt = 2;
    private const int CrcCoveredFrom = 6;
    private const int EntryBytes = 42;

    public static byte[] Encode(IReadOnlyCollection<ProducerState> producers)
    {
        using var writer = new WireWriter(CrcCoveredFrom + sizeof(int) + producers.Count * EntryBytes);
        writer.WriteInt16(Version);
        writer.WriteInt32(0);
        writer.WriteArrayLength(producers.Count);
        foreach (var state in producers)
        {
            writer.WriteInt64(state.ProducerId);
            writer.WriteInt16(state.Epoch);
            writer.WriteInt32(state.LastSequence);
            writer.WriteInt64(state.LastOffset);
            writer.WriteInt32(state.LastBatch?.OffsetDelta ?? 0);
            writer.WriteInt64(state.LastSeenMs - TimestampAgeMsMax > state.LastTimestampMs ? state.LastSeenMs : state.LastTimestampMs);
            writer.WriteInt32(state.CoordinatorEpoch);
            writer.WriteInt64(state.TransactionFirstOffset ?? -1);
        }

        var bytes = writer.WrittenSpan.ToArray();
        BinaryPrimitives.WriteUInt32BigEndian(bytes.AsSpan(CrcAt), Crc32C.Compute(bytes.AsSpan(CrcCoveredFrom)));
        return bytes;
    }

    /// <summary>Decodes the producers of a snapshot; null when it is damaged or has another version.</summary>
    public static List<ProducerState>? TryDecode(ReadOnlyMemory<byte> bytes)
    {
        if (
            bytes.Length < CrcCoveredFrom + sizeof(int)
            || BinaryPrimitives.ReadInt16BigEndian(bytes.Span) != Version
            || BinaryPrimitives.ReadUInt32BigEndian(bytes.Span[CrcAt..]) != Crc32C.Compute(bytes.Span[CrcCoveredFrom..])
        )
        {
            return null;
        }

        var reader = new WireReader(bytes[CrcCoveredFrom..]);
        var count = reader.ReadInt32();
        var producers = new List<ProducerState>();
        for (var i = 0; i < count && !reader.Failed; i++)
            producers.Add(ReadEntry(ref reader));
        reader.ExpectEnd();
        return reader.Failed ? null : producers;
    }

    private static ProducerState ReadEntry(ref WireReader reader)
    {
        var state = new ProducerState(reader.ReadInt64());
        var epoch = reader.ReadInt16();
        var lastSequence = reader.ReadInt32();
        var lastOffset = reader.ReadInt64();
        var offsetDelta = reader.ReadInt32();
        var timestampMs = reader.ReadInt64();
        var coordinatorEpoch = reader.ReadInt32();
        var transactionFirstOffset = reader.ReadInt64();
        var last = new ProducerBatch(lastSequence, lastOffset, offsetDelta, timestampMs);
        // A producer that only has a marker in the log has no last batch.
        state.Restore(epoch, coordinatorEpoch, timestampMs, lastOffset >= 0 ? last : null);
        state.TransactionFirstOffset = transactionFirstOffset >= 0 ? transactionFirstOffset : null;
        return state;
    }
}
