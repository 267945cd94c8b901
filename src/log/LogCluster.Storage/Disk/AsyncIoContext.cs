using System.Runtime.InteropServices;

namespace LogCluster.Storage.Disk;

/// <summary>
/// A context of Linux's asynchronous I/O: io_submit(2) and io_getevents(2). Unlike io_uring, these calls are allowed in containers. Not
/// thread-safe.
/// </summary>
internal sealed unsafe partial class AsyncIoContext : IDisposable
{
    private static readonly Abi? Kernel = RuntimeInformation.ProcessArchitecture switch
    {
        _ when !OperatingSystem.IsLinux() => null,
        Architecture.X64 => new(Setup: 206, Destroy: 207, GetEvents: 208, Submit: 209, DirectFlag: 0x4000),
        Architecture.Arm64 => new(Setup: 0, Destroy: 1, GetEvents: 4, Submit: 2, DirectFlag: 0x10000),
        _ => null,
    };

    private readonly Abi _abi;
    private readonly nint _context;

    private AsyncIoContext(Abi abi, nint context) => (_abi, _context) = (abi, context);

    /// <summary>The value of O_DIRECT.</summary>
    public int DirectFlag => _abi.DirectFlag;

    /// <summary>Creates a context for a number of concurrent operations. Returns null if the system does not provide one.</summary>
    public static AsyncIoContext? TryCreate(int capacity)
    {
        nint context = 0;
        return Kernel is { } abi && SystemCall(abi.Setup, capacity, (nint)(&context)) == 0 ? new(abi, context) : null;
    }

    /// <summary>Submits operations in order, and returns how many of them the kernel has accepted.</summary>
    public int Submit(ReadOnlySpan<AsyncIoRequest> requests)
    {
        var pointers = stackalloc AsyncIoRequest*[requests.Length];
        fixed (AsyncIoRequest* first = requests)
        {
            for (var i = 0; i < requests.Length; i++)
                pointers[i] = first + i;
            return (int)Math.Max(0, SystemCall(_abi.Submit, _context, requests.Length, (nint)pointers));
        }
    }

    /// <summary>Collects completed operations, and returns their number.</summary>
    /// <param name="waits">Whether to wait until <paramref name="completions"/> is full.</param>
    public int Collect(Span<AsyncIoCompletion> completions, bool waits)
    {
        var noTime = stackalloc long[] { 0, 0 };
        var done = 0;
        fixed (AsyncIoCompletion* first = completions)
        {
            while (done < completions.Length)
            {
                var left = completions.Length - done;
                var count = SystemCall(_abi.GetEvents, _context, waits ? left : 0, left, (nint)(first + done), waits ? 0 : (nint)noTime);
                Invariant.Check(count >= 0 || Marshal.GetLastPInvokeError() == PosixCalls.Interrupted);
                done += (int)Math.Max(0, count);
                if (count >= 0 && !waits)
                    break;
            }
        }

        return done;
    }

    /// <summary>Releases the kernel's context, which waits for the operations in flight.</summary>
    public void Dispose() => _ = SystemCall(_abi.Destroy, _context);

    /// <summary>syscall(2), because libc has no wrappers for these calls.</summary>
    [LibraryImport("libc", EntryPoint = "syscall", SetLastError = true)]
    private static partial nint SystemCall(nint number, nint first, nint second = 0, nint third = 0, nint fourth = 0, nint fifth = 0);

    /// <summary>The system call numbers and the value of O_DIRECT, which differ between architectures.</summary>
    private sealed record Abi(int Setup, int Destroy, int GetEvents, int Submit, int DirectFlag);
}

/// <summary>The kernel's <c>struct iocb</c>, in little-endian layout.</summary>
[StructLayout(LayoutKind.Sequential)]
internal unsafe struct AsyncIoRequest
{
    /// <summary>IOCB_CMD_PWRITE.</summary>
    public const short Write = 1;

    /// <summary>IOCB_CMD_FDSYNC, which Linux supports since 4.18.</summary>
    public const short FlushData = 3;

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

/// <summary>The kernel's <c>struct io_event</c>.</summary>
/// <param name="Result">The result of the equivalent system call, or its negative error number.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct AsyncIoCompletion(long UserData, long Request, long Result, long SecondResult);
