using System.Collections.Concurrent;

namespace LogCluster.Storage.Journals;

/// <summary>
/// Flushes logs directly when their new batches are too large for the journal, so that those bytes are written only once. It runs
/// concurrently with journal flushes, and so does not delay other logs' small batches. It also serves logs that flush only selected
/// batches. Thread-safe.
/// <para>
/// Bypassing saves a log's second write, and costs a flush. <see cref="BytesMin"/> is the size at which both take equally long, measured on
/// this disk. The slower the disk writes, the smaller the appends that bypass the journal.
/// </para>
/// </summary>
public sealed class JournalBypass(IDisk disk)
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

    /// <summary>The number of concurrent flushes, which the file system and the disk can combine.</summary>
    private const int ThreadsMax = 8;

    /// <summary>
    /// The flush latency from which logs are flushed concurrently. On a faster disk, the threads cost more than they save.
    /// </summary>
    private const double ConcurrentLatencyMsMin = 1;

    private readonly Lock _lock = new();
    private HashSet<IJournaledLog> _waiting = [];
    private int _flushingCount;

    /// <summary>
    /// The estimated time that one more log adds to a round. It falls quickly after fast flushes, and rises slowly after slow ones.
    /// </summary>
    private double _flushMs = 0.3;

    /// <summary>The duration of the fastest recent flushes, which a busy processor does not prolong.</summary>
    private double _latencyMs = FlushMsMin;

    /// <summary>The size and the write time of the recent large frames. Until the first, they assume a common SSD.</summary>
    private (double Bytes, double Ms) _journaled = (400_000, 1);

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
        var postponed = new ConcurrentQueue<IJournaledLog>();
        var startedAt = time.GetTimestamp();
        // The disk writes the other logs while this thread waits for the first.
        foreach (var log in logs.Skip(1))
            log.StartWriteBack();
        var threadCount = _latencyMs >= ConcurrentLatencyMsMin ? ThreadsMax : 1;
        disk.RunInParallel([.. logs.Select<IJournaledLog, Action>(log => () => Flush(log))], threadCount);
        var flushMs = time.GetElapsedTime(startedAt).TotalMilliseconds / logs.Count;
        lock (_lock)
        {
            _flushMs = Math.Clamp(flushMs, Math.Max(FlushMsMin, _flushMs / 2), _flushMs * Math.Pow(1.02, logs.Count));
            _waiting.UnionWith(postponed);
        }

        return postponed.IsEmpty;

        void Flush(IJournaledLog log)
        {
            var flushStartedAt = time.GetTimestamp();
            var isDone = log.TryFlush();
            var latencyMs = time.GetElapsedTime(flushStartedAt).TotalMilliseconds;
            lock (_lock)
                (_flushingCount, _latencyMs) = (_flushingCount - 1, Math.Clamp(latencyMs, FlushMsMin, _latencyMs * 1.02));
            if (isDone)
                log.OnSynced();
            else
                postponed.Enqueue(log);
        }
    }
}
