using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace LogCluster.Networking.Tcp;

/// <summary>
/// Sends a large file range to a socket with splice(2). sendfile(2) does the same through a pipe of only 64 KiB, so it costs a quarter more
/// CPU time. The process has one pipe, which is empty between calls. Thread-safe.
/// </summary>
internal sealed class SplicePipe(SafeFileHandle reading, SafeFileHandle writing) : IDisposable
{
    /// <summary>The smallest range for which a second system call pays off.</summary>
    private const int RangeBytesMin = 192 << 10;

    /// <summary>The default of <c>fs.pipe-max-size</c>.</summary>
    private const int CapacityBytes = 1 << 20;

    private const int CloseOnExec = 0x80000;
    private const int SetPipeSize = 1_031;
    private const uint NonBlocking = 2;

    private static readonly Lock Using = new();
    private static SplicePipe? Idle;
    private static bool IsUnavailable;

    /// <summary>
    /// Sends the start of a range, and returns the number of bytes. If it returns 0, use sendfile(2), which also reports any error.
    /// </summary>
    public static int TrySend(SafeFileHandle file, long position, int length, SafeHandle socket)
    {
        if (length < RangeBytesMin || IsUnavailable || !Using.TryEnter())
            return 0;
        try
        {
            return (Idle ??= TryCreate())?.Send(file, position, length, socket) ?? 0;
        }
        finally
        {
            Using.Exit();
        }
    }

    private static SplicePipe? TryCreate()
    {
        Span<int> ends = stackalloc int[2];
        if (LinuxCalls.CreatePipe(ends, CloseOnExec) != 0)
            return null;
        var pipe = new SplicePipe(new(ends[0], ownsHandle: true), new(ends[1], ownsHandle: true));
        if (LinuxCalls.ControlFile(ends[1], SetPipeSize, CapacityBytes) >= 0)
            return pipe;
        IsUnavailable = true;
        pipe.Dispose();
        return null;
    }

    private unsafe int Send(SafeFileHandle file, long position, int length, SafeHandle socket)
    {
        var filled = LinuxCalls.Splice(file, &position, writing, null, length, NonBlocking);
        if (filled <= 0)
            return 0;
        nint sent = 0;
        try
        {
            sent = LinuxCalls.Splice(reading, null, socket, null, filled, NonBlocking);
        }
        finally
        {
            // The remaining bytes must never reach another connection.
            if (sent != filled)
            {
                Idle = null;
                Dispose();
            }
        }

        return (int)Math.Max(0, sent);
    }

    public void Dispose()
    {
        reading.Dispose();
        writing.Dispose();
    }
}
