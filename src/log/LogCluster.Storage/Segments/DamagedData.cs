namespace LogCluster.Storage.Segments;

/// <summary>
/// Preserves data that recovery truncates. A torn write from a crash has no valid batch after it, and is discarded. Valid batches after a
/// corrupt one indicate a disk or operator error, and may be the only copy. They are saved in the partition directory as
/// <c>OFFSET.log.damaged</c>, which neither this node nor Kafka reads.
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
        BatchSearch.Find(segment.File, position, fileBytes, nextOffset, segment.BaseOffset + int.MaxValue + 1L) >= 0;
}
