namespace LogCluster.Storage.Segments;

/// <summary>
/// Preserves data that recovery truncates. An incomplete last batch is discarded. Valid batches after an invalid one, as a power failure
/// may leave them, are saved in the partition directory as <c>OFFSET.log.damaged</c>, which neither this node nor Kafka reads.
/// </summary>
internal sealed class DamagedData(IDisk disk, string directory)
{
    internal const string Suffix = ".damaged";

    /// <summary>
    /// Copies the file from <paramref name="position"/> on if a valid batch follows; returns the name of the copy, or null for a torn end.
    /// Throws when the copy cannot be written; the caller must then not truncate.
    /// </summary>
    /// <param name="nextOffset">The base offset that the next batch should have.</param>
    public string? SaveTail(LogSegment segment, int position, int fileBytes, long nextOffset)
    {
        if (!HasSoundBatch(segment, position, fileBytes, nextOffset))
            return null;
        var path = disk.CopyAside(segment.File, position, fileBytes, PathOf(nextOffset));
        disk.FlushDirectory(directory);
        return Path.GetFileName(path);
    }

    /// <summary>Renames the log file of a whole segment that follows the damage; returns the new name.</summary>
    public string SaveSegment(LogSegment segment)
    {
        var path = disk.UnusedPath(PathOf(segment.BaseOffset));
        disk.Rename(segment.Path, path);
        return Path.GetFileName(path);
    }

    private string PathOf(long offset) => new SegmentFile(directory, offset, SegmentFile.Log + Suffix).Path;

    /// <summary>Whether a valid batch follows the damage at this position.</summary>
    public static bool HasSoundBatch(LogSegment segment, int position, int fileBytes, long nextOffset) =>
        FindSoundBatch(segment, position, fileBytes, nextOffset) >= 0;

    /// <summary>Returns the position of the first valid batch from the damage at this position on; -1 if there is none.</summary>
    public static int FindSoundBatch(LogSegment segment, int position, int fileBytes, long nextOffset) =>
        BatchSearch.Find(segment.File, position, fileBytes, nextOffset, segment.BaseOffset + int.MaxValue + 1L);

    /// <summary>Returns the end of a log's last valid batch, or else the end of the valid start of its damaged segment.</summary>
    public static OffsetAndEpoch FindEnd(LogSegment damaged, int fileBytes, LogSegment last, OffsetAndEpoch intactEnd) =>
        last == damaged
            ? FindEnd(damaged, damaged.SizeBytes, fileBytes, intactEnd)
            : FindEnd(last, 0, last.SizeBytes, intactEnd with { Offset = last.BaseOffset });

    /// <summary>Returns the end of a segment's last valid batch from this position on, or else <paramref name="end"/>.</summary>
    private static OffsetAndEpoch FindEnd(LogSegment segment, int position, int fileBytes, OffsetAndEpoch end)
    {
        while (FindSoundBatch(segment, position, fileBytes, end.Offset) is var found and >= 0)
        {
            position = found + 1;
            using var reader = new BatchReader(segment.File, found, fileBytes);
            while (reader.MoveNext() && reader.IsCrcValid && reader.Header.BaseOffset >= end.Offset)
                (position, end) = (reader.NextPosition, new(reader.Header.NextOffset, reader.Header.LeaderEpoch));
        }

        return end;
    }
}
