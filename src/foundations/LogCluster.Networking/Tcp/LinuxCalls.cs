using System.Runtime.InteropServices;

namespace LogCluster.Networking.Tcp;

/// <summary>System calls that .NET does not offer. Each returns -1 after a failure, and <see cref="Error"/> has the reason.</summary>
internal static unsafe partial class LinuxCalls
{
    public const int CloseOnExec = 0x80000;

    private const int TryAgain = 11;
    private const int Interrupted = 4;

    /// <summary>Whether this thread's last system call failed because it would block (EAGAIN).</summary>
    public static bool WouldBlock => Marshal.GetLastPInvokeError() == TryAgain;

    /// <summary>Whether a signal interrupted this thread's last system call (EINTR).</summary>
    public static bool WasInterrupted => Marshal.GetLastPInvokeError() == Interrupted;

    /// <summary>Why the last call of this thread failed.</summary>
    public static string Error => Marshal.GetLastPInvokeErrorMessage();

    [LibraryImport("libc", EntryPoint = "gettid")]
    public static partial int ThreadId();

    [LibraryImport("libc", EntryPoint = "epoll_create1", SetLastError = true)]
    public static partial int EpollCreate(int flags);

    [LibraryImport("libc", EntryPoint = "epoll_ctl", SetLastError = true)]
    public static partial int EpollControl(int epoll, int operation, int descriptor, uint* wanted);

    [LibraryImport("libc", EntryPoint = "epoll_wait", SetLastError = true)]
    public static partial int EpollWait(int epoll, Span<uint> events, int eventsMax, int timeoutMs);

    [LibraryImport("libc", EntryPoint = "eventfd", SetLastError = true)]
    public static partial int EventCreate(uint count, int flags);

    [LibraryImport("libc", EntryPoint = "eventfd_write")]
    public static partial int EventAdd(int descriptor, ulong count);

    [LibraryImport("libc", EntryPoint = "recv", SetLastError = true)]
    public static partial nint Receive(SafeHandle socket, Span<byte> bytes, nint length, int flags);

    [LibraryImport("libc", EntryPoint = "send", SetLastError = true)]
    public static partial nint Send(SafeHandle socket, ReadOnlySpan<byte> bytes, nint length, int flags);

    [LibraryImport("libc", EntryPoint = "sendfile", SetLastError = true)]
    public static partial nint SendFile(SafeHandle socket, SafeHandle file, ref long position, nint length);
}
