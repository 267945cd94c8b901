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
        var copies = new List<string>();
        try
        {
            foreach (var segment in log.View.Segments[Math.Max(log.View.IndexOf(offset), 0)..])
            {
                if (Save(log, segment, Math.Max(offset, segment.BaseOffset)) is { } copy)
                    copies.Add(copy);
            }

            log.Disk.FlushDirectory(log.Directory);
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            // The log keeps its records, and the retry copies them again.
            copies.ForEach(log.Disk.DeleteFile);
            throw;
        }
    }

    /// <summary>Copies one segment's batches from this offset on, and returns the copy's path; null if there are no such batches.</summary>
    private static string? Save(PartitionLog log, LogSegment segment, long offset)
    {
        if (!segment.TryLease())
            throw new IOException($"{segment.Path} was replaced while its records were saved.");
        try
        {
            var position = SegmentTruncation.FindEnd(segment, offset).Position;
            var path = new SegmentFile(log.Directory, offset, Extension).Path;
            return position < segment.SizeBytes ? log.Disk.CopyAside(segment.File, position, segment.SizeBytes, path) : null;
        }
        finally
        {
            segment.Release();
        }
    }
}
