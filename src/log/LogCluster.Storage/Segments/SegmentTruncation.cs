using System.Buffers.Binary;

namespace LogCluster.Storage.Segments;

/// <summary>
/// Truncates a segment. The remaining batches get a new segment object, and also a new file if the old segment has readers: these must
/// never see new bytes at positions that they are reading. Truncation is durable before the next append, so that no crash brings truncated
/// batches back.
/// </summary>
internal static class SegmentTruncation
{
    /// <summary>
    /// Returns the file position and the new end offset for a truncation that removes all records at or above <paramref name="offset"/>.
    /// </summary>
    public static (int Position, long EndOffset) FindEnd(LogSegment segment, long offset)
    {
        var walker = new BatchWalker(
            segment.File,
            segment.BatchPositionFor(offset),
            segment.SizeBytes,
            stackalloc byte[BatchWalker.BufferBytes]
        );
        while (walker.MoveNext())
        {
            if (walker.Current.LastOffset >= offset)
                return (walker.Position, Math.Min(offset, walker.Current.BaseOffset));
        }

        return (walker.NextPosition, offset);
    }

    public static LogSegment Truncate(IDisk disk, string directory, IndexSettings indexes, LogSegment old, int sizeBytes, long endOffset)
    {
        var offsetEntries = old.Offsets.File.ReadAll();
        var timeEntries = old.Times.File.ReadAll();
        var transactions = old.Transactions.Entries;
        if (old.Retire())
            Shorten(disk, old.Path, sizeBytes);
        else
            CopyPrefix(disk, old, sizeBytes);
        disk.FlushDirectory(directory);

        var segment = new LogSegment(disk, directory, old.BaseOffset, indexes, sizeBytes, hasTransactionIndex: transactions.Count > 0)
        {
            CreatedMs = old.CreatedMs,
        };
        segment.LastAppendMs = old.LastAppendMs;
        segment.StartIndexes();
        foreach (var transaction in transactions.Where(transaction => transaction.LastOffset < endOffset))
            segment.Transactions.Add(transaction);
        segment.Transactions.WriteUnlessFull();
        RestoreIndexes(segment, offsetEntries, timeEntries, sizeBytes, endOffset);
        return segment;
    }

    private static void Shorten(IDisk disk, string path, int sizeBytes)
    {
        using var file = disk.Open(path, DiskOpen.Existing);
        file.SetLength(sizeBytes);
        file.Flush();
    }

    private static void CopyPrefix(IDisk disk, LogSegment old, int sizeBytes)
    {
        // A compaction may write a .cleaned file for the same segment right now.
        var temporary = old.Path + ".tmp";
        using (var copy = disk.Recreate(temporary))
        using (var source = disk.Open(old.Path, DiskOpen.ReadOnly))
        {
            source.CopyTo(0, sizeBytes, copy);
            copy.Flush();
            copy.CheckContent(temporary, sizeBytes, source.ChecksumOf(sizeBytes));
        }

        disk.Rename(temporary, old.Path);
    }

    private static void RestoreIndexes(LogSegment segment, byte[] offsetEntries, byte[] timeEntries, int sizeBytes, long endOffset)
    {
        for (var at = 0; at < offsetEntries.Length; at += OffsetIndex.EntryBytes)
        {
            var offset = segment.BaseOffset + BinaryPrimitives.ReadInt32BigEndian(offsetEntries.AsSpan(at));
            var position = BinaryPrimitives.ReadInt32BigEndian(offsetEntries.AsSpan(at + sizeof(int)));
            if (offset < endOffset && position < sizeBytes)
                segment.Offsets.Append(offset, position);
        }

        for (var at = 0; at < timeEntries.Length; at += TimeIndex.EntryBytes)
        {
            var timestampMs = BinaryPrimitives.ReadInt64BigEndian(timeEntries.AsSpan(at));
            var offset = segment.BaseOffset + BinaryPrimitives.ReadInt32BigEndian(timeEntries.AsSpan(at + sizeof(long)));
            if (offset < endOffset)
                segment.Times.Append(new TimestampOffset(timestampMs, offset));
        }

        var largest = segment.Times.LastEntry;
        segment.RestoreSize(sizeBytes);
        var walker = new BatchWalker(
            segment.File,
            segment.BatchPositionAtMost(sizeBytes),
            sizeBytes,
            stackalloc byte[BatchWalker.BufferBytes]
        );
        while (walker.MoveNext())
        {
            if (walker.Current.MaxTimestampMs > largest.TimestampMs)
                largest = new TimestampOffset(walker.Current.MaxTimestampMs, walker.Current.LastOffset);
        }

        segment.SetLargestTimestamp(largest);
    }
}
