using Microsoft.Win32.SafeHandles;

namespace LogCluster.Storage.Disk;

/// <summary>Passes every call on to another disk, so that a decorator overrides only the calls that it changes.</summary>
public abstract class ForwardingDisk(IDisk inner) : IDisk
{
    protected IDisk Inner => inner;

    public int BlockBytes => inner.BlockBytes;

    public bool DirectoryExists(string path) => inner.DirectoryExists(path);

    public virtual void CreateDirectory(string path) => inner.CreateDirectory(path);

    public void HideFromOthers(string directory) => inner.HideFromOthers(directory);

    public virtual IReadOnlyList<string> ListFiles(string directory) => inner.ListFiles(directory);

    public virtual IReadOnlyList<string> ListDirectories(string directory) => inner.ListDirectories(directory);

    public bool FileExists(string path) => inner.FileExists(path);

    public DiskFileInfo Stat(string path) => inner.Stat(path);

    public virtual IDiskFile Open(string path, DiskOpen mode) => inner.Open(path, mode);

    public virtual void Rename(string from, string to) => inner.Rename(from, to);

    public virtual void DeleteFile(string path) => inner.DeleteFile(path);

    public virtual void DeleteDirectory(string path) => inner.DeleteDirectory(path);

    public virtual void FlushDirectory(string path) => inner.FlushDirectory(path);

    public virtual bool TryFlushAll(string directory) => inner.TryFlushAll(directory);

    public virtual IReadOnlyList<IOException?> FlushConcurrently(IReadOnlyList<IDiskFile> files) => inner.FlushConcurrently(files);

    public DirectWriter? TryCreateDirectWriter(string directory) => inner.TryCreateDirectWriter(directory);

    public void RunInParallel(IReadOnlyList<Action> jobs, int threadsMax) => inner.RunInParallel(jobs, threadsMax);

    public void WaitForHandles(TimeSpan pause) => inner.WaitForHandles(pause);

    public virtual IDisposable? TryLock(string path) => inner.TryLock(path);

    public virtual long GetFreeBytes(string directory) => inner.GetFreeBytes(directory);

    public long GetTotalBytes(string directory) => inner.GetTotalBytes(directory);
}

/// <summary>Passes every call on to another file, which it owns.</summary>
public abstract class ForwardingFile(IDiskFile inner) : IDiskFile
{
    public long Length => inner.Length;

    public int Read(long offset, Span<byte> destination) => inner.Read(offset, destination);

    public void Advise(DiskAdvice advice, long offset, int lengthBytes) => inner.Advise(advice, offset, lengthBytes);

    public virtual void Write(long offset, ReadOnlySpan<byte> source) => inner.Write(offset, source);

    public virtual void WriteVectored(long offset, IReadOnlyList<ReadOnlyMemory<byte>> parts) => inner.WriteVectored(offset, parts);

    public virtual bool TryStartWrite(DirectWriter writer, long offset, ReadOnlySpan<byte> blocks) =>
        inner.TryStartWrite(writer, offset, blocks);

    public virtual void FinishWrite(DirectWriter writer) => inner.FinishWrite(writer);

    public virtual void SetLength(long length) => inner.SetLength(length);

    public virtual void Flush() => inner.Flush();

    public SafeFileHandle? LendHandle() => inner.LendHandle();

    public void ReturnHandle() => inner.ReturnHandle();

    public void Dispose()
    {
        inner.Dispose();
        GC.SuppressFinalize(this);
    }
}
