using System.Buffers.Binary;
using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Storage.Disk;

namespace LogCluster.Simulation.Transactions;

/// <summary>Snapshots of the producer state that lack open transactions, so the log forgets them at a clean stop.</summary>
internal sealed class SnapshotsWithoutTransactions(IDisk disk) : DiskDecorator(disk)
{
    private const int CrcAt = 2;
    private const int CrcCoveredFrom = 6;
    private const int FirstEntryAt = 10;
    private const int EntryBytes = 42;

    protected override void Write(string path, IDiskFile file, long offset, ReadOnlySpan<byte> source)
    {
        var bytes = source.ToArray();
        if (DataFiles.Has(path, ".snapshot"))
        {
            // The first offset of the open transaction is the last field of an entry.
            for (var end = FirstEntryAt + EntryBytes; end <= bytes.Length; end += EntryBytes)
                BinaryPrimitives.WriteInt64BigEndian(bytes.AsSpan(end - sizeof(long)), -1);
            BinaryPrimitives.WriteUInt32BigEndian(bytes.AsSpan(CrcAt), Crc32C.Compute(bytes.AsSpan(CrcCoveredFrom)));
        }

        file.Write(offset, bytes);
    }
}

/// <summary>Aborted transactions are never written to the transaction index or its checksum, so only memory has them.</summary>
internal sealed class EmptyTransactionIndexes(IDisk disk) : DiskDecorator(disk)
{
    protected override void Write(string path, IDiskFile file, long offset, ReadOnlySpan<byte> source)
    {
        if (!path.Contains("txnindex", StringComparison.Ordinal))
            file.Write(offset, source);
    }
}

/// <summary>Offsets that groups commit in transactions are written as if they were committed outside.</summary>
internal sealed class OffsetsWithoutTransactions(IDisk disk) : DiskDecorator(disk)
{
    protected override void Write(string path, IDiskFile file, long offset, ReadOnlySpan<byte> source)
    {
        var bytes = source.ToArray();
        if (
            path.Contains("/__consumer_offsets-", StringComparison.Ordinal)
            && DataFiles.Has(path, ".log")
            && RecordBatchHeader.TryRead(bytes, out var batch) == BatchReadStatus.Complete
            && batch is { IsTransactional: true, IsControl: false }
        )
        {
            RecordBatchHeaderWriter.WriteAttributes(bytes, (short)(batch.Attributes & ~RecordBatchLayout.TransactionalFlag));
            RecordBatchHeaderWriter.WriteCrc(bytes);
        }

        file.Write(offset, bytes);
    }
}

/// <summary>
/// The records of a coordinator reach the disk with a timestamp in their value that is off by a millisecond. No client notices.
/// </summary>
internal sealed class ChangedCoordinatorRecords(IDisk disk, string topic) : DiskDecorator(disk)
{
    protected override void Write(string path, IDiskFile file, long offset, ReadOnlySpan<byte> source)
    {
        var bytes = source.ToArray();
        if (
            path.Contains($"/{topic}-", StringComparison.Ordinal)
            && DataFiles.Has(path, ".log")
            && RecordBatchHeader.TryRead(bytes, out var batch) == BatchReadStatus.Complete
            && batch.SizeBytes == bytes.Length
        )
        {
            Span<byte> now = stackalloc byte[sizeof(long)];
            BinaryPrimitives.WriteInt64BigEndian(now, batch.MaxTimestampMs);
            if (bytes.AsSpan(RecordBatchLayout.HeaderSizeBytes).IndexOf(now) is var at and >= 0)
                bytes[RecordBatchLayout.HeaderSizeBytes + at + sizeof(long) - 1] ^= 1;
            RecordBatchHeaderWriter.WriteCrc(bytes);
        }

        file.Write(offset, bytes);
    }
}
