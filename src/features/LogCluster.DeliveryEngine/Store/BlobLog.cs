using System.Buffers.Binary;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Storage;

namespace LogCluster.DeliveryEngine.Store;

/// <summary>
/// Stores blobs of any size in the control records of a partition that this node leads. Blobs replicate and move with the partition, and
/// consumers skip them. A blob is a chain of fragments, addressed by the last fragment's offset. Throws <see cref="IOException"/>.
/// <code>
/// offset 40: [-1 | first bytes]   offset 42: [40 | more bytes]   offset 43: [42 | last bytes]   address: 43
/// </code>
/// </summary>
/// <param name="cache">The decoded pages and indexes of all stores of the node, by address.</param>
public sealed class BlobLog(Partition partition, LeaderEpoch epoch, BudgetedCache<(BlobLog, long), object> cache, ClusterClock clock)
{
    public const long NoAddress = -1;

    /// <summary>The memory overhead in bytes of a decoded entry, excluding its value.</summary>
    private const int EntryBytes = 72;
    private const int CompressedBytesMin = 1 << 10;

    private static int FragmentBytesMax => Knob.Of(256 << 10, min: 256);

    /// <summary>
    /// The arena that provides memory for large pages and values. The store's owner must release the leases after each turn.
    /// </summary>
    public BufferArena Memory { get; init; } = new();

    public long StartOffset => partition.Log.LogStartOffset;

    public long EndOffset => partition.Log.LogEndOffset;

    /// <summary>The number of records that this instance has appended.</summary>
    public long AppendedCount { get; private set; }

    /// <summary>The compression codec for subsequent fragments. Small fragments are not compressed.</summary>
    public CompressionCodec Codec { get; set; }

    public long Append<T>(T message)
        where T : class, IMessage<T>
    {
        using var writer = new WireWriter();
        VersionPrefix.Write(writer, message, version: 0);
        var blob = writer.WrittenSpan;
        var address = NoAddress;
        var room = Math.Min(FragmentBytesMax, partition.Log.Config.SegmentBytes / 2);
        while (!blob.IsEmpty)
        {
            var size = Math.Min(room, blob.Length);
            using var value = new PooledBuffer(sizeof(long) + size);
            BinaryPrimitives.WriteInt64BigEndian(value.Span, address);
            blob[..size].CopyTo(value.Span[sizeof(long)..]);
            blob = blob[size..];
            using var batch = new RecordBatchBuilder
            {
                IsControl = true,
                Codec = size < CompressedBytesMin ? CompressionCodec.None : Codec,
            };
            var key = new ControlRecordKey(
                message is StoreRoot && blob.IsEmpty ? ControlRecordType.StoreRoot : ControlRecordType.StoreFragment
            );
            batch.Append(clock.TimestampMs, key.ToArray(), new NullableBytes(value.Span));
            address = partition.Producing.AppendAsCoordinator(batch.Build(), epoch) ?? throw new IOException("its log rejects appends");
            AppendedCount++;
        }

        return address;
    }

    /// <summary>
    /// Reads a page or an index through the node's cache. The caller must not change the result. A large page is valid only in this turn.
    /// </summary>
    public T ReadCached<T>(long address)
        where T : class, IMessage<T>
    {
        if ((Memory.Pages.GetValueOrDefault(address) ?? cache.Find((this, address))) is T known)
            return known;
        var (blob, bytes, _) = Read<T>(address) ?? throw new IOException($"its state at offset {address} is deleted");
        var entryCount = (blob as StorePage)?.Entries.Count ?? (blob as StoreIndex)!.Pages.Count;
        if (BodyPool.IsPooled(bytes))
            Memory.Pages[address] = blob;
        else
            cache.Set((this, address), blob, bytes.Length + (EntryBytes * entryCount));
        return blob;
    }

    /// <summary>Evicts a page that is no longer needed from the cache, where it would prolong garbage collection pauses.</summary>
    public void Evict(long address) => cache.Remove((this, address));

    /// <summary>Reads a blob; null if a fragment is below the log start offset.</summary>
    public (T Blob, ReadOnlyMemory<byte> Bytes, long FirstOffset)? Read<T>(long address)
        where T : class, IMessage<T>
    {
        // One growing buffer would leave a pooled array of every size with each thread: 32 MiB after the largest message.
        var fragments = new Stack<PooledBuffer>();
        try
        {
            if (ReadFragments(address, fragments) is not { } firstOffset)
                return null;
            var sizeBytes = fragments.Sum(fragment => fragment.Span.Length);
            var bytes = typeof(T) == typeof(StorePage) ? Memory.Rent(sizeBytes) : new byte[sizeBytes];
            var rest = bytes.Span;
            foreach (var fragment in fragments)
            {
                fragment.Span.CopyTo(rest);
                rest = rest[fragment.Span.Length..];
            }

            return (VersionPrefix.Decode<T>(bytes) ?? throw Damaged(address), bytes, firstOffset);
        }
        finally
        {
            foreach (var fragment in fragments)
                fragment.Dispose();
        }
    }

    /// <summary>
    /// Reads a blob's fragments onto a stack, last fragment first. Returns the first fragment's offset, or null if any fragment was
    /// deleted.
    /// </summary>
    private long? ReadFragments(long address, Stack<PooledBuffer> fragments)
    {
        var firstOffset = address;
        for (var offset = address; offset != NoAddress; )
        {
            if (offset < StartOffset)
                return null;
            using var cursor = new LogCursor(partition.Log, offset, bytesMax: 1);
            if (!cursor.MoveNext())
                throw Damaged(offset);
            if (TypeOf(cursor.View) is not (ControlRecordType.StoreFragment or ControlRecordType.StoreRoot))
                throw Damaged(offset);
            using var records = new RecordReader(cursor.View);
            if (!records.MoveNext())
                throw Damaged(offset);
            firstOffset = offset;
            offset = BinaryPrimitives.ReadInt64BigEndian(records.Current.Value.Span);
            var content = records.Current.Value.Span[sizeof(long)..];
            fragments.Push(new(content.Length));
            content.CopyTo(fragments.Peek().Span);
        }

        return firstOffset;
    }

    /// <summary>
    /// Returns the address of the last complete root below an offset. Searches backwards in growing steps to minimize reads.
    /// </summary>
    public long FindLastRoot(long belowOffset)
    {
        var found = NoAddress;
        var below = Math.Min(belowOffset, EndOffset);
        for (var step = 4L; found == NoAddress && below > StartOffset; step *= 2)
        {
            var from = Math.Max(StartOffset, below - step);
            using var cursor = new LogCursor(partition.Log, from);
            while (cursor.NextOffset < below)
            {
                if (!cursor.MoveNext())
                    throw Damaged(cursor.NextOffset);
                if (TypeOf(cursor.View) == ControlRecordType.StoreRoot)
                    found = cursor.Header.BaseOffset;
            }

            below = from;
        }

        return found;
    }

    private static ControlRecordType? TypeOf(in RecordBatchView batch)
    {
        if (!batch.Header.IsControl)
            return null;
        using var records = new RecordReader(batch);
        return records.MoveNext() && ControlRecordKey.TryRead(records.Current.Key, out var key) ? key.Type : null;
    }

    private IOException Damaged(long offset)
    {
        if (partition.Producing.CanAppendAs(epoch))
            partition.Faults.ReportDamage(offset);
        return new($"its log is damaged at offset {offset}");
    }
}
