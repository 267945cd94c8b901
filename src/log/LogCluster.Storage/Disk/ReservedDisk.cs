namespace LogCluster.Storage.Disk;

/// <summary>
/// Reserves disk space (<c>logcluster.disk.reserved.bytes</c>), so that a node with a full disk keeps running and can free space. A client
/// write that would use the reserve fails with ENOSPC and writes nothing. Control batches may use half of the reserve, because an exchange
/// must move its pending messages before retention can delete the others. Internal topics, journals and compaction may use three quarters.
/// The rest is for the metadata log, indexes and checkpoints. Thread-safe.
/// </summary>
/// <param name="reservedBytes">The reserve per log directory. A negative value means 5% of its disk, up to 512 MiB.</param>
public sealed class ReservedDisk(IDisk disk, long reservedBytes, TimeProvider time) : ForwardingDisk(disk)
{
    private const long DefaultBytesMax = 512L << 20;

    private readonly Dictionary<string, FreeSpace> _byLogDirectory = new(StringComparer.Ordinal);
    private volatile bool _isKept;

    /// <summary>Starts enforcing the reserve. Until then recovery may use it, because its records are already acknowledged.</summary>
    public void KeepReserve() => _isKept = reservedBytes != 0;

    public override IDiskFile Open(string path, DiskOpen mode)
    {
        var file = Inner.Open(path, mode);
        if (reservedBytes == 0 || mode == DiskOpen.ReadOnly || UseOf(path) is not var (logDirectory, isOfClients))
            return file;
        lock (_byLogDirectory)
        {
            if (!_byLogDirectory.TryGetValue(logDirectory, out var space))
                _byLogDirectory[logDirectory] = space = new FreeSpace(this, logDirectory, time);
            return new ReservedFile(space, isOfClients, file);
        }
    }

    /// <summary>Returns the free bytes of the disk without the reserve.</summary>
    public override long GetFreeBytes(string directory) => Math.Max(0, Inner.GetFreeBytes(directory) - ReserveOf(directory));

    /// <summary>Returns the number of bytes to reserve on a disk of this size.</summary>
    /// <param name="configuredBytes">The value of <c>logcluster.disk.reserved.bytes</c>.</param>
    public static long ReserveOf(long configuredBytes, long totalBytes) =>
        configuredBytes >= 0 ? configuredBytes : Math.Min(totalBytes / 20, DefaultBytesMax);

    private long ReserveOf(string directory) =>
        reservedBytes >= 0 ? reservedBytes : ReserveOf(reservedBytes, Inner.GetTotalBytes(directory));

    /// <summary>Returns a file's log directory, and whether the file stores client records. Null if it may use the whole reserve.</summary>
    private static (string Root, bool IsOfClients)? UseOf(string path)
    {
        var directory = Path.GetDirectoryName(path)!;
        var name = Path.GetFileName(path);
        if (name.StartsWith("journal-", StringComparison.Ordinal))
            return (directory, false);
        var partition = Path.GetFileName(directory);
        if (!name.Contains(".log", StringComparison.Ordinal) || partition == "__cluster_metadata-0")
            return null;
        var isOfClients = name.EndsWith(".log", StringComparison.Ordinal) && !partition.StartsWith("__", StringComparison.Ordinal);
        return (Path.GetDirectoryName(directory) ?? directory, isOfClients);
    }

    /// <summary>
    /// Tracks a log directory's free space. Querying the operating system costs more than a small write, so each query grants a byte credit
    /// for later writes. The credit is small and short-lived, because other writers share the disk.
    /// </summary>
    private sealed class FreeSpace(ReservedDisk owner, string directory, TimeProvider time)
    {
        private const int CreditMs = 1_000;

        /// <summary>The overhead charged per write, because even one byte may allocate a new block.</summary>
        private const int BlockBytes = 4_096;

        private long _creditBytes;
        private long _creditUntilMs;

        /// <summary>
        /// Charges a write to the free space. Returns false if the write would use more of the reserve than it is allowed.
        /// </summary>
        /// <param name="start">The first bytes of the write, or all of them.</param>
        public bool TryUse(int sizeBytes, ReadOnlySpan<byte> start, bool isOfClients)
        {
            if (!owner._isKept)
                return true;
            var monotonicMs = time.MonotonicMs();
            var leftBytes = Interlocked.Add(ref _creditBytes, -(long)sizeBytes - BlockBytes);
            if (leftBytes >= 0 && monotonicMs < Volatile.Read(ref _creditUntilMs))
                return true;
            var reserveBytes = owner.ReserveOf(directory);
            var freeBytes = owner.Inner.GetFreeBytes(directory) - sizeBytes;
            Volatile.Write(ref _creditBytes, Math.Min(freeBytes - reserveBytes, reserveBytes / 8));
            Volatile.Write(ref _creditUntilMs, monotonicMs + CreditMs);
            if (!isOfClients)
                return freeBytes >= reserveBytes / 4;
            return freeBytes >= reserveBytes || (freeBytes >= reserveBytes / 2 && start.Length == sizeBytes && AreControlBatches(start));
        }

        private static bool AreControlBatches(ReadOnlySpan<byte> batches)
        {
            var controlBytes = 0;
            foreach (var batch in new RecordBatchEnumerator(batches))
                controlBytes += batch.Header.IsControl ? batch.SizeBytes : 0;
            return controlBytes == batches.Length;
        }

        public IOException Refusal() => new($"Only the space of logcluster.disk.reserved.bytes is left in {directory}.", DiskFull.Code);
    }

    private sealed class ReservedFile(FreeSpace space, bool isOfClients, IDiskFile file) : ForwardingFile(file)
    {
        public override void Write(long offset, ReadOnlySpan<byte> source)
        {
            Reserve(offset, source.Length, source);
            base.Write(offset, source);
        }

        public override void WriteVectored(long offset, IReadOnlyList<ReadOnlyMemory<byte>> parts)
        {
            Reserve(offset, parts.Sum(static part => part.Length), parts[0].Span);
            base.WriteVectored(offset, parts);
        }

        private void Reserve(long offset, int sizeBytes, ReadOnlySpan<byte> start)
        {
            var hasRoom = space.TryUse(sizeBytes, start, isOfClients);
            // A write inside the file takes no space.
            if (!hasRoom && offset + sizeBytes > Length)
                throw space.Refusal();
        }
    }
}
