using LogCluster.Storage.Disk;
using Microsoft.Win32.SafeHandles;

namespace LogCluster.Storage.Tests.Support;

/// <summary>A disk that delays the flushes and the deletion of one file until the test resumes them.</summary>
internal sealed class SlowDisk(IDisk disk, string slowFile) : IDisk, IDisposable
{
    private readonly ManualResetEventSlim _resume = new();

    /// <summary>Set when the first slow call has begun.</summary>
    public ManualResetEventSlim Begun { get; } = new();

    public void Resume() => _resume.Set();

    public IDiskFile Open(string path, DiskOpen mode) => new SlowFile(this, disk.Open(path, mode), path);

    private void DelayIfSlow(string path)
    {
        if (!path.EndsWith(slowFile, StringComparison.Ordinal))
            return;
        Begun.Set();
        Assert.True(_resume.Wait(TimeSpan.FromSeconds(30)));
    }

    public bool DirectoryExists(string path) => disk.DirectoryExists(path);

    public void CreateDirectory(string path) => disk.CreateDirectory(path);

    public IReadOnlyList<string> ListFiles(string directory) => disk.ListFiles(directory);

    public IReadOnlyList<string> ListDirectories(string directory) => disk.ListDirectories(directory);

    public bool FileExists(string path) => disk.FileExists(path);

    public DiskFileInfo Stat(string path) => disk.Stat(path);

    public void Rename(string from, string to) => disk.Rename(from, to);

    public void DeleteFile(string path)
    {
        DelayIfSlow(path);
        disk.DeleteFile(path);
    }

    public void DeleteDirectory(string path) => disk.DeleteDirectory(path);

    public void FlushDirectory(string path) => disk.FlushDirectory(path);

    public bool TryFlushAll(string directory) => disk.TryFlushAll(directory);

    public IDisposable? TryLock(string path) => disk.TryLock(path);

    public long GetFreeBytes(string directory) => disk.GetFreeBytes(directory);

    public long GetTotalBytes(string directory) => disk.GetTotalBytes(directory);

    public void Dispose()
    {
        Begun.Dispose();
        _resume.Dispose();
    }

    private sealed class SlowFile(SlowDisk owner, IDiskFile file, string path) : IDiskFile
    {
        public long Length => file.Length;

        public void Advise(DiskAdvice advice, long offset, int lengthBytes) => file.Advise(advice, offset, lengthBytes);

        public int Read(long offset, Span<byte> destination) => file.Read(offset, destination);

        public void Write(long offset, ReadOnlySpan<byte> source) => file.Write(offset, source);

        public void SetLength(long length) => file.SetLength(length);

        public void Flush()
        {
            owner.DelayIfSlow(path);
            file.Flush();
        }

        public SafeFileHandle? LendHandle() => file.LendHandle();

        public void ReturnHandle() => file.ReturnHandle();

        public void Dispose() => file.Dispose();
    }
}
