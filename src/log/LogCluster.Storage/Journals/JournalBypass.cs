namespace LogCluster.Storage.Journals;

/// <summary>
/// Flushes logs directly when their new batches are too large for the journal, so that those bytes are written only once. It runs
/// concurrently with journal flushes, and so does not delay other logs' small batches. It also serves logs that flush only selected
/// batches. Thread-safe.
/// <para>
/// Bypassing saves a log's second write, and costs a flush. <see cref="BytesMin"/> is the size at which both take equally long, measured on
/// this disk. The slower the disk writes, the smaller the appends that bypass the journal.
/// </para>
/// The journal gets a flush mark for these logs instead, by which crash recovery notices a segment that has lost flushed records.
/// </summary>
public sealed class JournalBypass
{
    private const double FlushMsMin = 0.2;

    /// <summary>An append of this size always bypasses the journal, where it would delay the small batches of all other logs.</summary>
    internal const int AlwaysBytesMin = 768 << 10;

    /// <summary>The lower limit of <see cref="BytesMin"/>, below which the rewritten last page of a segment outweighs the saving.</summary>
    private const int LeastBytesMin = 12 << 10;

    /// <summary>The smallest frame whose write time shows the disk's throughput rather than its latency.</summary>
    private const int MeasuredFrameBytesMin = 128 << 10;

    /// <summary>The weight that the earlier frames retain in the measured throughput, per frame.</summary>
    private const double Decay = 0.95;

    /// <summary>The minimum time between flush marks, which limits their cost to 50 small writes per second.</summary>
    private static readonly TimeSpan MarkInterval = TimeSpan.FromMilliseconds(20);

    private readonly LogsFlush _flush;
    private readonly Lock _lock = new();

    /// <summary>The logs that were flushed since the last flush marks. Only the flushing loop uses this field and the next.</summary>
    private readonly HashSet<IJournaledLog> _unmarked = [];
    private long? _markedAt;
    private HashSet<IJournaledLog> _waiting = [];
    private int _flushingCount;

    /// <summary>
    /// The estimated time that one more log adds to a round. It falls quickly after fast flushes, and rises slowly after slow ones.
    /// </summary>
    private double _flushMs = 0.3;

    /// <summary>The size and the write time of the recent large frames. Until the first, they assume a common SSD.</summary>
    private (double Bytes, double Ms) _journaled = (400_000, 1);

    internal JournalBypass(LogsFlush flush) => _flush = flush;

    /// <summary>The bytes per flush at which a log may bypass the journal.</summary>
    /// <remarks>The journal stores at half its throughput, because the segments write each byte again. A stale value is harmless.</remarks>
    internal double BytesMin => Math.Min(BypassBytesMin, Math.Max(LeastBytesMin, _flushMs * _journaled.Bytes / _journaled.Ms / 2));

    private static int BypassBytesMin => Knob.Of(AlwaysBytesMin);

    private static int BypassingLogsMax => Knob.Of(32);

    /// <summary>Called when <see cref="TryFlush"/> is due. Runs under locks, so it must only schedule the work.</summary>
    public Action? FlushDue { get; set; }

    /// <summary>Whether another log may bypass the journal.</summary>
    internal bool HasRoom
    {
        get
        {
            lock (_lock)
                return _waiting.Count + _flushingCount < BypassingLogsMax;
        }
    }

    /// <summary>Records how long the journal took to write a frame.</summary>
    internal void OnJournaled(int frameBytes, TimeSpan elapsed)
    {
        if (frameBytes < MeasuredFrameBytesMin || elapsed <= TimeSpan.Zero)
            return;
        lock (_lock)
        {
            _journaled = ((Decay * _journaled.Bytes) + frameBytes, (Decay * _journaled.Ms) + elapsed.TotalMilliseconds);
            // Without this, one slow flush would prevent all further ones, and so its own correction.
            _flushMs = Math.Max(FlushMsMin, _flushMs * 0.999);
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

        if (logs.Count == 0)
            return true;
        var startedAt = time.GetTimestamp();
        var postponed = _flush(logs);
        var flushMs = time.GetElapsedTime(startedAt).TotalMilliseconds / logs.Count;
        lock (_lock)
        {
            _flushMs = Math.Clamp(flushMs, Math.Max(FlushMsMin, _flushMs / 2), _flushMs * Math.Pow(1.02, logs.Count));
            _waiting.UnionWith(postponed);
            _flushingCount = 0;
        }

        logs.ExceptWith(postponed);
        _unmarked.UnionWith(logs);
        foreach (var log in logs)
            log.OnSynced();
        return postponed.Count == 0;
    }

    /// <summary>Adds the due flush marks to the journal. Returns the time until more are due, which may be infinite.</summary>
    public TimeSpan AddFlushMarks(TimeProvider time)
    {
        if (_unmarked.Count == 0)
            return Timeout.InfiniteTimeSpan;
        if (_markedAt is { } markedAt && MarkInterval - time.GetElapsedTime(markedAt) is { TotalMilliseconds: >= 1 } pause)
            return pause;
        _markedAt = time.GetTimestamp();
        foreach (var log in _unmarked)
            log.AddFlushMark();
        _unmarked.Clear();
        return Timeout.InfiniteTimeSpan;
    }
}

/// <summary>Flushes the segments of several logs, and returns the logs whose flush must be retried.</summary>
internal delegate List<IJournaledLog> LogsFlush(IReadOnlyCollection<IJournaledLog> logs);
