using System.Text;

namespace LogCluster.Server.Logging;

/// <summary>
/// A non-blocking writer that queues text for a background thread. Text is dropped if the queue is full or the write fails. Disposing waits
/// briefly for the queue to drain. Thread-safe.
/// </summary>
internal sealed class OutputQueue : TextWriter
{
    internal const int LinesMax = 2_500;

    private static readonly TimeSpan DrainTimeout = TimeSpan.FromSeconds(2);

    private readonly Queue<string> _lines = new();
    private readonly Func<string, bool> _tryWrite;
    private readonly Thread _thread;
    private bool _isClosed;
    private long _lostCount;

    /// <summary>Creates the queue and starts its writer thread.</summary>
    /// <param name="tryWrite">Writes the text, and returns false on failure. It may block indefinitely.</param>
    public OutputQueue(Func<string, bool> tryWrite)
    {
        _tryWrite = tryWrite;
        _thread = new Thread(Drain) { Name = "output", IsBackground = true };
        _thread.UnsafeStart();
    }

    /// <summary>Called with the number of lost lines when the output has caught up again.</summary>
    public Action<long>? Lost { get; set; }

    public override Encoding Encoding => Encoding.UTF8;

    public override void Write(char value) => Write(value.ToString());

    public override void WriteLine(string? value) => Write(value + "\n");

    public override void Write(string? value)
    {
        lock (_lines)
        {
            if (_lines.Count < LinesMax)
                _lines.Enqueue(value ?? "");
            else
                Interlocked.Increment(ref _lostCount);
            Monitor.Pulse(_lines);
        }
    }

    private void Drain()
    {
        while (Take() is { } line)
        {
            if (!_tryWrite(line))
                Interlocked.Increment(ref _lostCount);
            else
                ReportLost();
        }
    }

    private void ReportLost()
    {
        lock (_lines)
        {
            // A full queue would lose the report, too.
            if (_lines.Count > 0)
                return;
        }

        if (Interlocked.Exchange(ref _lostCount, 0) is > 0 and var count)
            Lost?.Invoke(count);
    }

    /// <summary>Waits for the next line and dequeues it; null once the queue is closed and empty.</summary>
    private string? Take()
    {
        lock (_lines)
        {
            while (_lines.Count == 0 && !_isClosed)
                Monitor.Wait(_lines);
            return _lines.TryDequeue(out var line) ? line : null;
        }
    }

    protected override void Dispose(bool disposing)
    {
        lock (_lines)
        {
            _isClosed = true;
            Monitor.Pulse(_lines);
        }

        _thread.Join(DrainTimeout);
        base.Dispose(disposing);
    }
}
