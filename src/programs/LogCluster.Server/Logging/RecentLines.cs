namespace LogCluster.Server.Logging;

/// <summary>The last lines of the log, for the page <c>/log</c>. Thread-safe.</summary>
internal sealed class RecentLines
{
    private const int CountMax = 1_000;

    /// <summary>The most characters that are kept of one line, which is enough for a stack trace.</summary>
    private const int LineCharsMax = 4_096;

    private readonly Queue<string> _lines = new();

    public void Add(string line)
    {
        lock (_lines)
        {
            if (_lines.Count == CountMax)
                _lines.Dequeue();
            _lines.Enqueue(line.Length > LineCharsMax ? line[..LineCharsMax] : line);
        }
    }

    public override string ToString()
    {
        lock (_lines)
            return string.Concat(_lines.Select(line => line + "\n"));
    }
}
