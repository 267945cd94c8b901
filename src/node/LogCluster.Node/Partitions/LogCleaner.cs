using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Node.Logging;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Replication.InSync;
using LogCluster.Storage.Compaction;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Partitions;

/// <summary>
/// Compacts the logs of topics with <c>cleanup.policy=compact</c>: overdue logs first, then by highest dirty ratio. A failed compaction is
/// reported and retried later, without delaying other logs. Changes to <c>log.cleaner.*</c> require no restart, except
/// <c>log.cleaner.enable</c>. Started once; thread-safe.
/// </summary>
public sealed partial class LogCleaner(PartitionTable partitions, LiveConfig live, NodeRuntime runtime) : IDisposable
{
    /// <summary>The number of bytes to read before yielding the thread.</summary>
    private static int StepBytes => Knob.Of(1 << 20);

    private const long FailureIntervalMs = 600_000;

    /// <summary>The maximum time that the cleaner sleeps before it rereads its settings, whatever backoff they specify.</summary>
    private const double PauseMsMax = 3_600_000;

    private readonly Lock _lock = new();
    private readonly HashSet<Partition> _busy = [];
    private readonly Dictionary<Partition, long> _failed = [];
    private readonly CancellationTokenSource _stop = new();
    private readonly ILogger _logger = runtime.Logging.Of(LogArea.Storage);

    /// <summary>Wakes the cleaner loop when the settings change or a compaction finishes.</summary>
    private readonly AsyncSignal _wakes = new(runtime.Time);

    /// <summary>The running compactions. Only the cleaner loop accesses this list.</summary>
    private readonly List<Task> _compactions = [];

    /// <summary>
    /// The logs that the last scan found due, dirtiest first. Scanning before every compaction would take quadratic time.
    /// </summary>
    private Queue<Partition> _due = new();

    private Task _running = Task.CompletedTask;

    /// <summary>The number of logs whose last compaction failed.</summary>
    public int FailedCount
    {
        get
        {
            lock (_lock)
                return _failed.Count;
        }
    }

    public void Start()
    {
        live.Changed += _ => Wake();
        if (live.Current.LogCleanerEnable)
            _running = runtime.Loops.RunAsync("log cleaner", RunAsync);
    }

    public Task StopAsync()
    {
        _stop.Cancel();
        _wakes.Close();
        return _running;
    }

    public void Dispose() => _stop.Dispose();

    private void Wake()
    {
        lock (_lock)
            _wakes.Set();
    }

    private ValueTask<WaitOutcome> PauseAsync(long knownWakes, double pauseMs) =>
        _wakes.WaitAsync(knownWakes, TimeSpan.FromMilliseconds(Math.Clamp(pauseMs, 1, PauseMsMax)));

    private async Task RunAsync()
    {
        while (!_stop.IsCancellationRequested)
        {
            var known = _wakes.Version;
            _compactions.RemoveAll(compaction => compaction.IsCompleted);
            if (TakeNext() is var (partition, range))
                _compactions.Add(TryCompactAsync(partition, range));
            else
                await PauseAsync(known, live.Current.LogCleanerBackoffMs);
        }

        await Task.WhenAll(_compactions);
    }

    private (Partition Partition, CompactionRange Range)? TakeNext()
    {
        lock (_lock)
        {
            var wallClockMs = runtime.Clock.RetentionMs;
            foreach (
                var over in _failed
                    .Where(failed => failed.Value <= runtime.Time.MonotonicMs() || failed.Key.IsClosed)
                    .Select(failed => failed.Key)
                    .ToList()
            )
                _failed.Remove(over);
            if (_busy.Count >= live.Current.LogCleanerThreads)
                return null;
            if (TakeDue(wallClockMs) is { } next)
                return next;
            var due =
                from partition in partitions.All
                let range = DueRangeOf(partition, wallClockMs)
                where range is not null
                orderby range.Value.IsOverdue descending, range.Value.DirtyRatio descending
                select partition;
            _due = new(due);
            return TakeDue(wallClockMs);
        }
    }

    private (Partition Partition, CompactionRange Range)? TakeDue(long wallClockMs)
    {
        while (_due.TryDequeue(out var partition))
        {
            if (DueRangeOf(partition, wallClockMs) is not { } range)
                continue;
            _busy.Add(partition);
            return (partition, range);
        }

        return null;
    }

    /// <summary>Returns the log range that is due for compaction; null if compaction is unnecessary or currently impossible.</summary>
    private CompactionRange? DueRangeOf(Partition partition, long wallClockMs) =>
        partition is { Log.Config.Compacts: true, IsClosed: false, IsOffline: false }
        && !_busy.Contains(partition)
        && !_failed.ContainsKey(partition)
        && FindRange(partition, wallClockMs) is { } range
        && (range.IsOverdue || range.DirtyRatio > partition.Log.Config.MinCleanableRatio)
            ? range
            : null;

    /// <summary>
    /// Finds the compactable range of a log. An unreadable log is reported and returns null, so that it does not block other logs.
    /// </summary>
    private CompactionRange? FindRange(Partition partition, long wallClockMs)
    {
        try
        {
            return CompactionRange.Find(partition.Log, partition.RemovableEndOffset, wallClockMs);
        }
        catch (Exception e)
        {
            OnFailed(partition, e);
            return null;
        }
    }

    private void OnFailed(Partition partition, Exception reason)
    {
        lock (_lock)
            _failed[partition] = runtime.Time.MonotonicMs() + FailureIntervalMs;
        // A log that was deleted meanwhile needs nothing.
        if (!partition.IsClosed)
            LogCompactionFailed(reason, partition.TopicPartition, reason.Message);
    }

    private async Task TryCompactAsync(Partition partition, CompactionRange range)
    {
        try
        {
            // The loop continues, and may start another one.
            await Task.Yield();
            await CompactAsync(partition, range);
        }
        catch (OperationCanceledException)
        {
            // The node is stopping.
        }
        catch (Exception e)
        {
            OnFailed(partition, e);
        }
        finally
        {
            lock (_lock)
                _busy.Remove(partition);
            partition.SignalChange();
            Wake();
        }
    }

    private async Task CompactAsync(Partition partition, CompactionRange range)
    {
        var wallClockMs = runtime.TimestampMs;
        var startedAt = runtime.Time.GetTimestamp();
        var config = live.Current;
        var keysBytesMax =
            Math.Min(config.LogCleanerDedupeBufferSize, runtime.Budgets.CompactionBytesMax) / Math.Max(1, config.LogCleanerThreads);
        var seeds = ((ulong)runtime.Random.NextInt64(), (ulong)runtime.Random.NextInt64());
        var compaction = new LogCompaction(partition.Log, range, seeds, keysBytesMax, wallClockMs)
        {
            Damaged = partition.Faults.ReportDamage,
            IsClockTrusted = runtime.Clock.IsTrusted && runtime.Clock.Trusts(wallClockMs),
            RetainedFromOffset = partition.FindRetainedFromOffset,
        };
        partition.Log.Retention.AppendTimes.Preserve(wallClockMs);
        var (bytes, stepStartedAt) = (0, startedAt);
        foreach (var step in compaction.Run())
        {
            bytes += step;
            if (bytes < StepBytes)
                continue;
            // Schedule maintenance to delete the replaced segment files. Nothing else would trigger it for an idle partition.
            partition.SignalChange();
            await ThrottleAsync(bytes, stepStartedAt);
            (bytes, stepStartedAt) = (0, runtime.Time.GetTimestamp());
        }

        if (compaction.BytesWritten < compaction.BytesRead)
            partition.Log.Retention.Removals.Add(RemovalCause.Compaction, partition.Log.LogStartOffset, range.EndOffset);
        LogCompacted(
            partition.TopicPartition,
            compaction.BytesRead,
            compaction.BytesWritten,
            new Duration(runtime.Time.GetElapsedTime(startedAt))
        );
    }

    /// <summary>Waits as required by the cleaner's I/O throughput limit, which all running compactions share.</summary>
    private async Task ThrottleAsync(int bytes, long startedAt)
    {
        await Task.Yield();
        while (true)
        {
            _stop.Token.ThrowIfCancellationRequested();
            var known = _wakes.Version;
            var bytesPerSecond = live.Current.LogCleanerIoMaxBytesPerSecond;
            lock (_lock)
                bytesPerSecond /= _busy.Count;
            if ((bytes / bytesPerSecond * 1_000) - runtime.Time.GetElapsedTime(startedAt).TotalMilliseconds is not (>= 1 and var aheadMs))
                return;
            await PauseAsync(known, aheadMs);
        }
    }

    [LoggerMessage(
        EventId = EventIds.Compacted,
        Level = LogLevel.Debug,
        Message = "Compacted {Partition} from {Bytes} to {Remaining} bytes in {Duration}"
    )]
    private partial void LogCompacted(TopicPartition partition, long bytes, long remaining, Duration duration);

    [LoggerMessage(
        EventId = EventIds.CompactionFailed,
        Level = LogLevel.Error,
        Message = "{Partition} cannot be compacted now, and keeps all its records: {Reason}"
    )]
    private partial void LogCompactionFailed(Exception exception, TopicPartition partition, string reason);
}
