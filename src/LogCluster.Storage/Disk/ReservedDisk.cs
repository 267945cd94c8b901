using LogCluster.Records;

namespace LogCluster.Storage.Disk;

/// <summary>
/// A disk whose last <paramref name="reservedBytes"/> are not for records of clients (<c>logcluster.disk.reserved.bytes</c>). Below that it
/// counts as full: an append to a segment fails with ENOSPC before it writes anything. Metadata, internal topics, indexes and checkpoints
/// use the reserve, so the node goes on and can make room. Control batches may use half of it: an exchange has to move its pending
/// messages before retention can delete the others. Thread-safe.
/// </summary>
public sealed class ReservedDisk(IDisk disk, long reservedBytes) : ForwardingDisk(disk)
{
    private const string Segment = ".log";

    /// <summary>How the names of internal topics begin.</summary>
    private const string Internal = "__";

    public override IDiskFile Open(string path, DiskOpen mode)
    {
        var file = Inner.Open(path, mode);
        var directory = Path.GetDirectoryName(path)!;
        var isOfClients =
            path.EndsWith(Segment, StringComparison.Ordinal) && !Path.GetFileName(directory).StartsWith(Internal, StringComparison.Ordinal);
        return isOfClients && mode != DiskOpen.ReadOnly ? new ReservedFile(this, directory, file) : file;
    }

    /// <summary>Returns the free bytes of the disk without the reserve.</summary>
    public override long GetFreeBytes(string directory) => Math.Max(0, Inner.GetFreeBytes(directory) - reservedBytes);

    private bool FitsReserve(string directory, ReadOnlySpan<byte> batches)
    {
        var controlBytes = 0;
        foreach (var batch in new RecordBatchEnumerator(batches))
            controlBytes += batch.Header.IsControl ? batch.SizeBytes : 0;
        return controlBytes == batches.Length && Inner.GetFreeBytes(directory) - controlBytes >= reservedBytes / 2;
    }

    private sealed class ReservedFile(ReservedDisk owner, string directory, IDiskFile file) : ForwardingFile(file)
    {
        public override void Write(long offset, ReadOnlySpan<byte> source)
        {
            if (owner.GetFreeBytes(directory) < source.Length && !owner.FitsReserve(directory, source))
                throw new IOException($"Only the space of logcluster.disk.reserved.bytes is left for {directory}.", DiskFull.Code);
            base.Write(offset, source);
        }
    }
}
