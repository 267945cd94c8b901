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
    public static void Save(PartitionLog log, long offset) => Save(log, offset, prefix: log.Directory + Path.DirectorySeparatorChar);

    /// <summary>
    /// Like <see cref="Save(PartitionLog, long)"/>, but the copies survive the deletion of the topic: they are stored beside the
    /// partition's directory, as <c>TOPIC-PARTITION.OFFSET.log.truncated</c>.
    /// </summary>
    public static void SaveOutside(PartitionLog log, long offset)
    {
        // A file name has at most 255 characters.
        const int TopicLengthMax = 190;
        var (topic, partition) = log.Partition;
        Save(log, offset, Path.Combine(Path.GetDirectoryName(log.Directory)!, $"{Excerpt.OfBytes(topic, TopicLengthMax)}-{partition}."));
    }

    private static void Save(PartitionLog log, long offset, string prefix)
    {
        var copies = new List<string>();
        try
        {
            foreach (var segment in log.View.Segments[Math.Max(log.View.IndexOf(offset), 0)..])
            {
                if (Save(log, segment, Math.Max(offset, segment.BaseOffset), prefix) is { } copy)
                    copies.Add(copy);
            }

            log.Disk.FlushDirectory(Path.GetDirectoryName(prefix)!);
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            // The log keeps its records, and the retry copies them again.
            copies.ForEach(log.Disk.DeleteFile);
            throw;
        }
    }

    /// <summary>Copies one segment's batches from this offset on, and returns the copy's path; null if there are no such batches.</summary>
    private static string? Save(PartitionLog log, LogSegment segment, long offset, string prefix)
    {
        if (!segment.TryLease())
            throw new IOException($"{segment.Path} was replaced while its records were saved.");
        try
        {
            var position = SegmentTruncation.FindEnd(segment, offset).Position;
            var path = prefix + Path.GetFileName(new SegmentFile(log.Directory, offset, Extension).Path);
            return position < segment.SizeBytes ? log.Disk.CopyAside(segment.File, position, segment.SizeBytes, path) : null;
        }
        finally
        {
            segment.Release();
        }
    }
}
