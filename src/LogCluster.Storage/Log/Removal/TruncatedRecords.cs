using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// Keeps a copy of records that a log is about to truncate although they may exist nowhere else. They stay in the partition's directory
/// as <c>OFFSET.log.truncated</c>, in the format of a segment. Neither this node nor Kafka reads these files.
/// </summary>
public static class TruncatedRecords
{
    public const string Extension = SegmentFile.Log + ".truncated";

    /// <summary>
    /// Copies the batches from this offset on, durably. The log must not change meanwhile. Throws <see cref="IOException"/>.
    /// </summary>
    public static void Save(PartitionLog log, long offset)
    {
        foreach (var segment in log.View.Segments[Math.Max(log.View.IndexOf(offset), 0)..])
        {
            if (!segment.TryLease())
                throw new IOException($"{segment.Path} was replaced while its records were saved.");
            try
            {
                Save(log, segment, Math.Max(offset, segment.BaseOffset));
            }
            finally
            {
                segment.Release();
            }
        }

        log.Disk.FlushDirectory(log.Directory);
    }

    private static void Save(PartitionLog log, LogSegment segment, long offset)
    {
        var position = SegmentTruncation.FindEnd(segment, offset).Position;
        if (position >= segment.SizeBytes)
            return;
        using var copy = log.Disk.Open(new SegmentFile(log.Directory, offset, Extension).Path, DiskOpen.OpenOrCreate);
        copy.SetLength(0);
        segment.File.CopyTo(position, segment.SizeBytes, copy);
        copy.Flush();
    }
}
