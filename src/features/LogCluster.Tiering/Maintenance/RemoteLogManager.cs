using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Partitions;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Replication.InSync;
using LogCluster.Storage;
using LogCluster.Tiering.Objects;
using LogCluster.Tiering.Reading;

namespace LogCluster.Tiering.Maintenance;

/// <summary>
/// Manages the tiered logs of a node (KIP-405). One loop runs these steps, at least once a second while there are tiered logs:
/// <list type="number">
/// <item>It finds the replicas of tiered topics, and gives each a <see cref="RemoteLog"/>.</item>
/// <item>For those that are due it refreshes the list of segments, and runs their <see cref="TierMaintenance"/>.</item>
/// <item>It starts the next upload or deletion of each partition that it leads, a few at a time, in the background.</item>
/// </list>
/// Partitions whose last upload failed retry one at a time with backoff, because each attempt leaves a permanent record. Other partitions
/// are unaffected. Started and stopped once; <see cref="Apply"/> and <see cref="Led"/> are thread-safe.
/// </summary>
public sealed class RemoteLogManager(TieringServices services, PartitionTable partitions, LiveConfig config, NodeRuntime runtime)
{
    public const string LoopName = "tiered storage";

    private const int TurnMs = 1_000;
    private const int PauseMsMin = 500;
    private const int PauseMsMax = 30_000;

    /// <summary>The number of task intervals, five minutes by default, after which lagging uploads are reported.</summary>
    private const int TrendIntervals = 10;

    private readonly AsyncSignal _wakes = new(services.Time);
    private readonly SegmentTransfers _transfers = new(services);
    private readonly DeletedTopics _deleted = new(services);
    private readonly Random _random = runtime.OwnRandom();
    private volatile MetadataImage _image = MetadataImage.Empty;
    private volatile List<TierMaintenance> _logs = [];
    private (MetadataImage? Image, IReadOnlyList<Partition>? Partitions) _seen;

    private volatile CopyFailures _failures = new(0, 0);

    private long MonotonicMs => services.Time.MonotonicMs();

    private long IntervalMs => config.Current.RemoteLogManagerTaskIntervalMs;

    private long AbandonedBeforeMs => MonotonicMs - (services.Failpoints.AbandonedAfterIntervals * Math.Min(IntervalMs, int.MaxValue));

    /// <summary>The status of each tiered partition that this node leads.</summary>
    public IEnumerable<RemoteStatus> Led => _logs.Where(log => log.Remote.Replica.IsLeader).Select(log => log.Remote.Status);

    /// <summary>Applies a metadata image. Call it after the partitions have applied the image.</summary>
    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        foreach (var gone in touched.Where(id => image.FindTopic(id) is null).Select(_image.FindTopic).OfType<TopicImage>())
            _deleted.Note(gone, MayHaveSegments(_image, gone.Name), _image.FindTopic(SystemTopic.RemoteLogMetadata.Name));
        _image = image;
        if (touched.Count > 0)
            Wake();
    }

    /// <summary>
    /// Returns whether a topic may have remote segments. After tiering is disabled, they remain until the leaders delete them.
    /// </summary>
    private bool MayHaveSegments(MetadataImage image, string topic)
    {
        var overrides = image.ConfigsOf(ConfigResource.Topic(topic));
        return TopicConfigs.IsTiered(overrides) || new TopicConfigs(config.Current, overrides).RemoteLogDeleteOnDisable;
    }

    /// <summary>Runs the maintenance loop until <see cref="Stop"/>, then waits for the running transfers.</summary>
    public async Task RunAsync()
    {
        var sweptMs = MonotonicMs;
        while (!_wakes.IsClosed)
        {
            var wakes = _wakes.Version;
            FindLogs();
            var isAnyShort = _logs.Count > 0 && partitions.Directories.Online.Any(directory => directory.IsShortOfSpace);
            var passes = _logs.Where(log => IsDue(log, isAnyShort)).Select(RunPassAsync).ToList();
            foreach (var pass in passes)
                await pass;
            StartTransfers();
            if (_deleted.HasNotes || MonotonicMs - sweptMs >= IntervalMs)
            {
                sweptMs = MonotonicMs;
                _deleted.StartSweep(_image.FindTopic(SystemTopic.RemoteLogMetadata.Name), AbandonedBeforeMs, runtime.Failures);
            }

            await _wakes.WaitAsync(
                wakes,
                TimeSpan.FromMilliseconds(
                    _logs.Count == 0 && !_deleted.HasNotes ? Math.Min(IntervalMs, PauseMsMax) : Math.Min(IntervalMs, TurnMs)
                )
            );
        }

        foreach (var transfer in _logs.Select(log => log.Transfer).Append(_deleted.Sweep))
            await transfer;
    }

    public void Stop() => _wakes.Close();

    private void Wake() => _wakes.Set();

    private void FindLogs()
    {
        var (image, all) = (_image, partitions.All);
        if (ReferenceEquals(_seen.Image?.Configs, image.Configs) && ReferenceEquals(_seen.Partitions, all))
            return;
        _seen = (image, all);
        var known = _logs.ToDictionary(log => log.Remote.Replica);
        var byTopic = all.GroupBy(replica => replica.TopicPartition.Topic, StringComparer.Ordinal);
        _logs =
        [
            .. byTopic
                .Where(topic => MayHaveSegments(image, topic.Key) || topic.Any(known.ContainsKey))
                .SelectMany(topic => topic, (_, replica) => known.GetValueOrDefault(replica) ?? Attach(replica)),
        ];
    }

    private TierMaintenance Attach(Partition replica)
    {
        var remote = new RemoteLog(replica, services);
        replica.Log.Tier.Remote = remote;
        return new(remote);
    }

    private bool IsDue(TierMaintenance log, bool isAnyDiskShort)
    {
        var replica = log.Remote.Replica;
        if (replica.IsClosed || replica.IsOffline || replica.Log.IsFailed)
            return false;
        var isUnknown = replica.Log.Config.IsTiered && replica.Log.Tier.CopiedEndOffset < 0;
        return MonotonicMs >= log.DueMs
            || log.HasTransferred
            || log.Epoch != replica.Leadership.Epoch
            || isUnknown
            || (isAnyDiskShort && replica.Log.Tier.CopiedEndOffset > replica.Log.LocalStartOffset)
            || (log.AwaitsCopy && !replica.IsLeader);
    }

    private bool IsShortOfSpace(Partition replica) => !replica.IsClosed && partitions.Directories.Of(replica.Log).IsShortOfSpace;

    private async Task RunPassAsync(TierMaintenance log)
    {
        var replica = log.Remote.Replica;
        var epoch = replica.Leadership.Epoch;
        var wasUnknown = replica.Log.Tier.CopiedEndOffset < 0;
        var isIdle = log.Transfer.IsCompleted || log.HasTransferred;
        var isRegular = MonotonicMs >= log.DueMs;
        log.DueMs = MaintenanceDeadlines.After(MonotonicMs, IntervalMs);
        try
        {
            await log.Remote.RefreshAsync();
            log.Run(epoch, runtime.WallClockMs, AbandonedBeforeMs, IsShortOfSpace(replica), isRegular);
            if (isIdle)
                log.HasTransferred = false;
            Observe(log, log.AwaitsCopy && HasCopyDue(replica));
            if (wasUnknown || !replica.IsLeader || !log.AwaitsCopy)
                log.Remote.Report(BucketOperation.Copy, problem: null);
            if (log.Deletable.Count == 0)
                log.Remote.Report(BucketOperation.Delete, problem: null);
        }
        catch (IOException e)
        {
            // The leaders of that topic are missing for a moment in each fail-over and start.
            if (log.AwaitsCopy && replica.IsLeader && !_wakes.IsClosed)
                log.Remote.Report(BucketOperation.Copy, e.Message);
            Observe(log, log.AwaitsCopy);
            log.DueMs = MonotonicMs + Math.Min(IntervalMs, TurnMs);
        }
        catch (Exception e)
        {
            if (!replica.IsClosed)
                runtime.Failures.Report(FailureDomain.Partition, $"{replica.TopicPartition}", e);
        }
    }

    private void Observe(TierMaintenance log, bool hasCopyDue) =>
        log.Remote.Observe(hasCopyDue, TrendIntervals * Math.Min(IntervalMs, int.MaxValue));

    private void StartTransfers()
    {
        var room = config.Current.RemoteLogManagerCopierThreadPoolSize - _logs.Count(log => !log.Transfer.IsCompleted);
        var idle = _logs.Where(log =>
            log is { Transfer.IsCompleted: true, HasTransferred: false }
            && log.Remote.Replica.CanAppend
            && log.Epoch == log.Remote.Replica.Leadership.Epoch
        );
        foreach (var log in idle.OrderBy(log => log.TransferredMs))
        {
            var monotonicMs = MonotonicMs;
            var mayCopy = monotonicMs >= log.RetryAt.CopyMs && (!log.HasCopyFailed || MayRetry(monotonicMs));
            if (room <= 0 || _wakes.IsClosed)
                break;
            if (mayCopy && log.AwaitsCopy && HasCopyDue(log.Remote.Replica))
                log.Transfer = RunAsync(log, BucketOperation.Copy, () => CopyAsync(log));
            else if (log.Deletable.Count > 0 && monotonicMs >= log.RetryAt.DeleteMs)
                log.Transfer = RunAsync(log, BucketOperation.Delete, () => DeleteAsync(log));
            else
                continue;
            log.TransferredMs = monotonicMs;
            room--;
        }
    }

    private bool MayRetry(long monotonicMs) =>
        _failures is var (count, retryAtMs)
        && (count == 0 || (monotonicMs >= retryAtMs && !_logs.Exists(log => log.HasCopyFailed && !log.Transfer.IsCompleted)));

    private bool HasCopyDue(Partition replica) =>
        replica.Log.Tier.HasCopyDue(replica.LastStableOffset, runtime.WallClockMs, IsShortOfSpace(replica));

    private async Task CopyAsync(TierMaintenance log)
    {
        var (replica, epoch, id) = (log.Remote.Replica, log.Epoch, Uuid.Random(_random));
        using var copy = replica.Log.Tier.BeginCopy(replica.LastStableOffset, runtime.WallClockMs, IsShortOfSpace(replica));
        if (copy is null)
            return;
        try
        {
            await _transfers.CopyAsync(log.Remote.Name, copy, id, () => replica.CanAppend && replica.Leadership.Epoch == epoch);
            if (log.HasCopyFailed)
                _failures = new(0, 0);
            log.HasCopyFailed = false;
        }
        catch (IOException) when (copy.DamagedOffset is { } offset)
        {
            replica.Faults.ReportDamage(offset);
            log.RetryAt = log.RetryAt with { CopyMs = MonotonicMs + PauseMsMax };
            throw;
        }
        catch (IOException) when (replica.CanAppend && replica.Leadership.Epoch == epoch)
        {
            log.HasCopyFailed = true;
            var count = _failures.Count;
            _failures = new(count + 1, MonotonicMs + Backoff.FromMs(PauseMsMin, Math.Min(IntervalMs, PauseMsMax)).DelayMsAfter(count + 1));
            throw;
        }
    }

    /// <summary>Deletes the deletable segments of a log. Stops early when an upload is due, because uploads have priority.</summary>
    private async Task DeleteAsync(TierMaintenance log)
    {
        var (replica, epoch, deletable, wasTiered) = (log.Remote.Replica, log.Epoch, log.Deletable, log.Remote.Replica.Log.Config.IsTiered);
        foreach (var segment in deletable)
        {
            if (!replica.CanAppend || replica.Leadership.Epoch != epoch || replica.Log.Config.IsTiered != wasTiered)
                return;
            await _transfers.DeleteAsync(segment);
            if (log.AwaitsCopy && HasCopyDue(replica))
                return;
        }
    }

    /// <summary>
    /// Runs a transfer, reports its outcome and schedules a maintenance pass, because the next transfer depends on the result.
    /// </summary>
    private async Task RunAsync(TierMaintenance log, BucketOperation operation, Func<Task> transfer)
    {
        var replica = log.Remote.Replica;
        var pauseMs = Math.Min(IntervalMs, PauseMsMax);
        try
        {
            await transfer();
            pauseMs = 0;
            log.Remote.Report(operation, problem: null);
        }
        catch (IOException e)
        {
            var what = operation == BucketOperation.Copy ? "a segment cannot be copied" : "a segment cannot be deleted";
            if (replica.IsLeader && !_wakes.IsClosed)
                log.Remote.Report(operation, $"{what}: {e.Message}");
            pauseMs = operation == BucketOperation.Copy ? PauseMsMin : pauseMs;
        }
        catch (Exception e)
        {
            if (!replica.IsClosed)
                runtime.Failures.Report(FailureDomain.Partition, $"{replica.TopicPartition}", e);
        }

        var (copyMs, deleteMs) = log.RetryAt;
        log.RetryAt =
            operation == BucketOperation.Copy ? (Math.Max(copyMs, MonotonicMs + pauseMs), deleteMs) : (copyMs, MonotonicMs + pauseMs);
        log.HasTransferred = true;
        Wake();
    }

    /// <summary>The number of failed uploads since the last successful retry, and the earliest time of the next retry.</summary>
    private sealed record CopyFailures(int Count, long RetryAtMs);
}
