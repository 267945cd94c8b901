namespace LogCluster.Storage.Journals;

/// <summary>
/// Flushes logs directly when their new batches are too large for the journal, so that those bytes are written only once. It runs
/// concurrently with journal flushes, and so does not delay other logs' small batches. It also serves logs that flush only selected
/// batches. Thread-safe.
/// </summary>
public sealed class JournalBypass
{
    /// <summary>The time budget for flushing all waiting logs one after another. Beyond it, the journal is faster.</summary>
    private const double RoundMsMax = 15;
    private const double FlushMsMin = 0.2;

    /// <summary>An append of this size always bypasses the journal, where it would delay the small batches of all other logs.</summary>
    internal const int AlwaysBytesMin = 768 << 10;

    private readonly Lock _lock = new();
    private HashSet<IJournaledLog> _waiting = [];
    private int _flushingCount;

    /// <summary>
    /// The estimated fixed cost of a flush, excluding data transfer. It falls quickly after fast flushes, and rises slowly after slow ones.
    /// </summary>
    private double _flushMs = 2;

    /// <summary>
    /// The append size at which a log may bypass the journal. Writing this many bytes twice costs about as much as one extra flush.
    /// </summary>
    internal static int BytesMin => Knob.Of(64 << 10, name: "BypassBytesMin");

    private static int BypassingLogsMax => Knob.Of(32);

    /// <summary>Called when <see cref="TryFlush"/> is due. Runs under locks, so it must only schedule the work.</summary>
    public Action? FlushDue { get; set; }

    /// <summary>
    /// Whether another log may bypass the journal. Always true for the first log, so that a previously slow disk is measured again.
    /// </summary>
    internal bool HasRoom
    {
        get
        {
            lock (_lock)
                return _waiting.Count + _flushingCount < Math.Min(BypassingLogsMax, RoundMsMax / _flushMs);
        }
    }

    /// <summary>Schedules a flush of all of a log's current records.</summary>
    internal void Add(IJournaledLog log)
    {
        lock (_lock)
            _waiting.Add(log);
        FlushDue?.Invoke();
    }

    /// <summary>Flushes and notifies the queued logs. Returns false if a later call must retry some of them.</summary>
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
