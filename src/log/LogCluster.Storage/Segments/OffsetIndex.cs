using System.Buffers.Binary;

namespace LogCluster.Storage.Segments;

/// <summary>
/// A sparse index from offsets to file positions, with entries <c>index.interval.bytes</c> apart. Each entry contains a batch's last
/// offset, relative to the segment's base offset, and its position. Results are hints: the caller verifies that a batch starts there.
/// </summary>
internal sealed class OffsetIndex(IDisk disk, SegmentFile name, long baseOffset, int bytesMax) : IDisposable
{
    public const int EntryBytes = 8;

    private readonly IndexFile _file = new(disk, name, EntryBytes, bytesMax / EntryBytes);

    public IndexFile File => _file;

    public bool IsFull => _file.IsFull(0);

    public void Append(long lastOffset, int position)
    {
        Span<byte> entry = stackalloc byte[EntryBytes];
        BinaryPrimitives.WriteInt32BigEndian(entry, checked((int)(lastOffset - baseOffset)));
        BinaryPrimitives.WriteInt32BigEndian(entry[sizeof(int)..], position);
        _file.Append(entry);
    }

    /// <summary>
    /// Returns the index entry from which to scan forward for <paramref name="offset"/>. Its position is 0 without such an entry, or if the
    /// index is unreadable.
    /// </summary>
    public (long Offset, int Position) UnconfirmedEntryFor(long offset) => LastEntry(offset - baseOffset, byPosition: false);

    /// <summary>The last entry whose position is not above <paramref name="positionMax"/>.</summary>
    public (long Offset, int Position) UnconfirmedEntryAtMost(int positionMax) => LastEntry(positionMax, byPosition: true);

    /// <summary>The last entry whose key is not above <paramref name="key"/>.</summary>
    private (long Offset, int Position) LastEntry(long key, bool byPosition)
    {
        var found = (baseOffset, 0);
        var low = 0;
        var high = _file.Count - 1;
        Span<byte> entry = stackalloc byte[EntryBytes];
        while (low <= high)
        {
            var middle = (low + high) >>> 1;
            if (!_file.TryRead(middle, entry))
                return (baseOffset, 0);
            var (relativeOffset, position) = (
                BinaryPrimitives.ReadInt32BigEndian(entry),
                BinaryPrimitives.ReadInt32BigEndian(entry[sizeof(int)..])
            );
            if ((byPosition ? position : relativeOffset) <= key)
                (found, low) = ((baseOffset + relativeOffset, position), middle + 1);
            else
                high = middle - 1;
        }

        return found;
    }

    /// <summary>True when the entries ascend and lie within a segment of this size. The caller has checked the file's length.</summary>
    public bool AreEntriesSound(long segmentBytes)
    {
        var entries = _file.ReadAll();
        var (previousOffset, previousPosition) = (-1, 0);
        for (var at = 0; at < entries.Length; at += EntryBytes)
        {
            var offset = BinaryPrimitives.ReadInt32BigEndian(entries.AsSpan(at));
            var position = BinaryPrimitives.ReadInt32BigEndian(entries.AsSpan(at + sizeof(int)));
            if (offset <= previousOffset || position <= previousPosition || position >= segmentBytes)
                return false;
            (previousOffset, previousPosition) = (offset, position);
        }

        return true;
    }

    public void Dispose() => _file.Dispose();
}
