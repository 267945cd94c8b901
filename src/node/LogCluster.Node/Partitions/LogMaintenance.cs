using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Logging;
using LogCluster.Node.Runtime;
using LogCluster.Replication.InSync;
using LogCluster.Storage;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Partitions;

/// <summary>
/// Runs retention, flushes, checkpoints and file deletion in one loop with a deadline queue. A partition is queued when it changes or its
/// log has future work, so idle partitions cost nothing. All deadlines use the monotonic clock.
/// </summary>
public sealed partial class LogMaintenance : IDisposable
{
    /// <summary>The number of partitions to maintain before yielding the thread.</summary>
    private static int PartitionsPerTurnMax => Knob.Of(256);

    private static readonly TimeSpan TurnInterval = TimeSpan.FromSeconds(1);

    /// <summary>The time until the next attempt for a log whose maintenance failed.</summary>
    private static readonly TimeSpan FailureInterval = TimeSpan.FromMinutes(1);

    private readonly PartitionTable _partitions;
    private readonly ChangedPartitions _changed;
    private readonly LogDirectorySet _directories;
    private readonly RemovalReports _removals;
    private readonly OutageWatch _outages;
    private readonly TimeProvider _time;
    private readonly ClusterClock _clock;
    private readonly NodeFailures _failures;
    private readonly ILogger _logger;
    private readonly TimeSpan _initialDelay;
    private readonly long _retentionIntervalMs;
    private readonly Checkpoint _recoveryPoints;
    private readonly Checkpoint _highWatermarks;
    private readonly Dictionary<Partition, PartitionMaintenance> _byPartition = [];

    /// <summary>
    /// The partitions, ordered by next deadline. Each appears at most once, so an earlier deadline replaces a distant one.
    /// </summary>
    private readonly SortedSet<PartitionMaintenance> _queue = new(
        Comparer<PartitionMaintenance>.Create((a, b) => a.Place.CompareTo(b.Place))
    );
    private readonly CancellationTokenSource _stop = new();
    private RetentionRounds _retentionRounds;
    private long _order;
    private Task? _loop;

    public LogMaintenance(
        PartitionTable partitions,
        ChangedPartitions changed,
        LogDirectorySet directories,
        RemovalReports removals,
        OutageWatch outages,
        NodeConfig config,
        NodeRuntime runtime
    )
    {
        _partitions = partitions;
        _changed = changed;
        _removals = removals;
        _outages = outages;
        _directories = directories;
        _time = runtime.Time;
        _clock = runtime.Clock;
        _failures = runtime.Failures;
        _logger = runtime.Logging.Of(LogArea.Storage);
        _initialDelay = config.LogInitialTaskDelay;
        _retentionIntervalMs = (long)config.LogRetentionCheckInterval.TotalMilliseconds;
        // Recovery points and log start offsets are written together.
        var intervalMs = Math.Min(config.LogFlushOffsetCheckpointIntervalMs, config.LogFlushStartOffsetCheckpointIntervalMs);
        _recoveryPoints = new Checkpoint(TimeSpan.FromMilliseconds(intervalMs), _directories.WriteCheckpoints);
        _highWatermarks = new Checkpoint(config.ReplicaHighWatermarkCheckpointInterval, WriteHighWatermarks);
    }

    private long MonotonicMs => _time.MonotonicMs();

    public void Start(BackgroundLoops loops) => _loop = loops.RunAsync("log maintenance", RunAsync);

    /// <summary>
    /// Stops the maintenance loop, and checkpoints the high watermarks for the next startup. Does nothing if the loop never started.
    /// </summary>
    public Task StopAsync()
    {
        _stop.Cancel();
        return _loop is null ? Task.CompletedTask : EndAsync(_loop);
    }

    private async Task EndAsync(Task loop)
    {
        await loop;
        Try("high watermarks", WriteHighWatermarks);
    }

    public void Dispose() => _stop.Dispose();

    private async Task RunAsync()
    {
        try
        {
            await WaitInitiallyAsync();
            _retentionRounds = new RetentionRounds(MonotonicMs, _retentionIntervalMs);
            var (wallClock, trustedClock) = (new WallClockWatch(_time), new WallClockWatch(_time, () => _clock.DeliveryMs));
            for (var monotonicMs = _retentionRounds.FirstMs; ; monotonicMs = MonotonicMs)
            {
                if (wallClock.TakeStep())
                    RescheduleAll(monotonicMs, checksProducers: true);
                // Accepting the time after a long downtime must not end the grace period of producers.
                if (trustedClock.TakeStep())
                    RescheduleAll(monotonicMs, checksProducers: false);
                _outages.Observe(monotonicMs, _clock.DeliveryMs);
                foreach (var partition in _changed.Drain())
                    Schedule(partition, monotonicMs);
                while (!TryCatchUp())
                    await Task.Yield();
                Try("deletion of directories", () => _directories.PurgeDeleted(MonotonicMs));
                FindFull().ForEach(Free);
                Try("recovery points", () => _recoveryPoints.WriteIfDue(MonotonicMs));
                Try("high watermarks", () => _highWatermarks.WriteIfDue(MonotonicMs));
                await Task.Delay(TurnInterval, _time, _stop.Token);
            }
        }
        catch (OperationCanceledException)
        {
            // The node is stopping.
        }
    }

    /// <summary>
    /// Waits for <c>log.initial.task.delay.ms</c>. Compacted logs are flushed meanwhile, because compaction starts immediately and requires
    /// durable segments.
    /// </summary>
    private async Task WaitInitiallyAsync()
    {
        var startedAt = _time.GetTimestamp();
        for (var left = _initialDelay; left >= TimeSpan.FromMilliseconds(1); left = _initialDelay - _time.GetElapsedTime(startedAt))
        {
            foreach (var partition in _partitions.All.Where(partition => partition.Log.Config.Compacts && !partition.IsOffline))
                Try(partition.TopicPartition.ToString(), () => partition.Log.FlushIfDue(MonotonicMs));
            foreach (var partition in _partitions.All)
                _removals.Report(partition);
            // Check the directories now, because a late volume mount happens in these first seconds.
            FindFull();
            await Task.Delay(left < TurnInterval ? left : TurnInterval, _time, _stop.Token);
        }
    }

    /// <summary>
    /// Returns the log directories whose disk is full. Also takes a directory offline if its path no longer refers to the locked directory.
    /// </summary>
    private List<LogDirectory> FindFull() =>
        [.. _directories.Online.Where(directory => !directory.HasFreeSpace && directory.Fault is null)];

    /// <summary>Schedules a changed partition for immediate maintenance.</summary>
    private void Schedule(Partition partition, long monotonicMs)
    {
        _recoveryPoints.IsStale = _highWatermarks.IsStale = true;
        if (!_byPartition.TryGetValue(partition, out var maintenance))
            _byPartition[partition] = maintenance = new PartitionMaintenance(
                partition,
                _partitions,
                _clock,
                _outages,
                _retentionRounds,
                monotonicMs
            );
        _queue.Remove(maintenance);
        Enqueue(maintenance, monotonicMs);
    }

    /// <summary>
    /// Reschedules all queued partitions after a wall clock step, which invalidates retention and producer expiry deadlines.
    /// </summary>
    private void RescheduleAll(long monotonicMs, bool checksProducers)
    {
        foreach (var maintenance in _queue.ToList())
        {
            if (checksProducers)
                maintenance.OnWallClockStepped();
            Schedule(maintenance.Partition, monotonicMs);
        }
    }

    private void Enqueue(PartitionMaintenance maintenance, long dueMs)
    {
        maintenance.Place = (dueMs, _order++);
        if (dueMs != MaintenanceDeadlines.Never)
            _queue.Add(maintenance);
    }

    /// <summary>Maintains the partitions that are due. Returns false if the per-turn limit was reached, so more may be due.</summary>
    private bool TryCatchUp()
    {
        var monotonicMs = MonotonicMs;
        for (var done = 0; done < PartitionsPerTurnMax; done++)
        {
            if (_stop.IsCancellationRequested || _queue.Min is not { } maintenance || maintenance.Place.DueMs > monotonicMs)
                return true;
            _queue.Remove(maintenance);
            Maintain(maintenance, monotonicMs);
        }

        return false;
    }

    private void Maintain(PartitionMaintenance maintenance, long monotonicMs)
    {
        if (maintenance.Partition.IsClosed || maintenance.Partition.IsOffline)
        {
            _byPartition.Remove(maintenance.Partition);
            return;
        }

        var dueMs = monotonicMs + (long)FailureInterval.TotalMilliseconds;
        Try(maintenance.Partition.TopicPartition.ToString(), () =>
            _recoveryPoints.IsUrgent |= maintenance.Run(monotonicMs, _clock.DeliveryMs, out dueMs)
        );
        _removals.Report(maintenance.Partition);
        Enqueue(maintenance, dueMs);
    }

    /// <summary>
    /// Frees space on a full disk by deleting eligible data now, without waiting for the next retention check or
    /// <c>file.delete.delay.ms</c>.
    /// </summary>
    private void Free(LogDirectory directory)
    {
        foreach (var partition in _partitions.All.Where(partition => !partition.IsClosed && _directories.Of(partition.Log) == directory))
        {
            Try(partition.TopicPartition.ToString(), () =>
            {
                if (!partition.Log.IsFailed)
                    partition.DeleteOldSegments(_clock.RetentionMs, isShortOfSpace: true, _partitions.FindExpiryEndOffset(partition) ?? 0);
                partition.Log.Retention.PurgeDeleted(long.MaxValue);
            });
            _removals.Report(partition);
        }

        Try("deletion of directories", () => directory.PurgeDeleted(long.MaxValue));
    }

    /// <summary>
    /// Runs a maintenance action, and returns false if it failed. Never throws, so one log or file cannot delay the others. A concurrently
    /// deleted log counts as a success.
    /// </summary>
    /// <param name="unit">The log or file, for the report.</param>
    private bool Try(string unit, Action action)
    {
        try
        {
            action();
            return true;
        }
        catch (IOException e)
        {
            if (!DiskFull.Is(e))
                LogMaintenanceFailed(e, unit, e.Message);
            return false;
        }
        catch (ObjectDisposedException)
        {
            return true;
        }
        catch (Exception e)
        {
            _failures.Report(FailureDomain.Partition, unit, e);
            return false;
        }
    }

    private void WriteHighWatermarks() =>
        _directories.WriteHighWatermarks([.. _partitions.All.Select(partition => (partition.Log, partition.HighWatermark.Current))]);

    [LoggerMessage(
        EventId = EventIds.MaintenanceFailed,
        Level = LogLevel.Error,
        Message = "Maintenance of {Unit} failed and will be retried: {Reason}"
    )]
    private partial void LogMaintenanceFailed(IOException exception, string unit, string reason);

    /// <summary>Schedules the writes of a checkpoint file: at most once per interval while it is stale, or immediately if urgent.</summary>
    private sealed class Checkpoint(TimeSpan interval, Action write)
    {
        private long? _lastMs;

        public bool IsStale { get; set; }

        public bool IsUrgent { get; set; }

        public void WriteIfDue(long monotonicMs)
        {
            if (!IsUrgent && (!IsStale || monotonicMs - _lastMs < (long)interval.TotalMilliseconds))
                return;
            IsUrgent = false;
            _lastMs = monotonicMs;
            write();
            IsStale = false;
        }
    }
}

/// <summary>
/// Collects the partitions whose log or settings changed since the last maintenance pass, without duplicates. Thread-safe.
/// </summary>
public sealed class ChangedPartitions
{
    private readonly Lock _lock = new();
    private List<Partition> _changed = [];

    public void Note(Partition partition)
    {
        lock (_lock)
            _changed.Add(partition);
    }

    /// <summary>Removes and returns the changed partitions in order of change. A partition is added again when it next changes.</summary>
    public IReadOnlyList<Partition> Drain()
    {
        List<Partition> drained;
        lock (_lock)
        {
            if (_changed.Count == 0)
                return [];
            (drained, _changed) = (_changed, []);
        }

        foreach (var partition in drained)
            partition.Acknowledge();
        return drained;
    }
}
