using LogCluster.Core.Buffers;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Runtime;

namespace LogCluster.RocketMq.Partitions;

/// <summary>
/// Converts fetched batches to messages. A pull takes only 32 messages, so the rest of a large batch is cached; otherwise each pull would
/// decompress that batch again. Thread-safe.
/// </summary>
internal sealed class BatchDecoder(RocketMqContext node)
{
    private const int CachedRecordsMin = 64;
    private const int ExcerptBytesMax = 2 << 20;
    private const int CacheMs = 10_000;

    private readonly BudgetedCache<(TopicIdPartition, long BaseOffset, uint Crc), DecodedRange> _cache = new(
        node.Budgets.Clients,
        node.Budgets.Clients.LimitBytes / 4,
        node.Time
    );

    /// <summary>Returns the memory for decoding a read: its batches, the decompression buffer, and the copied messages.</summary>
    public static long MemoryBytesOf(in PartitionRead read, int recordBytesMax) =>
        (2L * read.LengthBytes) + recordBytesMax + ExcerptBytesMax + Math.Min(recordBytesMax, Message.BodyBytesMax);

    /// <summary>Decodes consecutive offset ranges on demand. Throws <see cref="InvalidDataException"/> for a corrupt batch.</summary>
    /// <param name="recordBytesMax">The last range ends before a compressed record that is larger.</param>
    public IEnumerable<DecodedRange> Decode(TopicIdPartition partition, PartitionRead read, long offset, int recordBytesMax)
    {
        if (FindCached(partition, read) is { } cached && cached.FromOffset <= offset && offset < cached.NextOffset)
        {
            yield return cached;
            yield break;
        }

        using var bytes = new PooledBuffer(read.LengthBytes);
        read.Slice!.CopyTo(0, bytes.Span);
        for (var at = 0; RecordBatchView.TryRead(bytes.Span[at..], out var batch) == BatchReadStatus.Complete; )
        {
            if (!batch.IsCrcValid())
                throw new InvalidDataException($"The batch at offset {batch.BaseOffset} has a wrong checksum.");
            var header = batch.Header;
            var range =
                header.IsControl || read.IsAborted(header)
                    ? new(offset, header.NextOffset, [])
                    : Decode(partition, batch, offset, recordBytesMax);
            yield return range;
            if (range.NextOffset < header.NextOffset)
                yield break;
            at += header.SizeBytes;
        }
    }

    private DecodedRange? FindCached(TopicIdPartition partition, in PartitionRead read)
    {
        if (_cache.Count == 0 || read.LengthBytes < RecordBatchLayout.HeaderSizeBytes)
            return null;
        Span<byte> start = stackalloc byte[RecordBatchLayout.HeaderSizeBytes];
        read.Slice!.CopyTo(0, start);
        return RecordBatchHeader.TryRead(start, out var header) == BatchReadStatus.Complete
            ? _cache.Find((partition, header.BaseOffset, header.Crc))
            : null;
    }

    private DecodedRange Decode(TopicIdPartition partition, in RecordBatchView batch, long offset, int recordBytesMax)
    {
        var (messages, bytes) = (new List<Message>(), 0L);
        using var records = new RecordReader(batch) { BufferBytesMax = recordBytesMax };
        while (bytes < ExcerptBytesMax && records.MoveNext())
        {
            if (records.Current.Offset < offset)
                continue;
            messages.Add(MessageRecords.From(records.Current, partition));
            bytes += Message.OverheadBytes + records.Current.BodySizeBytes + records.Current.Headers.Encoded.Length;
        }

        if (records.UnreadRecordBytes is > 0 and <= RecordReader.RecordBytesMax)
            return new(offset, messages is [.., var last] ? last.Offset + 1 : offset, messages, records.UnreadRecordBytes);
        if (records.Fault != RecordFault.None)
            throw new InvalidDataException($"The batch at offset {batch.BaseOffset} cannot be read: {records.Fault.Describe()}");
        var range = new DecodedRange(offset, bytes < ExcerptBytesMax ? batch.Header.NextOffset : messages[^1].Offset + 1, messages);
        if (messages.Count < CachedRecordsMin)
            return range;
        var key = (partition, batch.BaseOffset, batch.Header.Crc);
        _cache.Set(key, range, bytes);
        node.Spawn(async () =>
        {
            await node.DelayAsync(CacheMs);
            _cache.Remove(key);
        });
        return range;
    }
}

/// <summary>The visible messages of one batch in an offset range. Readers share them, and must not change them.</summary>
/// <param name="UnreadRecordBytes">The size of the next record if decoding it requires more memory; otherwise 0.</param>
internal sealed record DecodedRange(long FromOffset, long NextOffset, List<Message> Messages, int UnreadRecordBytes = 0);
