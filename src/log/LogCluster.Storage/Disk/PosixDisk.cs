using System.Collections.Concurrent;
using System.IO.Enumeration;
using System.Runtime.ExceptionServices;
using System.Security;
using LogCluster.Core.Waiting;
using Microsoft.Win32.SafeHandles;

// This is the I/O boundary: the only code that may access the real file system.
#pragma warning disable RS0030

namespace LogCluster.Storage.Disk;

/// <summary>
/// Implements <c>IDisk</c> on the real file system. It follows symbolic links, but renames and deletes only the link itself. It rejects
/// paths in a locked directory that has since been replaced (<see cref="LockedDirectories"/>). Thread-safe.
/// </summary>
public sealed class PosixDisk : IDisk
{
    private readonly LockedDirectories _locked = new();

    /// <summary>The directories in which <see cref="Stat"/> has found a symbolic link. Opening a log calls it for every segment.</summary>
    private readonly ConcurrentDictionary<string, bool> _withLinks = new(StringComparer.Ordinal);

    public static PosixDisk Instance { get; } = new();

    public int BlockBytes => DirectWriter.BlockBytes;

    public bool DirectoryExists(string path) => Directory.Exists(path);

    public void CreateDirectory(string path) => Do("create", path, () => Directory.CreateDirectory(path));

    public void HideFromOthers(string directory) => Do("restrict", directory, () => FilePermissions.Close(directory));

    public IReadOnlyList<string> ListFiles(string directory) => Sorted(Do("list", directory, () => Directory.GetFiles(directory)));

    public IReadOnlyList<string> ListDirectories(string directory) =>
        Sorted(Do("list", directory, () => Directory.GetDirectories(directory)));

    public IEnumerable<string> EnumerateNames(string directory)
    {
        var options = new EnumerationOptions { AttributesToSkip = FileAttributes.None, IgnoreInaccessible = false };
        using var names = Do("list", directory, () => new FileSystemEnumerable<string>(directory, NameOf, options).GetEnumerator());
        while (Do("list", directory, names.MoveNext))
            yield return names.Current;

        static string NameOf(ref FileSystemEntry entry) => entry.IsDirectory ? $"{entry.FileName}/" : entry.FileName.ToString();
    }

    private static string[] Sorted(string[] paths)
    {
        for (var i = 0; i < paths.Length; i++)
            paths[i] = Path.GetFileName(paths[i]);
        Array.Sort(paths, StringComparer.Ordinal);
        return paths;
    }

    /// <summary>
    /// Runs a file system call, and translates its errors into an <see cref="IOException"/> that names the file. Repeats it after EINTR,
    /// which .NET does not do for every call.
    /// </summary>
    private TResult Do<TResult>(string action, string path, Func<TResult> call)
    {
        _locked.Check(path);
        while (true)
        {
            try
            {
                return call();
            }
            catch (IOException fault) when (fault.HResult == PosixCalls.Interrupted)
            {
                // The call has changed nothing.
            }
            catch (Exception fault) when (DiskFaults.IsFileFault(fault))
            {
                throw DiskFaults.Translate(action, path, fault);
            }
        }
    }

    private void Do(string action, string path, Action call) => Do(action, path, () =>
        {
            call();
            return 0;
        });

    public bool FileExists(string path) => File.Exists(path);

    public DiskFileInfo Stat(string path) => Do("look up", path, () =>
        {
            var info = new FileInfo(path);
            if (!info.Exists)
                throw new FileNotFoundException($"{path} does not exist", path);
            if (!info.Attributes.HasFlag(FileAttributes.ReparsePoint))
                return InfoOf(info.Length, info.LastWriteTimeUtc);
            _withLinks[Path.GetDirectoryName(path)!] = true;
            // FileInfo describes a link itself.
            using var target = File.OpenHandle(path, share: FileShare.ReadWrite | FileShare.Delete);
            return InfoOf(RandomAccess.GetLength(target), File.GetLastWriteTimeUtc(target));
        });

    private static DiskFileInfo InfoOf(long lengthBytes, DateTime modified) =>
        new(lengthBytes, new DateTimeOffset(modified).ToUnixTimeMilliseconds());

    /// <summary>
    /// Opens a file in asynchronous mode, which .NET sockets require for sending files. The operating system sees no difference.
    /// </summary>
    public IDiskFile Open(string path, DiskOpen mode) => new PosixFile(path, Do("open", path, () => File.OpenHandle(
                    path,
                    mode switch
                    {
                        DiskOpen.CreateNew => FileMode.CreateNew,
                        DiskOpen.OpenOrCreate => FileMode.OpenOrCreate,
                        _ => FileMode.Open,
                    },
                    mode == DiskOpen.ReadOnly ? FileAccess.Read : FileAccess.ReadWrite,
                    FileShare.ReadWrite | FileShare.Delete,
                    FileOptions.Asynchronous
                )));

    public void Rename(string from, string to) => Do("rename", from, () =>
        {
            if (Directory.Exists(from))
                Directory.Move(from, to);
            else
                File.Move(from, to, overwrite: true);
        });

    public void DeleteFile(string path) => Do("delete", path, () => File.Delete(path));

    public void DeleteDirectory(string path) => Do("delete", path, () =>
        {
            if (Directory.Exists(path))
                Directory.Delete(path, recursive: true);
        });

    public void FlushDirectory(string path) => Do("flush", path, () => PosixCalls.FlushDirectory(path));

    public bool TryFlushAll(string directory)
    {
        // A segment, or the directory of a partition, may be a link to another disk, which this flush would not cover.
        if (_withLinks.Keys.Any(linked => Path.GetDirectoryName(linked) == directory))
            return false;
        var device = PosixCalls.IdentityOf(directory)?.Device;
        if (ListDirectories(directory).Any(name => PosixCalls.IdentityOf(Path.Combine(directory, name)) is { } own && own.Device != device))
            return false;
        return PosixCalls.TryFlushFileSystem(directory);
    }

    public IReadOnlyList<IOException?> FlushConcurrently(IReadOnlyList<IDiskFile> files) =>
        [.. files.Chunk(ConcurrentFlush.FilesMax).SelectMany(ConcurrentFlush.Run)];

    public DirectWriter? TryCreateDirectWriter(string directory) => DirectWriter.TryCreate(directory);

    public void RunInParallel(IReadOnlyList<Action> jobs, int threadsMax)
    {
        var taken = -1;
        Exception? failure = null;
        // The pool adds threads too slowly for jobs that wait.
        var threads = OptionalThreads.Start(Math.Min(jobs.Count, threadsMax) - 1, "disk jobs", Work);
        Work();
        foreach (var thread in threads)
            thread.Join();
        if (failure is not null)
            ExceptionDispatchInfo.Throw(failure);

        void Work()
        {
            try
            {
                while (Interlocked.Increment(ref taken) is var next && next < jobs.Count)
                    jobs[next]();
            }
            catch (Exception e)
            {
                Interlocked.CompareExchange(ref failure, e, null);
            }
        }
    }

    public void WaitForHandles(TimeSpan pause) => Thread.Sleep(pause);

    public IDisposable? TryLock(string path) =>
        Do("lock", path, () => PosixLock.TryAcquire(path)) is { } taken ? _locked.Guard(Path.GetDirectoryName(path)!, taken) : null;

    public long GetFreeBytes(string directory) => Do("look up the space of", directory, () => new DriveInfo(directory).AvailableFreeSpace);

    public long GetTotalBytes(string directory) => Do("look up the space of", directory, () => new DriveInfo(directory).TotalSize);
}

/// <summary>A file handle; see <see cref="IDiskFile"/>.</summary>
internal sealed class PosixFile(string path, SafeFileHandle handle) : IDiskFile
{
    /// <summary>A second handle for direct writes, which the first such write opens.</summary>
    private SafeFileHandle? _direct;

    public long Length => RandomAccess.GetLength(handle);

    public int Read(long offset, Span<byte> destination)
    {
        var total = 0;
        try
        {
            while (total < destination.Length)
            {
                var read = RandomAccess.Read(handle, destination[total..], offset + total);
                if (read == 0)
                    break;
                total += read;
            }
        }
        catch (Exception fault) when (DiskFaults.IsFileFault(fault))
        {
            throw DiskFaults.Translate("read", path, fault);
        }

        return total;
    }

    public void Advise(DiskAdvice advice, long offset, int lengthBytes) => PosixCalls.Advise(handle, advice, offset, lengthBytes);

    public void Write(long offset, ReadOnlySpan<byte> source)
    {
        try
        {
            RandomAccess.Write(handle, source, offset);
        }
        catch (Exception fault) when (DiskFaults.IsFileFault(fault))
        {
            throw DiskFaults.Translate("write", path, fault);
        }
    }

    public void WriteVectored(long offset, IReadOnlyList<ReadOnlyMemory<byte>> parts)
    {
        try
        {
            RandomAccess.Write(handle, parts, offset);
        }
        catch (Exception fault) when (DiskFaults.IsFileFault(fault))
        {
            throw DiskFaults.Translate("write", path, fault);
        }
    }

    public bool TryStartWrite(DirectWriter writer, long offset, ReadOnlySpan<byte> blocks) =>
        (_direct ??= writer.TryOpen(path)) is { } direct && writer.TryStart(direct, offset, blocks);

    public void FinishWrite(DirectWriter writer) => writer.Finish(path);

    public void SetLength(long length)
    {
        try
        {
            // ext4 writes a file when it is closed after a truncation to 0, even a new one. Thousands of single writes made a clean
            // shutdown slow.
            if (Length != length)
                RandomAccess.SetLength(handle, length);
        }
        catch (Exception fault) when (DiskFaults.IsFileFault(fault))
        {
            throw DiskFaults.Translate("change the length of", path, fault);
        }
    }

    public void Flush() => PosixCalls.FlushData(handle, path);

    /// <summary>Returns the handle without reference counting, because the owner disposes the file only after the last read.</summary>
    public SafeFileHandle? LendHandle() => handle;

    public void ReturnHandle() { }

    public void Dispose()
    {
        _direct?.Dispose();
        handle.Dispose();
    }
}

/// <summary>
/// Translates other exceptions that .NET throws for file faults into an <see cref="IOException"/>: EACCES and EPERM arrive as an
/// <see cref="UnauthorizedAccessException"/>, and a file that grows too large as an argument out of range.
/// </summary>
internal static class DiskFaults
{
    /// <summary>EACCES, which has the same value on all systems.</summary>
    private const int AccessDenied = 13;

    /// <summary>
    /// An exception filter that selects file errors to translate into an <see cref="IOException"/>. False for exceptions of that type, and
    /// for those that indicate a bug.
    /// </summary>
    public static bool IsFileFault(Exception fault) =>
        fault
            is UnauthorizedAccessException
                or SecurityException
                or ArgumentException
                or NotSupportedException
                or OperationCanceledException;

    /// <summary>Converts a file error to an <c>IOException</c> that names the action and the path.</summary>
    /// <param name="action">The verb for the message, such as "open".</param>
    public static IOException Translate(string action, string path, Exception fault) =>
        new($"Could not {action} {path}: {Reason(fault)}", fault)
        {
            // DeviceFault judges a fault by the system's error number.
            HResult =
                fault.InnerException is IOException inner ? inner.HResult
                : fault is UnauthorizedAccessException or SecurityException ? AccessDenied
                : fault.HResult,
        };

    private static string Reason(Exception fault) =>
        fault is UnauthorizedAccessException or SecurityException
            ? "permission denied. The user that runs the node must own its log directories."
            : fault.Message;
}
