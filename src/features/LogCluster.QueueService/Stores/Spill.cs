using System.Buffers.Binary;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.QueueService.Runtime;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;

namespace LogCluster.QueueService.Stores;

/// <summary>
/// Stores a temporary queue's overflow messages, or large deliveries to a busy client, in files that are never flushed. Each file covers
/// consecutive offsets, and is deleted when all its messages are done. Only message positions stay in memory. Not thread-safe.
/// <para>
/// A node's spill files together use at most half as much disk space as remains free. Each user has a share of that space. A queue uses no
/// more of that share than it leaves free.
/// </para>
/// <code>
/// timestamp (8) | TTL (8) | size of the body (4) | checksum of the message (4) | group hash (4) | priority (1) | message
/// </code>
/// </summary>
internal sealed class Spill(AmqpContext node, Principal? user)
{
    private const int HeaderBytes = 29;

    /// <summary>The memory per spilled message: its position, plus spare list capacity.</summary>
    private const int EntryMemoryBytes = 8;

    private readonly List<Part> _parts = [];
    private readonly MemoryCharge _space = new(node.SpilledBytes.ShareOf(user));
    private long _entryCount;

    private static int FileBytes => Knob.Of(8 << 20);

    public bool IsEmpty => _parts.Count == 0;

    public double MeanBytes => _entryCount == 0 ? 0 : ((double)_space.Bytes / _entryCount) - HeaderBytes;

    public long MemoryBytes => _entryCount * EntryMemoryBytes;

    /// <summary>Appends a message. Returns false if the queue's disk share is exhausted or the write fails.</summary>
    public bool TryAppend(long offset, in MessageFacts facts, ReadOnlySpan<byte> message)
    {
        try
        {
            var part = _parts is [.., var last] && last.EndOffset == offset && last.SizeBytes < FileBytes ? last : null;
            var directory = part?.Directory ?? node.Partitions.Directories.OnlineForPartitions.MaxBy(one => one.Capacity.UsableBytes);
            if (directory is null || !HasRoom(directory, HeaderBytes + message.Length))
                return false;
            Write(part ?? Create(directory, offset), facts, message);
            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }

    /// <summary>Reads the metadata of a spilled message. Throws <see cref="IOException"/>.</summary>
    public MessageFacts FactsOf(long offset)
    {
        Span<byte> header = stackalloc byte[HeaderBytes];
        var (part, position, sizeBytes) = Find(offset);
        if (part.File.Read(position, header) < HeaderBytes)
            throw new IOException($"{part.Path} is truncated.");
        return new(BinaryPrimitives.ReadInt64BigEndian(header))
        {
            TtlMs = BinaryPrimitives.ReadInt64BigEndian(header[8..]),
            BodyBytes = Math.Clamp(BinaryPrimitives.ReadInt32BigEndian(header[16..]), 0, sizeBytes),
            SizeBytes = sizeBytes - HeaderBytes,
            GroupHash = BinaryPrimitives.ReadUInt32BigEndian(header[24..]),
            Priority = header[28],
        };
    }

    /// <summary>Reads a spilled message, or returns null if it is corrupt. Throws <see cref="IOException"/>.</summary>
    /// <remarks>The caller releases the result with <see cref="BodyPool.Release"/>.</remarks>
    public ReadOnlyMemory<byte>? Read(long offset)
    {
        var (part, position, sizeBytes) = Find(offset);
        var entry = node.Budgets.Bodies.Rent(sizeBytes);
        try
        {
            var isSound =
                part.File.Read(position, entry.Span) == sizeBytes
                && BinaryPrimitives.ReadUInt32BigEndian(entry.Span[20..]) == Crc32C.Compute(entry.Span[HeaderBytes..]);
            if (!isSound)
                return null;
            return BodyPool.Retain(entry[HeaderBytes..]);
        }
        finally
        {
            BodyPool.Release(entry);
        }
    }

    /// <summary>Deletes the spill files whose messages are all done, even if an earlier file still has an unfinished message.</summary>
    public void DeleteDone(DeliveryWindow window)
    {
        for (var index = 0; index < _parts.Count; index++)
        {
            var part = _parts[index];
            while (
                part.FirstOpenOffset < part.EndOffset
                && window.HasReached(part.FirstOpenOffset)
                && window.Find(part.FirstOpenOffset) is null
            )
                part.FirstOpenOffset++;
            if (part.FirstOpenOffset < part.EndOffset)
                continue;
            Delete(part);
            _parts.RemoveAt(index--);
        }
    }

    public void DeleteAll()
    {
        _parts.ForEach(Delete);
        _parts.Clear();
    }

    private bool HasRoom(LogDirectory directory, int bytes)
    {
        var freeBytes = (directory.Capacity.UsableBytes / 2) - node.SpilledBytes.UsedBytes;
        return _space.Bytes + bytes <= MemoryBudget.RoomOf(_space.Budget.UsedBytes, freeBytes);
    }

    private Part Create(LogDirectory directory, long offset)
    {
        var path = SpillFiles.PathOf(directory, node.NewId());
        _parts.Add(new(directory, path, node.Runtime.Disk.Open(path, DiskOpen.CreateNew), offset));
        return _parts[^1];
    }

    /// <summary>Appends an entry to a file, overwriting anything left by a failed write.</summary>
    private void Write(Part part, in MessageFacts facts, ReadOnlySpan<byte> message)
    {
        Span<byte> header = stackalloc byte[HeaderBytes];
        BinaryPrimitives.WriteInt64BigEndian(header, facts.TimestampMs);
        BinaryPrimitives.WriteInt64BigEndian(header[8..], facts.TtlMs);
        BinaryPrimitives.WriteInt32BigEndian(header[16..], facts.BodyBytes);
        BinaryPrimitives.WriteUInt32BigEndian(header[20..], Crc32C.Compute(message));
        BinaryPrimitives.WriteUInt32BigEndian(header[24..], facts.GroupHash);
        header[28] = facts.Priority;
        part.File.Write(part.SizeBytes, header);
        part.File.Write(part.SizeBytes + HeaderBytes, message);
        part.Ends.Add(part.SizeBytes + HeaderBytes + message.Length);
        _entryCount++;
        _space.Set(_space.Bytes + HeaderBytes + message.Length);
    }

    private (Part Part, int Position, int SizeBytes) Find(long offset)
    {
        var (low, high) = (0, _parts.Count - 1);
        while (low < high)
        {
            var middle = (low + high) / 2;
            (low, high) = _parts[middle].EndOffset <= offset ? (middle + 1, high) : (low, middle);
        }

        var part = _parts[low];
        var index = (int)(offset - part.BaseOffset);
        var position = index == 0 ? 0 : part.Ends[index - 1];
        return (part, position, part.Ends[index] - position);
    }

    private void Delete(Part part)
    {
        _entryCount -= part.Ends.Count;
        _space.Set(_space.Bytes - part.SizeBytes);
        try
        {
            part.File.Dispose();
            node.Runtime.Disk.DeleteFile(part.Path);
        }
        catch (IOException)
        {
            // The next start deletes it.
        }
    }

    /// <summary>One spill file.</summary>
    private sealed class Part(LogDirectory directory, string path, IDiskFile file, long baseOffset)
    {
        public LogDirectory Directory => directory;

        public string Path => path;

        public IDiskFile File => file;

        public long BaseOffset { get; } = baseOffset;

        /// <summary>The file position at which each message ends.</summary>
        public List<int> Ends { get; } = [];

        /// <summary>The offset below which all of the file's messages are acknowledged or discarded.</summary>
        public long FirstOpenOffset { get; set; } = baseOffset;

        public long EndOffset => BaseOffset + Ends.Count;

        public int SizeBytes => Ends is [.., var end] ? end : 0;
    }
}
