using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace LogCluster.Storage.Disk;

/// <summary>
/// Performs durable writes without blocking a thread, one at a time. It submits each write with io_submit(2) to a file that is open with
/// O_DIRECT and O_DSYNC, and the kernel signals its completion on an eventfd. Unlike io_uring, these calls are allowed in containers. Files
/// use it through <see cref="IDiskFile.TryStartWrite"/>. Not thread-safe.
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

    private static readonly Abi? Kernel = RuntimeInformation.ProcessArchitecture switch
    {
        _ when !OperatingSystem.IsLinux() => null,
        Architecture.X64 => new(Setup: 206, Destroy: 207, GetEvents: 208, Submit: 209, DirectFlag: 0x4000),
        Architecture.Arm64 => new(Setup: 0, Destroy: 1, GetEvents: 4, Submit: 2, DirectFlag: 0x10000),
        _ => null,
    };

    private readonly Abi _abi;
    private readonly nint _context;
    private readonly SafeFileHandle _completions;
    private byte* _buffer = (byte*)NativeMemory.AlignedAlloc(WriteBytesMax, BlockBytes);

    /// <summary>The size of the write that has not been finished; 0 if there is none.</summary>
    private int _startedBytes;

    /// <summary>The bytes that the started write has written, or its negative error number; null while it is in flight.</summary>
    private long? _result;

    private DirectWriter(Abi abi, nint context, SafeFileHandle completions) => (_abi, _context, _completions) = (abi, context, completions);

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
        if (Kernel is not { } abi || StatFileSystem(directory, fileSystem) != 0 || !AsynchronousFileSystems.Contains(fileSystem[0]))
            return null;
        nint context = 0;
        if (SystemCall(abi.Setup, 1, (nint)(&context)) != 0)
            return null;
        if (EventCreate(0, CloseOnExec) is >= 0 and var completions)
            return new DirectWriter(abi, context, new SafeFileHandle(completions, ownsHandle: true));
        _ = SystemCall(abi.Destroy, context);
        return null;
    }

    /// <summary>Opens a file for direct writes. Returns null after any error, which a buffered write then reports or avoids.</summary>
    internal SafeFileHandle? TryOpen(string path)
    {
        if (PosixCalls.Open(path, WriteOnly | DataSync | _abi.DirectFlag | CloseOnExec) is >= 0 and var descriptor)
            return new SafeFileHandle(descriptor, ownsHandle: true);
        IsRejected = Marshal.GetLastPInvokeError() == InvalidArgument;
        return null;
    }

    /// <summary>Submits a write of whole blocks. Returns false if the kernel has not accepted it; nothing is written then.</summary>
    internal bool TryStart(SafeFileHandle file, long offset, ReadOnlySpan<byte> blocks)
    {
        Invariant.Check(_startedBytes == 0 && _buffer is not null && offset % BlockBytes == 0 && blocks.Length % BlockBytes == 0);
        blocks.CopyTo(new Span<byte>(_buffer, WriteBytesMax));
        var write = new ControlBlock
        {
            Operation = ControlBlock.Write,
            File = (int)file.DangerousGetHandle(),
            Buffer = _buffer,
            LengthBytes = blocks.Length,
            Offset = offset,
            Flags = ControlBlock.SignalsEvent,
            Event = CompletionDescriptor,
        };
        var writes = &write;
        if (SystemCall(_abi.Submit, _context, 1, (nint)(&writes)) == 1)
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
        // A struct io_event, whose third word is the result, and a struct timespec of zero.
        var completion = stackalloc long[4];
        var noTime = stackalloc long[] { 0, 0 };
        while (_result is null)
        {
            var count = SystemCall(_abi.GetEvents, _context, mayWait ? 1 : 0, 1, (nint)completion, mayWait ? 0 : (nint)noTime);
            Invariant.Check(count >= 0 || Marshal.GetLastPInvokeError() == PosixCalls.Interrupted);
            if (count == 1)
                _result = completion[2];
            else if (count == 0 && !mayWait)
                return false;
        }

        return true;
    }

    /// <summary>Releases the kernel's context, which waits for a write in flight.</summary>
    public void Dispose()
    {
        if (_buffer is null)
            return;
        _ = SystemCall(_abi.Destroy, _context);
        _completions.Dispose();
        NativeMemory.AlignedFree(_buffer);
        _buffer = null;
    }

    /// <summary>syscall(2), because libc has no wrappers for the asynchronous I/O calls.</summary>
    [LibraryImport("libc", EntryPoint = "syscall", SetLastError = true)]
    private static partial nint SystemCall(nint number, nint first, nint second = 0, nint third = 0, nint fourth = 0, nint fifth = 0);

    [LibraryImport("libc", EntryPoint = "statfs", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int StatFileSystem(string path, Span<long> words);

    [LibraryImport("libc", EntryPoint = "eventfd")]
    private static partial int EventCreate(uint count, int flags);

    /// <summary>The system call numbers and the value of O_DIRECT, which differ between architectures.</summary>
    private sealed record Abi(int Setup, int Destroy, int GetEvents, int Submit, int DirectFlag);

    /// <summary>The kernel's <c>struct iocb</c>, in little-endian layout.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private struct ControlBlock
    {
        /// <summary>IOCB_CMD_PWRITE.</summary>
        public const short Write = 1;

        /// <summary>IOCB_FLAG_RESFD.</summary>
        public const int SignalsEvent = 1;

        public long UserData;
        public int Key;
        public int WriteFlags;
        public short Operation;
        public short Priority;
        public int File;
        public byte* Buffer;
        public long LengthBytes;
        public long Offset;
        public long Reserved;
        public int Flags;
        public int Event;
    }
}
