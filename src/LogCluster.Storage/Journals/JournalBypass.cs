namespace LogCluster.Storage.Journals;

/// <summary>
/// Flushes the logs whose newest batches are too large for the journal, so that those reach the disk only once. It runs beside the
/// journal's own flushes, and small batches of other logs do not wait for it. Thread-safe.
/// </summary>
public sealed class JournalBypass
{
    private readonly Lock _lock = new();
    private HashSet<IJournaledLog> _waiting = [];

    /// <summary>To write so many bytes a second time costs about as much as one more flush.</summary>
    internal static int BytesMin => Knob.Of(64 << 10, name: "BypassBytesMin");

    /// <summary>Each log waits for the flushes of all before it. So with more of them the journal is faster.</summary>
    private static int BypassingLogsMax => Knob.Of(128);

    /// <summary>Called when <see cref="TryFlush"/> is due. Runs within locks, so it may only take a note.</summary>
    public Action? FlushDue { get; set; }

    internal bool HasRoom
    {
        get
        {
            lock (_lock)
                return _waiting.Count < BypassingLogsMax;
        }
    }

    /// <summary>Has a log flushed, with all that it has now.</summary>
    internal void Add(IJournaledLog log)
    {
        lock (_lock)
            _waiting.Add(log);
        FlushDue?.Invoke();
    }

    /// <summary>Flushes and notifies the logs that wait. False if a later call must try some of them again.</summary>
    public bool TryFlush()
    {
        HashSet<IJournaledLog> logs;
        lock (_lock)
            (logs, _waiting) = (_waiting, []);

        // The disk writes the other logs while this thread waits for the first.
        foreach (var log in logs.Skip(1))
            log.StartWriteBack();

        var postponed = new List<IJournaledLog>();
        foreach (var log in logs)
        {
            if (log.TryFlush())
                log.OnSynced();
            else
                postponed.Add(log);
        }

        lock (_lock)
            _waiting.UnionWith(postponed);
        return postponed.Count == 0;
    }
}
