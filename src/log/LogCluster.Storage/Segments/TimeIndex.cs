using System.Buffers.Binary;
using System.Runtime.InteropServices;

namespace LogCluster.Storage.Segments;

/// <summary>
/// A sparse index from timestamps to offsets. Each entry contains the largest timestamp so far and the last offset of its batch, relative
/// to the segment's base offset. Entries are added with offset index entries and on sealing, so a sealed segment's last entry has its
/// largest timestamp.
/// </summary>
internal sealed class TimeIndex(IDisk disk, SegmentFile name, long baseOffset, int bytesMax) : IDisposable
{
    public const int EntryBytes = 12;

    private readonly IndexFile _file = new(disk, name, EntryBytes, bytesMax / EntryBytes);

    public IndexFile File => _file;

    /// <summary>True if the index is full, except for one entry that is reserved for sealing.</summary>
    public bool IsFull => _file.IsFull(1);

    /// <summary>
    /// The last entry, or (-1, base offset) if the index is empty. Its timestamp is <see cref="long.MaxValue"/> if it is unreadable.
    /// </summary>
    public TimestampOffset LastEntry => _file.Count is var count and > 0 ? ReadEntry(count - 1) : new TimestampOffset(-1, baseOffset);

    /// <summary>Adds an entry if the timestamp is larger than the last one.</summary>
    public void Append(TimestampOffset largest)
    {
        if (largest.TimestampMs <= LastEntry.TimestampMs)
            return;
        Span<byte> entry = stackalloc byte[EntryBytes];
        BinaryPrimitives.WriteInt64BigEndian(entry, largest.TimestampMs);
        BinaryPrimitives.WriteInt32BigEndian(entry[sizeof(long)..], checked((int)(largest.Offset - baseOffset)));
        _file.Append(entry);
    }

    /// <summary>Returns the offset at which to start scanning for the first record at or after <paramref name="timestampMs"/>.</summary>
    public long OffsetFor(long timestampMs)
    {
        var low = 0;
        var high = _file.Count - 1;
        while (low <= high)
        {
            var middle = (low + high) >>> 1;
            if (ReadEntry(middle).TimestampMs <= timestampMs)
                low = middle + 1;
            else
                high = middle - 1;
        }

        return high < 0 ? baseOffset : ReadEntry(high).Offset;
    }

    /// <summary>Reads an entry. For an unreadable entry, returns a value that moves the search toward the start of the segment.</summary>
    private TimestampOffset ReadEntry(int index)
    {
        Span<byte> entry = stackalloc byte[EntryBytes];
        return _file.TryRead(index, entry) ? ToEntry(entry) : new TimestampOffset(long.MaxValue, baseOffset);
    }

    private TimestampOffset ToEntry(ReadOnlySpan<byte> entry) =>
        new(BinaryPrimitives.ReadInt64BigEndian(entry), baseOffset + BinaryPrimitives.ReadInt32BigEndian(entry[sizeof(long)..]));

    /// <summary>True when the entries ascend and lie within the segment's offsets. The caller has checked the file's length.</summary>
    public bool AreEntriesSound(long nextOffset)
    {
        var entries = _file.ReadAll();
        var previous = new TimestampOffset(-1, baseOffset - 1);
        for (var at = 0; at < entries.Length; at += EntryBytes)
        {
            var entry = ToEntry(entries.AsSpan(at));
            if (entry.TimestampMs <= previous.TimestampMs || entry.Offset <= previous.Offset || entry.Offset >= nextOffset)
                return false;
            previous = entry;
        }

        return true;
    }

    public void Dispose() => _file.Dispose();
}

/// <summary>A record's timestamp (-1: none) and offset.</summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct TimestampOffset(long TimestampMs, long Offset);
