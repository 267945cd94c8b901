using System.Buffers.Binary;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Storage;

namespace LogCluster.Messaging.Store;

/// <summary>
/// Keeps blobs of any size in the control records of a partition that this node leads. They replicate and move with it, and consumers
/// skip them. A blob is a chain of fragments, and the offset of the last one is its address. Throws <see cref="IOException"/>.
/// <code>
/// offset 40: [-1 | first bytes]   offset 42: [40 | more bytes]   offset 43: [42 | last bytes]   address: 43
/// </code>
/// </summary>
public sealed class BlobLog(Partition partition, LeaderEpoch epoch, BlobCache cache, TimeProvider time)
{
    public const long NoAddress = -1;

    private static int FragmentBytesMax => Knob.Of(256 << 10, min: 256);

    public long StartOffset => partition.Log.LogStartOffset;

    public long EndOffset => partition.Log.LogEndOffset;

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
            using var batch = new RecordBatchBuilder { IsControl = true };
            var key = new ControlRecordKey(
                message is StoreRoot && blob.IsEmpty ? ControlRecordType.StoreRoot : ControlRecordType.StoreFragment
            );
            batch.Append(time.WallClockMs(), key.ToArray(), new NullableBytes(value.Span));
            address = partition.Producing.AppendAsCoordinator(batch.Build(), epoch) ?? throw new IOException("its log takes no appends");
        }

        return address;
    }

    /// <summary>Reads a page or an index through the node's cache. The caller must not change the result.</summary>
    public T ReadCached<T>(long address)
        where T : class, IMessage<T>
    {
        if (cache.Find(this, address) is T known)
            return known;
        var (blob, sizeBytes) = Read<T>(address) ?? throw new IOException($"its state at offset {address} is deleted");
        cache.Add(this, address, blob, sizeBytes);
        return blob;
    }

    /// <summary>Reads a blob; null if a fragment is below the log start offset.</summary>
    public (T Blob, int SizeBytes)? Read<T>(long address)
        where T : class, IMessage<T>
    {
        var fragments = new Stack<byte[]>();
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
            _ = records.MoveNext();
            offset = BinaryPrimitives.ReadInt64BigEndian(records.Current.Value.Span);
            fragments.Push(records.Current.Value.Span[sizeof(long)..].ToArray());
        }

        var bytes = fragments.Aggregate((joined, next) => [.. joined, .. next]);
        return (VersionPrefix.Decode<T>(bytes) ?? throw Damaged(address), bytes.Length);
    }

    /// <summary>The address of the last complete root. The search goes backwards in growing steps, so it reads little else.</summary>
    public long FindLastRoot()
    {
        var found = NoAddress;
        var below = EndOffset;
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

/// <summary>The decoded pages and indexes of all stores of a node. The one that was used longest ago leaves first. Thread-safe.</summary>
public sealed class BlobCache
{
    private readonly Lock _lock = new();
    private readonly LinkedList<Cached> _byUse = [];
    private readonly Dictionary<(BlobLog, long), LinkedListNode<Cached>> _byAddress = [];
    private long _sizeBytes;

    private static int CacheBytesMax => Knob.Of(32 << 20, min: 1 << 10);

    public object? Find(BlobLog log, long address)
    {
        lock (_lock)
        {
            if (!_byAddress.TryGetValue((log, address), out var cached))
                return null;
            _byUse.Remove(cached);
            _byUse.AddLast(cached);
            return cached.Value.Blob;
        }
    }

    public void Add(BlobLog log, long address, object blob, int encodedBytes)
    {
        const int ObjectBytes = 72;
        var sizeBytes = encodedBytes + (ObjectBytes * ((blob as StorePage)?.Entries.Count ?? ((StoreIndex)blob).Pages.Count));
        lock (_lock)
        {
            _byAddress.Add((log, address), _byUse.AddLast(new Cached((log, address), blob, sizeBytes)));
            for (_sizeBytes += sizeBytes; _sizeBytes > CacheBytesMax; _byUse.RemoveFirst())
            {
                _byAddress.Remove(_byUse.First!.Value.Key);
                _sizeBytes -= _byUse.First.Value.SizeBytes;
            }
        }
    }

    private sealed record Cached((BlobLog, long) Key, object Blob, int SizeBytes);
}
