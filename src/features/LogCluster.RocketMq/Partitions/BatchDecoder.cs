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

    /// <summary>Adds the messages of a read to a pull. Throws <see cref="InvalidDataException"/> for a corrupt batch.</summary>
    /// <param name="recordBytesMax">Decoding stops before a compressed record that is larger.</param>
    /// <returns>The size of that record if the pull has room for more messages; otherwise 0.</returns>
    public int DecodeInto(PullBuilder pull, TopicIdPartition partition, in PartitionRead read, int recordBytesMax)
    {
        if (TryAddCached(pull, partition, read))
            return 0;
        var offset = pull.Response.NextOffset;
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
            var isAdded = pull.TryAdd(range);
            if (!isAdded && range.Messages.Count >= CachedRecordsMin)
                Cache((partition, header.BaseOffset, header.Crc), range);
            if (pull.IsFull)
                break;
            if (range.NextOffset < header.NextOffset)
                return range.UnreadRecordBytes;
            at += header.SizeBytes;
        }

        return 0;
    }

    private bool TryAddCached(PullBuilder pull, TopicIdPartition partition, in PartitionRead read)
    {
        if (_cache.Count == 0 || read.LengthBytes < RecordBatchLayout.HeaderSizeBytes)
            return false;
        Span<byte> start = stackalloc byte[RecordBatchLayout.HeaderSizeBytes];
        read.Slice!.CopyTo(0, start);
        if (RecordBatchHeader.TryRead(start, out var header) != BatchReadStatus.Complete)
            return false;
        var (key, offset) = ((partition, header.BaseOffset, header.Crc), pull.Response.NextOffset);
        if (_cache.Find(key) is not { } cached || offset < cached.FromOffset || offset >= cached.NextOffset)
            return false;
        // A consumer with a backlog would otherwise fill the cache with consumed batches.
        if (pull.TryAdd(cached))
            _cache.Remove(key);
        return true;
    }

    private void Cache((TopicIdPartition, long BaseOffset, uint Crc) key, DecodedRange range)
    {
        _cache.Set(key, range, range.MemoryBytes);
        node.Spawn(async () =>
        {
            await node.PauseAsync(CacheMs);
            _cache.Remove(key);
        });
    }

    private static DecodedRange Decode(TopicIdPartition partition, in RecordBatchView batch, long offset, int recordBytesMax)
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
            return new(offset, messages is [.., var last] ? last.Offset + 1 : offset, messages, bytes, records.UnreadRecordBytes);
        if (records.Fault != RecordFault.None)
            throw new InvalidDataException($"The batch at offset {batch.BaseOffset} cannot be read: {records.Fault.Describe()}");
        return new(offset, bytes < ExcerptBytesMax ? batch.Header.NextOffset : messages[^1].Offset + 1, messages, bytes);
    }
}

/// <summary>The visible messages of one batch in an offset range. Readers share them, and must not change them.</summary>
/// <param name="UnreadRecordBytes">The size of the next record if decoding it requires more memory; otherwise 0.</param>
internal sealed record DecodedRange(
    long FromOffset,
    long NextOffset,
    List<Message> Messages,
    long MemoryBytes = 0,
    int UnreadRecordBytes = 0
);
