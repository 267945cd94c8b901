using System.Runtime.InteropServices;
using System.Text;
using LogCluster.Core;
using LogCluster.Node.Logging;
using Microsoft.Extensions.Logging;

namespace LogCluster.Server.Logging;

/// <summary>
/// Redirects <see cref="Console.Out"/> and <see cref="Console.Error"/> through an <see cref="OutputQueue"/>. A full disk, full pipe or
/// closed descriptor then drops log lines instead of stopping the node. Create it before any file is opened, and dispose it last.
/// </summary>
internal sealed partial class StandardStreams : IDisposable
{
    private const int OutputDescriptor = 1;
    private const int ErrorDescriptor = 2;
    private const int GetDescriptorFlags = 1;
    private const int ReadWrite = 2;
    private const int Interrupted = 4;
    private const int WouldBlock = 11;
    private const int FileTooLargeSignal = 25;
    private const nint Ignore = 1;
    private const int RetryMs = 20;

    private readonly OutputQueue _output = QueueOf(OutputDescriptor);
    private readonly OutputQueue _errors = QueueOf(ErrorDescriptor);

    public StandardStreams()
    {
        OccupyClosedDescriptors();
        // SIGXFSZ would end the process when its output has reached the limit of a file's size. The write now fails instead.
        _ = SetSignalAction(FileTooLargeSignal, Ignore);
        Console.SetOut(_output);
        Console.SetError(_errors);
    }

    /// <summary>Registers the logger that reports how many output lines were dropped.</summary>
    public void ReportTo(ILoggerFactory logging)
    {
        var logger = logging.CreateLogger(LogLevels.NameOf(LogArea.Node));
        _output.Lost = count => LogOutputLost(logger, count);
    }

    /// <summary>
    /// Creates the output queue for an inherited file descriptor. The runtime may reuse a closed descriptor's number, but only its own
    /// descriptors have FD_CLOEXEC.
    /// </summary>
    private static OutputQueue QueueOf(int descriptor) =>
        Control(descriptor, GetDescriptorFlags) == 0 ? new(text => TryWrite(descriptor, text)) : new(_ => false);

    /// <summary>
    /// Reserves closed standard file descriptors. Otherwise, a segment file could reuse one, and the runtime would write crash reports into
    /// it.
    /// </summary>
    private static void OccupyClosedDescriptors()
    {
        for (var descriptor = 0; descriptor <= ErrorDescriptor; descriptor++)
        {
            // The system gives out the lowest free number.
            if (Control(descriptor, GetDescriptorFlags) < 0)
                _ = Open("/dev/null", ReadWrite);
        }
    }

    /// <summary>
    /// Writes text directly to a file descriptor, and returns false on failure. The streams of <see cref="Console"/> would hold the lock of
    /// <see cref="Console.Out"/> while a pipe is full.
    /// </summary>
    private static bool TryWrite(int descriptor, string text)
    {
        for (ReadOnlySpan<byte> rest = Encoding.UTF8.GetBytes(text); !rest.IsEmpty; )
        {
            var written = (int)Write(descriptor, rest, rest.Length);
            if (written > 0)
                rest = rest[written..];
            else if (Marshal.GetLastPInvokeError() is Interrupted or WouldBlock)
                Thread.Sleep(RetryMs);
            else
                return false;
        }

        return true;
    }

    public void Dispose()
    {
        _output.Dispose();
        _errors.Dispose();
    }

    [LoggerMessage(
        EventId = EventIds.OutputLost,
        Level = LogLevel.Warning,
        Message = "Dropped {Count} log lines, because standard output was blocked"
    )]
    private static partial void LogOutputLost(ILogger logger, long count);

    [LibraryImport("libc", EntryPoint = "write", SetLastError = true)]
    private static partial nint Write(int descriptor, ReadOnlySpan<byte> bytes, nint length);

    [LibraryImport("libc", EntryPoint = "signal")]
    private static partial nint SetSignalAction(int signal, nint action);

    [LibraryImport("libc", EntryPoint = "fcntl")]
    private static partial int Control(int descriptor, int command);

    [LibraryImport("libc", EntryPoint = "open", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags);
}
