namespace LogCluster.Chaos.Histories;

/// <summary>Appends events to the file of a history. Thread-safe; disposing closes the file, and later events are dropped.</summary>
internal sealed class HistoryWriter(string path) : IDisposable
{
    private readonly Lock _lock = new();
    private readonly Backlog _backlog = new();
    private StreamWriter? _file = new(path);

    public static long NowMs => DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();

    /// <summary>The directory of the trial.</summary>
    public string Directory { get; } = Path.GetDirectoryName(path)!;

    /// <summary>True when every reader has read every acknowledged record.</summary>
    public bool IsAllRead
    {
        get
        {
            lock (_lock)
                return _backlog.IsEmpty;
        }
    }

    public void Add(HistoryEvent happened)
    {
        var line = happened.ToLine();
        lock (_lock)
        {
            _backlog.Note(happened);
            _file?.WriteLine(line);
        }
    }

    public void Dispose()
    {
        lock (_lock)
        {
            _file?.Dispose();
            _file = null;
        }
    }
}
