using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace LogCluster.Storage.Disk;

/// <summary>
/// Performs durable writes without blocking a thread, one at a time. It submits each write with io_submit(2) to a file that is open with
/// O_DIRECT and O_DSYNC, and the kernel signals its completion on an eventfd. Files use it through
/// <see cref="IDiskFile.TryStartWrite"/>. Not thread-safe.
/// </summary>
public sealed unsafe partial class DirectWriter : IDisposable
{
    /// <summary>The alignment of each write's offset and length. It is a multiple of every common sector size.</summary>
    public const int BlockBytes = 4_096;

    /// <summary>The size limit of a write, whose bytes are copied into an aligned buffer.</summary>
    public const int WriteBytesMax = 2 << 20;

    private const int CloseOnExec = 0x80000;
    private const int WriteOnly = 1;
    private const int DataSync = 0x1000;
    private const int InvalidArgument = 22;

    /// <summary>The statfs(2) types of ext4 and XFS. Other file systems reject direct I/O, or may complete it inside io_submit.</summary>
    private static readonly long[] AsynchronousFileSystems = [0xEF53, 0x58465342];

    private readonly AsyncIoContext _context;
    private readonly SafeFileHandle _completions;
    private byte* _buffer = (byte*)NativeMemory.AlignedAlloc(WriteBytesMax, BlockBytes);

    /// <summary>The size of the write that has not been finished; 0 if there is none.</summary>
    private int _startedBytes;

    /// <summary>The bytes that the started write has written, or its negative error number; null while it is in flight.</summary>
    private long? _result;

    private DirectWriter(AsyncIoContext context, SafeFileHandle completions) => (_context, _completions) = (context, completions);

    /// <summary>The eventfd that is signaled after each write. Poll it edge-triggered, because nothing reads it.</summary>
    public int CompletionDescriptor => (int)_completions.DangerousGetHandle();

    /// <summary>True once the kernel has rejected direct writes as such, so that no further write starts.</summary>
    public bool IsRejected { get; private set; }

    /// <summary>Whether the started write has completed, so that <see cref="IDiskFile.FinishWrite"/> would not block.</summary>
    public bool HasCompleted => TryCollect(mayWait: false);

    /// <summary>Creates a writer for the files of a directory. Returns null if the kernel or the file system does not support it.</summary>
    internal static DirectWriter? TryCreate(string directory)
    {
        Span<long> fileSystem = stackalloc long[16];
        if (!OperatingSystem.IsLinux() || StatFileSystem(directory, fileSystem) != 0 || !AsynchronousFileSystems.Contains(fileSystem[0]))
            return null;
        if (AsyncIoContext.TryCreate(capacity: 1) is not { } context)
            return null;
        if (EventCreate(0, CloseOnExec) is >= 0 and var completions)
            return new DirectWriter(context, new SafeFileHandle(completions, ownsHandle: true));
        context.Dispose();
        return null;
    }

    /// <summary>Opens a file for direct writes. Returns null after any error, which a buffered write then reports or avoids.</summary>
    internal SafeFileHandle? TryOpen(string path)
    {
        if (PosixCalls.Open(path, WriteOnly | DataSync | _context.DirectFlag | CloseOnExec) is >= 0 and var descriptor)
            return new SafeFileHandle(descriptor, ownsHandle: true);
        IsRejected = Marshal.GetLastPInvokeError() == InvalidArgument;
        return null;
    }

    /// <summary>Submits a write of whole blocks. Returns false if the kernel has not accepted it; nothing is written then.</summary>
    internal bool TryStart(SafeFileHandle file, long offset, ReadOnlySpan<byte> blocks)
    {
        Invariant.Check(_startedBytes == 0 && _buffer is not null && offset % BlockBytes == 0 && blocks.Length % BlockBytes == 0);
        blocks.CopyTo(new Span<byte>(_buffer, WriteBytesMax));
        var write = new AsyncIoRequest
        {
            Operation = AsyncIoRequest.Write,
            File = (int)file.DangerousGetHandle(),
            Buffer = _buffer,
            LengthBytes = blocks.Length,
            Offset = offset,
            Flags = AsyncIoRequest.SignalsEvent,
            Event = CompletionDescriptor,
        };
        if (_context.Submit([write]) == 1)
        {
            (_startedBytes, _result) = (blocks.Length, null);
            return true;
        }

        IsRejected = PosixCalls.WasUnsupported;
        return false;
    }

    /// <summary>Waits for the started write. Throws <see cref="IOException"/> unless all its bytes are durable.</summary>
    internal void Finish(string path)
    {
        TryCollect(mayWait: true);
        var (result, expected) = (_result!.Value, _startedBytes);
        _startedBytes = 0;
        if (result == expected)
            return;
        // A write is short only if the disk is full.
        var error = result < 0 ? (int)-result : DiskFull.Code;
        IsRejected = error == InvalidArgument;
        throw new IOException($"The direct write to {path} failed: {Marshal.GetPInvokeErrorMessage(error)} ({error})", error);
    }

    private bool TryCollect(bool mayWait)
    {
        Invariant.Check(_startedBytes > 0);
        Span<AsyncIoCompletion> completion = [default];
        if (_result is null && _context.Collect(completion, mayWait) == 1)
            _result = completion[0].Result;
        return _result is not null;
    }

    /// <summary>Releases the kernel's context, which waits for a write in flight.</summary>
    public void Dispose()
    {
        if (_buffer is null)
            return;
        _context.Dispose();
        _completions.Dispose();
        NativeMemory.AlignedFree(_buffer);
        _buffer = null;
    }

    [LibraryImport("libc", EntryPoint = "statfs", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int StatFileSystem(string path, Span<long> words);

    [LibraryImport("libc", EntryPoint = "eventfd")]
    private static partial int EventCreate(uint count, int flags);
}
