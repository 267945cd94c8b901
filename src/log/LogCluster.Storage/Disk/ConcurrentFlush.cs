using System.Collections.Concurrent;
using System.Runtime.InteropServices;

namespace LogCluster.Storage.Disk;

/// <summary>
/// Flushes files concurrently with one io_submit(2), so that no thread waits for each of them. Files that the kernel does not accept are
/// flushed one by one. Thread-safe.
/// </summary>
internal static class ConcurrentFlush
{
    public const int FilesMax = 32;

    /// <summary>The contexts that are not in use. They are retained, because destroying one blocks for tens of milliseconds.</summary>
    private static readonly ConcurrentQueue<AsyncIoContext> Idle = [];

    /// <summary>Flushes up to <see cref="FilesMax"/> files, and returns the error of each file or null.</summary>
    public static IOException?[] Run(IDiskFile[] files)
    {
        Invariant.Check(files.Length <= FilesMax);
        var faults = new IOException?[files.Length];
        var flushedCount = 0;
        if (Idle.TryDequeue(out var context) || (context = AsyncIoContext.TryCreate(FilesMax)) is not null)
        {
            flushedCount = Flush(context, files, faults);
            Idle.Enqueue(context);
        }

        for (var i = flushedCount; i < files.Length; i++)
            faults[i] = files[i].TryFlush();
        return faults;
    }

    /// <summary>Flushes the first files, and returns their number.</summary>
    private static int Flush(AsyncIoContext context, IDiskFile[] files, IOException?[] faults)
    {
        Span<AsyncIoRequest> requests = stackalloc AsyncIoRequest[files.Length];
        var lentCount = 0;
        try
        {
            for (; lentCount < files.Length && TryLend(files[lentCount]) is { } descriptor; lentCount++)
            {
                requests[lentCount] = new()
                {
                    UserData = lentCount,
                    Operation = AsyncIoRequest.FlushData,
                    File = descriptor,
                };
            }

            Span<AsyncIoCompletion> completions = stackalloc AsyncIoCompletion[context.Submit(requests[..lentCount])];
            context.Collect(completions, waits: true);
            foreach (var completion in completions)
                faults[completion.UserData] = FaultOf(files[completion.UserData], (int)-completion.Result);
            return completions.Length;
        }
        finally
        {
            foreach (var file in files.AsSpan(0, lentCount))
                file.ReturnHandle();
        }
    }

    private static int? TryLend(IDiskFile file)
    {
        try
        {
            return (int?)file.LendHandle()?.DangerousGetHandle();
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            // The file's own flush reports why it cannot be opened.
            return null;
        }
    }

    private static IOException? FaultOf(IDiskFile file, int error) =>
        error == 0 ? null
        : error == PosixCalls.Interrupted || PosixCalls.IsUnsupported(error) ? file.TryFlush()
        : new($"The flush of a log segment failed: {Marshal.GetPInvokeErrorMessage(error)} ({error})", error);
}
