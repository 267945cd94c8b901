using System.Buffers.Binary;
using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Replication.Snapshots;
using LogCluster.Replication.Voters;
using LogCluster.Storage;

namespace LogCluster.Replication.Quorum;

/// <summary>Extracts the offsets, epochs and voter sets that Raft needs from record batches.</summary>
public static class QuorumBatches
{
    /// <summary>
    /// Splits fetched bytes into batches, without an incomplete last one. The batches point into <paramref name="bytes"/>. Throws
    /// <see cref="InvalidDataException"/> for a damaged batch.
    /// </summary>
    public static IReadOnlyList<RaftBatch> Parse(ReadOnlyMemory<byte> bytes, IQuorumRecordFormat format)
    {
        var batches = new List<RaftBatch>();
        while (RecordBatchView.TryRead(bytes.Span, out var view) == BatchReadStatus.Complete)
        {
            if (!view.IsCrcValid())
                throw new InvalidDataException($"The batch at {view.BaseOffset} is damaged.");
            var header = view.Header;
            batches.Add(
                new RaftBatch(header.BaseOffset, header.LastOffset, header.LeaderEpoch, bytes[..view.SizeBytes], LastVoters(view, format))
                {
                    MayBeginEpoch = header.IsControl,
                }
            );
            bytes = bytes[view.SizeBytes..];
        }

        return batches;
    }

    /// <summary>Returns the batch bytes to append, with the leader epoch corrected if disk corruption changed it.</summary>
    public static ReadOnlyMemory<byte> BytesOf(RaftBatch batch)
    {
        if (RecordBatchView.TryRead(batch.Bytes.Span, out var view) != BatchReadStatus.Complete || view.Header.LeaderEpoch == batch.Epoch)
            return batch.Bytes;
        var bytes = batch.Bytes.ToArray();
        BinaryPrimitives.WriteInt32BigEndian(bytes.AsSpan(RecordBatchLayout.LeaderEpochAt), batch.Epoch.Value);
        return bytes;
    }

    /// <summary>Builds the voter history from the voter set of the starting snapshot and all voter records in the log.</summary>
    public static VoterHistory ReadVoters(PartitionLog log, VoterSet configured, VoterSet? ofSnapshot, IQuorumRecordFormat format)
    {
        var history = new VoterHistory(configured, ofSnapshot);
        using var cursor = new LogCursor(log, log.LogStartOffset);
        while (cursor.MoveNext())
        {
            if (LastVoters(cursor.View, format) is { } voters)
                history.Add(voters.Offset, voters.Set);
        }

        if (cursor.Error != ErrorCode.None)
            throw new InvalidDataException($"The log of {log.Partition} is damaged at offset {cursor.NextOffset}.");
        return history;
    }

    public static LogOutline Outline(PartitionLog log, OffsetAndEpoch start, OffsetAndEpoch? flushedEnd) =>
        new(
            start,
            log.LeaderEpochs.Entries.Where(entry => entry.StartOffset < log.LogEndOffset).Select(entry => (entry.Epoch, entry.StartOffset)),
            log.LogEndOffset,
            flushedEnd
        );

    private static (long Offset, VoterSet Set)? LastVoters(in RecordBatchView batch, IQuorumRecordFormat format)
    {
        if (!batch.Header.IsControl)
            return null;
        (long, VoterSet)? found = null;
        using var records = new RecordReader(batch);
        while (records.MoveNext())
        {
            var record = records.Current;
            if (ControlRecordKey.TryRead(record.Key, out var key) && key.Type == ControlRecordType.KRaftVoters)
                found = (record.Offset, format.ReadVoters(record.Value.Span));
        }

        return found;
    }
}
