// This is the I/O boundary: the only code that may access the real file system.
#pragma warning disable RS0030
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace LogCluster.Storage.Disk;

/// <summary>
/// System calls that .NET does not offer. Other systems than Linux get the closest call that .NET has. A call that a signal interrupts is
/// repeated, except for close(2), which has released its descriptor anyway, and the hints, whose result does not matter.
/// </summary>
internal static partial class PosixCalls
{
    /// <summary>EINTR.</summary>
    public const int Interrupted = 4;

    private const int ReadOnly = 0;
    private const int CloseOnExec = 0x80000;
    private const int WillNeed = 3;

    /// <summary>
    /// SYNC_FILE_RANGE_WRITE. The waiting flags are omitted, because they would consume write errors that the next flush must report.
    /// </summary>
    private const int StartWriting = 2;

    /// <summary>The maximum range per posix_fadvise call. Linux reads at most one device request per call, and ignores the rest.</summary>
    private const int AdviceBytesMax = 256 << 10;

    /// <summary>
    /// The buffer size for <c>struct stat</c>, in 64-bit words. On 64-bit Linux, the struct has at most 144 bytes, and starts with the
    /// device and inode.
    /// </summary>
    private const int StatWords = 18;

    /// <summary>Whether libc exports <c>stat</c>, as glibc does since 2.33.</summary>
    private static readonly bool HasStat =
        OperatingSystem.IsLinux()
        && Environment.Is64BitProcess
        && NativeLibrary.TryGetExport(NativeLibrary.GetMainProgramHandle(), "stat", out _);

    /// <summary>
    /// True if a sandbox or the file system does not support the last system call: EPERM, EACCES, EINVAL, ENOSYS or EOPNOTSUPP. The call
    /// did not reach the disk, so a fallback is safe.
    /// </summary>
    public static bool WasUnsupported => IsUnsupported(Marshal.GetLastPInvokeError());

    /// <summary>Returns whether an error number is one of those in <see cref="WasUnsupported"/>.</summary>
    public static bool IsUnsupported(int error) => error is 1 or 13 or 22 or 38 or 95;

    /// <summary>
    /// Returns a path's device and inode with stat(2), following links. Null if the path does not exist, or the system is not Linux.
    /// </summary>
    public static FileIdentity? IdentityOf(string path)
    {
        const int NoEntry = 2;
        if (!HasStat)
            return null;
        var words = new ulong[StatWords];
        if (Uninterrupted(() => Stat(path, words)) == 0)
            return new FileIdentity(words[0], words[1]);
        return Marshal.GetLastPInvokeError() == NoEntry ? null : throw Fault($"stat of {path}");
    }

    /// <summary>
    /// Passes an I/O hint to Linux with sync_file_range(2) or posix_fadvise(2). Ignores errors, which affect only performance. Does nothing
    /// on other systems.
    /// </summary>
    public static void Advise(SafeFileHandle handle, DiskAdvice advice, long offset, int lengthBytes)
    {
        if (!OperatingSystem.IsLinux())
            return;
        if (advice == DiskAdvice.WriteBack)
        {
            _ = SyncFileRange(handle, offset, lengthBytes, StartWriting);
            return;
        }

        for (var done = 0; done < lengthBytes; done += AdviceBytesMax)
            _ = FAdvise(handle, offset + done, Math.Min(AdviceBytesMax, lengthBytes - done), WillNeed);
    }

    /// <summary>fdatasync(2): flushes content and length, but not metadata such as the modification time.</summary>
    public static void FlushData(SafeFileHandle handle, string path)
    {
        if (!OperatingSystem.IsLinux())
        {
            RandomAccess.FlushToDisk(handle);
            return;
        }

        if (Uninterrupted(() => FDataSync(handle)) == 0)
            return;
        if (!WasUnsupported)
            throw Fault($"fdatasync of {path}");
        if (Uninterrupted(() => FSync(handle)) != 0)
            throw Fault($"fsync of {path}");
    }

    /// <summary>Makes a directory's entries durable with fsync(2). Windows neither has nor requires such a call.</summary>
    public static void FlushDirectory(string path)
    {
        if (OperatingSystem.IsWindows())
            return;
        WithDirectory(path, descriptor =>
        {
            if (Uninterrupted(() => FSync(descriptor)) != 0)
                throw Fault($"fsync of {path}");
        });
    }

    /// <summary>syncfs(2): flushes the whole file system of the directory. Reports write errors since Linux 5.8.</summary>
    public static bool TryFlushFileSystem(string path)
    {
        if (!OperatingSystem.IsLinux())
            return false;
        var isFlushed = false;
        WithDirectory(path, descriptor =>
        {
            isFlushed = Uninterrupted(() => SyncFileSystem(descriptor)) == 0;
            if (!isFlushed && !WasUnsupported)
                throw Fault($"syncfs of {path}");
        });
        return isFlushed;
    }

    private static void WithDirectory(string path, Action<int> action)
    {
        var descriptor = Uninterrupted(() => Open(path, OperatingSystem.IsLinux() ? ReadOnly | CloseOnExec : ReadOnly));
        if (descriptor < 0)
            throw Fault($"open of {path}");
        try
        {
            action(descriptor);
        }
        finally
        {
            _ = Close(descriptor);
        }
    }

    /// <summary>
    /// Repeats a call while it fails with EINTR, as FUSE and network file systems allow for any call. Unlike a failed flush, an interrupted
    /// flush has discarded no data.
    /// </summary>
    private static int Uninterrupted(Func<int> call)
    {
        int result;
        do
        {
            result = call();
        } while (result < 0 && Marshal.GetLastPInvokeError() == Interrupted);
        return result;
    }

    private static IOException Fault(string what)
    {
        var error = Marshal.GetLastPInvokeError();
        var message = $"{what} failed: {Marshal.GetPInvokeErrorMessage(error)} ({error})";
        return new IOException(message, error);
    }

    [LibraryImport("libc", EntryPoint = "posix_fadvise")]
    private static partial int FAdvise(SafeFileHandle handle, long offset, long length, int advice);

    [LibraryImport("libc", EntryPoint = "sync_file_range")]
    private static partial int SyncFileRange(SafeFileHandle handle, long offset, long length, int flags);

    [LibraryImport("libc", EntryPoint = "fdatasync", SetLastError = true)]
    private static partial int FDataSync(SafeFileHandle handle);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    private static partial int FSync(int descriptor);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    private static partial int FSync(SafeFileHandle handle);

    [LibraryImport("libc", EntryPoint = "stat", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Stat(string path, Span<ulong> words);

    [LibraryImport("libc", EntryPoint = "syncfs", SetLastError = true)]
    private static partial int SyncFileSystem(int descriptor);

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    public static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "close", SetLastError = true)]
    private static partial int Close(int descriptor);
}

/// <summary>The device and inode that uniquely identify a file or directory on this machine, regardless of its name.</summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct FileIdentity(ulong Device, ulong Inode);

/// <summary>
/// Locks a file with both flock(2) and fcntl(2), which are independent on Linux. flock also excludes other callers in this process. fcntl
/// excludes Kafka, which uses it for <c>.lock</c>. Both locks are released when the process exits.
/// </summary>
internal static class PosixLock
{
    /// <summary>
    /// The error codes of a lock conflict: EAGAIN on Linux and macOS; ERROR_SHARING_VIOLATION and ERROR_LOCK_VIOLATION on Windows. Any
    /// other code is a disk error.
    /// </summary>
    private static readonly int[] HeldElsewhere = [11, 35, unchecked((int)0x80070020), unchecked((int)0x80070021)];

    public static IDisposable? TryAcquire(string path)
    {
        FileStream? stream = null;
        try
        {
            stream = new FileStream(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
            if (OperatingSystem.IsLinux() || OperatingSystem.IsWindows())
                stream.Lock(0, long.MaxValue);
            return stream;
        }
        catch (IOException fault) when (HeldElsewhere.Contains(fault.HResult))
        {
            stream?.Dispose();
            return null;
        }
        catch
        {
            stream?.Dispose();
            throw;
        }
    }
}
