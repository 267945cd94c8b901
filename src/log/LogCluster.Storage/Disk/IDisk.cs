using System.Runtime.InteropServices;
using LogCluster.Records.Compression;
using Microsoft.Win32.SafeHandles;

namespace LogCluster.Storage.Disk;

/// <summary>
/// The file system as the log uses it, and the seam where the simulator injects crashes and faults. Paths are absolute. Every fault is an
/// <see cref="IOException"/>. Thread-safe. <see cref="IDiskFile.Flush"/> makes content durable. A created, renamed or deleted name becomes
/// durable only by <see cref="FlushDirectory"/> of its directory.
/// </summary>
public interface IDisk
{
    /// <summary>The unit in which the disk writes. A write that begins inside a block also rewrites the block's earlier bytes.</summary>
    int BlockBytes => 1;

    bool DirectoryExists(string path);

    /// <summary>Creates the directory and its parents; no error when it exists.</summary>
    void CreateDirectory(string path);

    /// <summary>Denies users other than the owner and the group access to a directory's contents, if it exists.</summary>
    void HideFromOthers(string directory) { }

    /// <summary>Returns the names of the files in a directory, without paths, in ordinal order.</summary>
    IReadOnlyList<string> ListFiles(string directory);

    /// <summary>Returns the names of a directory's subdirectories, without paths, in ordinal order.</summary>
    IReadOnlyList<string> ListDirectories(string directory);

    /// <summary>
    /// Enumerates the names in a directory, in any order. The names of subdirectories end with a slash. The real disk reads the directory
    /// incrementally, so each step is short even if the directory is huge.
    /// </summary>
    IEnumerable<string> EnumerateNames(string directory) =>
        [.. ListDirectories(directory).Select(name => name + '/'), .. ListFiles(directory)];

    bool FileExists(string path);

    /// <summary>Returns a file's length and modification time. Throws <see cref="FileNotFoundException"/> if it does not exist.</summary>
    DiskFileInfo Stat(string path);

    IDiskFile Open(string path, DiskOpen mode);

    /// <summary>Atomically renames a file or directory within its parent, and replaces any file with the new name.</summary>
    void Rename(string from, string to);

    /// <summary>Deletes a file, if it exists. Open handles remain readable.</summary>
    void DeleteFile(string path);

    /// <summary>Deletes a directory recursively, if it exists.</summary>
    void DeleteDirectory(string path);

    void FlushDirectory(string path);

    /// <summary>
    /// Makes all content and names below the directory durable at once, which is far cheaper than flushing many files one by one. False if
    /// the system cannot do that.
    /// </summary>
    bool TryFlushAll(string directory);

    /// <summary>
    /// Flushes several files of this disk, as <see cref="IDiskFile.Flush"/> does, and returns the error of each file or null. A real disk
    /// flushes them concurrently.
    /// </summary>
    IReadOnlyList<IOException?> FlushConcurrently(IReadOnlyList<IDiskFile> files) => [.. files.Select(file => file.TryFlush())];

    /// <summary>Creates a writer for <see cref="IDiskFile.TryStartWrite"/>; null if the directory does not support direct I/O.</summary>
    DirectWriter? TryCreateDirectWriter(string directory) => null;

    /// <summary>
    /// Runs independent jobs on this disk, and throws the exception of one that failed. A real disk uses several threads, and waits for all
    /// of them.
    /// </summary>
    void RunInParallel(IReadOnlyList<Action> jobs, int threadsMax)
    {
        foreach (var job in jobs)
            job();
    }

    /// <summary>
    /// Blocks the caller so that others can close files, see <see cref="OutOfHandles"/>. A disk in memory returns at once.
    /// </summary>
    void WaitForHandles(TimeSpan pause) { }

    /// <summary>
    /// Creates and locks a file; null when another process, or another caller in this one, holds the lock. Disposing unlocks.
    /// </summary>
    IDisposable? TryLock(string path);

    /// <summary>The bytes that can still be written on the directory's file system.</summary>
    long GetFreeBytes(string directory);

    long GetTotalBytes(string directory);
}

/// <summary>
/// An open file with positional reads and writes only, so any number of readers can run beside one writer. Every fault is an
/// <see cref="IOException"/>. The owner disposes it after the last read.
/// </summary>
public interface IDiskFile : IDisposable
{
    long Length { get; }

    /// <summary>
    /// Fills <paramref name="destination"/> from <paramref name="offset"/> on and returns the number of bytes, which is smaller only at the
    /// end of the file.
    /// </summary>
    int Read(long offset, Span<byte> destination);

    /// <summary>
    /// Asks the operating system to start read-ahead or write-back for a byte range. Only a hint; it may block while the queue of the
    /// device is full.
    /// </summary>
    void Advise(DiskAdvice advice, long offset, int lengthBytes);

    /// <summary>Writes all bytes at an offset. After an exception, any part of them may have been written.</summary>
    void Write(long offset, ReadOnlySpan<byte> source);

    /// <summary>Writes consecutive parts as one write (pwritev). A file without vectored I/O joins them first.</summary>
    void WriteVectored(long offset, IReadOnlyList<ReadOnlyMemory<byte>> parts)
    {
        using var joined = new ByteBuffer(parts.Sum(static part => part.Length));
        foreach (var part in parts)
            joined.Add(part.Span);
        Write(offset, joined.Written);
    }

    /// <summary>
    /// Starts overwriting whole blocks that were written and flushed before, and does not wait for the disk. Returns false if the caller
    /// must use <see cref="Write"/> instead. Otherwise the next call on this file must be <see cref="FinishWrite"/>.
    /// </summary>
    bool TryStartWrite(DirectWriter writer, long offset, ReadOnlySpan<byte> blocks) => false;

    /// <summary>Waits until the started write is durable. After an exception, any part of it may have been written.</summary>
    void FinishWrite(DirectWriter writer) => throw new InvalidOperationException("No write has started.");

    void SetLength(long length);

    /// <summary>
    /// Makes content and length durable (fdatasync). Never retry after a failure: a second call may succeed although written data is lost.
    /// </summary>
    void Flush();

    /// <summary>
    /// The operating system's handle for sendfile(2); null if there is none. It stays open until <see cref="ReturnHandle"/>, which the
    /// caller must call once for each handle.
    /// </summary>
    SafeFileHandle? LendHandle();

    void ReturnHandle();
}

/// <summary>An I/O hint for <see cref="IDiskFile.Advise"/>.</summary>
public enum DiskAdvice
{
    /// <summary>Begins to read from the disk into the page cache.</summary>
    Prefetch,

    /// <summary>Begins to write from the page cache to the disk. This makes nothing durable, but the next flush has less to do.</summary>
    WriteBack,
}

/// <summary>The mode in which <see cref="IDisk.Open"/> opens a file.</summary>
public enum DiskOpen
{
    /// <summary>Opens a file that must exist, to read and write.</summary>
    Existing,

    /// <summary>Opens a file that must exist, only to read.</summary>
    ReadOnly,

    /// <summary>Creates a file that must not exist.</summary>
    CreateNew,

    OpenOrCreate,
}

/// <summary>Length and modification time of a file; the time is wall clock, in milliseconds since 1970.</summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct DiskFileInfo(long LengthBytes, long LastModifiedMs);
