using Microsoft.Win32.SafeHandles;

namespace LogCluster.Storage.Disk;

/// <summary>
/// A disk whose last <paramref name="reservedBytes"/> are not for records of clients (<c>logcluster.disk.reserved.bytes</c>). Below that it
/// counts as full: an append to a segment fails with ENOSPC before it writes anything. Metadata, internal topics, indexes and checkpoints
/// use the reserve, so the node goes on and can make room. Thread-safe.
/// </summary>
public sealed class ReservedDisk(IDisk disk, long reservedBytes) : IDisk
{
    private const string Segment = ".log";

    /// <summary>How the names of internal topics begin.</summary>
    private const string Internal = "__";

    /// <summary>ENOSPC on Linux.</summary>
    private const int NoSpace = 28;

    public bool DirectoryExists(string path) => disk.DirectoryExists(path);

    public void CreateDirectory(string path) => disk.CreateDirectory(path);

    public IReadOnlyList<string> ListFiles(string directory) => disk.ListFiles(directory);

    public IReadOnlyList<string> ListDirectories(string directory) => disk.ListDirectories(directory);

    public bool FileExists(string path) => disk.FileExists(path);

    public DiskFileInfo Stat(string path) => disk.Stat(path);

    public IDiskFile Open(string path, DiskOpen mode)
    {
        var file = disk.Open(path, mode);
        var directory = Path.GetDirectoryName(path)!;
        var isOfClients =
            path.EndsWith(Segment, StringComparison.Ordinal) && !Path.GetFileName(directory).StartsWith(Internal, StringComparison.Ordinal);
        return isOfClients && mode != DiskOpen.ReadOnly ? new ReservedFile(this, directory, file) : file;
    }

    public void Rename(string from, string to) => disk.Rename(from, to);

    public void DeleteFile(string path) => disk.DeleteFile(path);

    public void DeleteDirectory(string path) => disk.DeleteDirectory(path);

    public void FlushDirectory(string path) => disk.FlushDirectory(path);

    public bool TryFlushAll(string directory) => disk.TryFlushAll(directory);

    public void RunInParallel(IReadOnlyList<Action> jobs, int threadsMax) => disk.RunInParallel(jobs, threadsMax);

    public IDisposable? TryLock(string path) => disk.TryLock(path);

    /// <summary>Returns the free bytes of the disk without the reserve.</summary>
    public long GetFreeBytes(string directory) => Math.Max(0, disk.GetFreeBytes(directory) - reservedBytes);

    public long GetTotalBytes(string directory) => disk.GetTotalBytes(directory);

    private sealed class ReservedFile(ReservedDisk owner, string directory, IDiskFile file) : IDiskFile
    {
        public long Length => file.Length;

        public SafeFileHandle? LendHandle() => file.LendHandle();

        public void ReturnHandle() => file.ReturnHandle();

        public void Advise(DiskAdvice advice, long offset, int lengthBytes) => file.Advise(advice, offset, lengthBytes);

        public int Read(long offset, Span<byte> destination) => file.Read(offset, destination);

        public void Write(long offset, ReadOnlySpan<byte> source)
        {
            if (owner.GetFreeBytes(directory) < source.Length)
                throw new IOException($"Only the space of logcluster.disk.reserved.bytes is left for {directory}.", NoSpace);
            file.Write(offset, source);
        }

        public void SetLength(long length) => file.SetLength(length);

        public void Flush() => file.Flush();

        public void Dispose() => file.Dispose();
    }
}
