namespace LogCluster.Storage.Journals;

/// <summary>
/// Flushes the logs whose newest batches are too large for the journal, so that those reach the disk only once. It runs beside the
/// journal's own flushes, and small batches of other logs do not wait for it. It also serves logs that flush only selected batches.
/// Thread-safe.
/// </summary>
public sealed class JournalBypass
{
    /// <summary>Each log waits for the flushes of all before it. When those would take longer than this, the journal is faster.</summary>
    private const double RoundMsMax = 15;
    private const double FlushMsMin = 0.2;

    /// <summary>An append of this size always bypasses the journal, where it would delay the small batches of all other logs.</summary>
    internal const int AlwaysBytesMin = 768 << 10;

    private readonly Lock _lock = new();
    private HashSet<IJournaledLog> _waiting = [];
    private int _flushingCount;

    /// <summary>What a flush costs apart from its bytes. So it follows short flushes quickly, and long ones slowly.</summary>
    private double _flushMs = 2;

    /// <summary>To write so many bytes per second time costs about as much as one more flush.</summary>
    internal static int BytesMin => Knob.Of(64 << 10, name: "BypassBytesMin");

    private static int BypassingLogsMax => Knob.Of(32);

    /// <summary>Called when <see cref="TryFlush"/> is due. Runs within locks, so it may only take a note.</summary>
    public Action? FlushDue { get; set; }

    /// <summary>Always true for the first log, so a disk that has been slow is measured again.</summary>
    internal bool HasRoom
    {
        get
        {
            lock (_lock)
                return _waiting.Count + _flushingCount < Math.Min(BypassingLogsMax, RoundMsMax / _flushMs);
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
    public bool TryFlush(TimeProvider time)
    {
        HashSet<IJournaledLog> logs;
        lock (_lock)
            (logs, _waiting, _flushingCount) = (_waiting, [], _waiting.Count);

        // The disk writes the other logs while this thread waits for the first.
        foreach (var log in logs.Skip(1))
            log.StartWriteBack();

        var postponed = new List<IJournaledLog>();
        foreach (var log in logs)
        {
            var startedAt = time.GetTimestamp();
            var isDone = log.TryFlush();
            lock (_lock)
                (_flushingCount, _flushMs) = (
                    _flushingCount - 1,
                    Math.Clamp(time.GetElapsedTime(startedAt).TotalMilliseconds, Math.Max(FlushMsMin, _flushMs / 2), _flushMs * 1.02)
                );
            if (isDone)
                log.OnSynced();
            else
                postponed.Add(log);
        }

        lock (_lock)
            _waiting.UnionWith(postponed);
        return postponed.Count == 0;
    }
}
