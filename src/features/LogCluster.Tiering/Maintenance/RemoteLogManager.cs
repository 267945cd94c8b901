using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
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
/// <item>It starts the next upload and deletion of each partition that it leads, in the background, if the store is verified.</item>
/// </list>
/// Partitions whose last upload failed retry one at a time with backoff, because each attempt leaves a permanent record. Other partitions
/// are unaffected. Started and stopped once; the other public members are thread-safe.
/// </summary>
public sealed class RemoteLogManager(TieringContext node)
{
    public const string LoopName = "tiered storage";

    private const int TurnMs = 1_000;
    private const int PauseMsMin = 500;
    private const int PauseMsMax = 30_000;

    /// <summary>The number of task intervals, five minutes by default, after which lagging uploads are reported.</summary>
    private const int TrendIntervals = 10;

    /// <summary>The maximum number of concurrent segment confirmations and, separately, of concurrent oldest-segment probes.</summary>
    private const int ChecksMax = 16;

    private readonly AsyncSignal _wakes = new(node.Time);
    private readonly SegmentTransfers _transfers = new(node);
    private readonly DeletedTopics _deleted = new(node);
    private readonly EarlyUploads _early = new(node);
    private readonly Random _random = node.Runtime.OwnRandom();
    private volatile MetadataImage _image = MetadataImage.Empty;
    private volatile List<TierMaintenance> _logs = [];
    private (MetadataImage? Image, IReadOnlyList<Partition>? Partitions) _seen;

    private volatile CopyFailures _failures = new(0, 0);

    private long MonotonicMs => node.MonotonicMs;

    private long IntervalMs => node.Config.RemoteLogManagerTaskIntervalMs;

    private long AbandonedBeforeMs => MonotonicMs - (node.Rules.AbandonedAfterIntervals * Math.Min(IntervalMs, int.MaxValue));

    /// <summary>The status of each tiered partition that this node leads.</summary>
    public IEnumerable<RemoteStatus> Led => _logs.Where(log => log.Remote.Replica.IsLeader).Select(log => log.Remote.Status);

    /// <summary>The problem that affects the whole broker or a deleted topic, as a clause; null if there is none.</summary>
    public string? Problem => node.Identity.Problem ?? _deleted.Problem;

    /// <summary>Schedules the uploads that a follower needs to free disk space.</summary>
    public void UploadEarly(UploadEarlyRequest request)
    {
        var wanted = request.Logs.ToLookup(log => new TopicIdPartition(log.TopicId, log.Partition), log => log.EndOffset);
        foreach (var log in _logs.Where(log => log.Remote.Replica.IsLeader))
            log.WantedEndOffset = wanted[log.Remote.Name.Id].Append(log.WantedEndOffset).Max();
        Wake();
    }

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
        return TopicConfigs.IsTiered(overrides) || new TopicConfigs(node.Config, overrides).RemoteLogDeleteOnDisable;
    }

    /// <summary>Runs the maintenance loop until <see cref="Stop"/>, then waits for the running transfers.</summary>
    public async Task RunAsync()
    {
        var sweptMs = MonotonicMs;
        while (!_wakes.IsClosed)
        {
            var wakes = _wakes.Version;
            FindLogs();
            var lowOnSpace = node.Partitions.Directories.Online.Where(directory => _logs.Count > 0 && directory.IsShortOfSpace).ToList();
            var catalog = _image.FindTopic(SystemTopic.RemoteLogMetadata.Name);
            var hasDeletions = _deleted.HasNotes;
            _deleted.StartRecording(catalog);
            var passes = _logs.Where(log => IsDue(log, lowOnSpace.Count > 0)).Select(RunPassAsync).ToList();
            foreach (var pass in passes)
                await pass;
            if (node.Identity.IsVerified)
            {
                _early.Run(_logs.Where(IsUsable), lowOnSpace);
                StartTransfers();
                StartConfirmations();
                StartProbes();
            }

            if (hasDeletions || MonotonicMs - sweptMs >= IntervalMs)
            {
                sweptMs = MonotonicMs;
                _deleted.StartSweep(catalog, AbandonedBeforeMs);
            }

            await _wakes.WaitAsync(
                wakes,
                TimeSpan.FromMilliseconds(
                    _logs.Count == 0 && !_deleted.HasNotes ? Math.Min(IntervalMs, PauseMsMax) : Math.Min(IntervalMs, TurnMs)
                )
            );
        }

        var transfers = _logs.SelectMany(log =>
            new[] { log.Upload.Running, log.Deletion.Running, log.Confirmation.Running, log.LossCheck }
        );
        foreach (var transfer in transfers.Concat([_deleted.Recording, _deleted.Sweep, _early.Requests]))
            await transfer;
    }

    public void Stop() => _wakes.Close();

    /// <summary>Wakes the maintenance loop, so that its next iteration starts without delay.</summary>
    public void Wake() => _wakes.Set();

    private void FindLogs()
    {
        var (image, all) = (_image, node.Partitions.All);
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
        var remote = new RemoteLog(replica, node);
        replica.Log.Tier.Remote = remote;
        return new(remote);
    }

    private static bool IsUsable(TierMaintenance log) => log.Remote.Replica is { IsClosed: false, IsOffline: false, Log.IsFailed: false };

    private bool IsDue(TierMaintenance log, bool isAnyDiskShort)
    {
        var replica = log.Remote.Replica;
        if (!IsUsable(log))
            return false;
        var isUnknown = replica.Log.Config.IsTiered && replica.Log.Tier.CopiedEndOffset < 0;
        return MonotonicMs >= log.DueMs
            || log.Upload.HasFinished
            || log.Deletion.HasFinished
            || log.Confirmation.HasFinished
            || (log.Remote.Lost.HasSuspect && log.LossCheck.IsCompleted)
            || log.Epoch != replica.Leadership.Epoch
            || isUnknown
            || (isAnyDiskShort && replica.Log.Tier.CopiedEndOffset > replica.Log.LocalStartOffset)
            || (log.AwaitsCopy && !replica.IsLeader);
    }

    private bool IsShortOfSpace(Partition replica) => !replica.IsClosed && node.Partitions.Directories.Of(replica.Log).IsShortOfSpace;

    private async Task RunPassAsync(TierMaintenance log)
    {
        var replica = log.Remote.Replica;
        var epoch = replica.Leadership.Epoch;
        var wasUnknown = replica.Log.Tier.CopiedEndOffset < 0;
        var finished = Array.FindAll([log.Upload, log.Deletion, log.Confirmation], slot => slot.HasFinished);
        var trigger = MonotonicMs >= log.DueMs ? PassTrigger.Interval : PassTrigger.Change;
        log.DueMs = MaintenanceDeadlines.After(MonotonicMs, IntervalMs);
        try
        {
            await log.Remote.RefreshAsync();
            log.ExpiryEndOffset = replica.CanAppend ? node.Partitions.FindExpiryEndOffset(replica) ?? 0 : 0;
            log.Run(epoch, node.Clock.RetentionMs, AbandonedBeforeMs, IsShortOfSpace(replica), trigger);
            foreach (var slot in finished)
                slot.OnResultSeen();
            if (
                log.LossCheck.IsCompleted
                && (log.Remote.Lost.HasSuspect || (trigger == PassTrigger.Interval && log.Remote.Lost.EndOffset > 0))
            )
                log.LossCheck = CheckLossAsync(log.Remote);
            Observe(log, log.AwaitsCopy && HasCopyDue(log));
            if (wasUnknown || !replica.IsLeader || !log.AwaitsCopy)
                log.Remote.Report(BucketOperation.Copy, problem: null);
            if (log.Deletable.Count == 0)
                log.Remote.Report(BucketOperation.Delete, problem: null);
        }
        catch (IOException e)
        {
            // The leaders of that topic are missing for a moment in each failover and start.
            if (log.AwaitsCopy && replica.IsLeader && !_wakes.IsClosed)
                log.Remote.Report(BucketOperation.Copy, e.Message);
            Observe(log, log.AwaitsCopy);
            log.DueMs = MonotonicMs + Math.Min(IntervalMs, TurnMs);
        }
        catch (Exception e)
        {
            if (!replica.IsClosed)
                node.Runtime.Failures.Report(FailureDomain.Partition, $"{replica.TopicPartition}", e);
        }
    }

    private void Observe(TierMaintenance log, bool hasCopyDue) =>
        log.Remote.Observe(hasCopyDue, TrendIntervals * Math.Min(IntervalMs, int.MaxValue));

    private async Task CheckLossAsync(RemoteLog remote)
    {
        try
        {
            if (node.Identity.IsVerified && remote.Chain is { } chain)
                await remote.Lost.CheckAsync(chain);
        }
        catch (IOException)
        {
            // An outage proves no loss. The next failed read or probe starts another check.
        }
        catch (Exception e)
        {
            node.Runtime.Failures.Report(FailureDomain.BackgroundLoop, LoopName, e);
        }
    }

    /// <summary>
    /// Starts checks that the oldest remote segment still exists, for partitions that this node leads. Checks are due at startup, after a
    /// store adoption, and every five minutes by default.
    /// </summary>
    private void StartProbes()
    {
        var storeId = node.Identity.VerifiedId;
        var due = _logs
            .Where(log => log.LastProbe.StoreId != storeId || (MonotonicMs - log.LastProbe.AtMs) / TrendIntervals >= IntervalMs)
            .Where(log => IsUsable(log) && log.LossCheck.IsCompleted)
            .Where(log => log.Remote is { Replica: { IsLeader: true, Log.View.HasRemotePart: true }, Chain: not null })
            .OrderBy(log => log.LastProbe.AtMs);
        foreach (var log in due.Take(ChecksMax - _logs.Count(log => !log.LossCheck.IsCompleted)))
            (log.LastProbe, log.LossCheck) = (new(storeId, MonotonicMs), CheckLossAsync(log.Remote));
    }

    private void StartConfirmations()
    {
        var due = _logs
            .Where(log => IsUsable(log) && log.Evictable is [.., var last] && last.EndOffset > log.Remote.ConfirmedEndOffset)
            .Where(log => log.Confirmation.CanStart(MonotonicMs))
            .OrderBy(log => log.Confirmation.StartedMs);
        foreach (var log in due.Take(ChecksMax - _logs.Count(log => !log.Confirmation.IsFree)))
            log.Confirmation.Start(MonotonicMs, () => ConfirmAsync(log));
    }

    private async Task ConfirmAsync(TierMaintenance log)
    {
        var (slot, isConfirmed) = (log.Confirmation, false);
        try
        {
            isConfirmed = await log.Remote.Eviction.ConfirmAsync(log.Evictable);
        }
        catch (Exception e)
        {
            node.Runtime.Failures.Report(FailureDomain.BackgroundLoop, LoopName, e);
        }

        slot.Finish(retryAtMs: MonotonicMs + (isConfirmed ? 0 : Math.Min(IntervalMs, PauseMsMax)));
        Wake();
    }

    private void StartTransfers()
    {
        var uploads = FindStartable(
            log => log.Upload,
            node.Config.RemoteLogManagerCopierThreadPoolSize,
            log => (log.Health == UploadHealth.Healthy || MayRetry(MonotonicMs)) && log.AwaitsCopy && HasCopyDue(log)
        );
        foreach (var log in uploads)
            log.Upload.Start(MonotonicMs, () => RunAsync(log, log.Upload, BucketOperation.Copy, CopyAsync));
        var deletions = FindStartable(
            log => log.Deletion,
            node.Config.RemoteLogManagerExpirationThreadPoolSize,
            log => log.Deletable.Count > 0
        );
        foreach (var log in deletions)
            log.Deletion.Start(MonotonicMs, () => RunAsync(log, log.Deletion, BucketOperation.Delete, DeleteAsync));
    }

    /// <summary>
    /// Lazily enumerates the partitions that this node leads and that are ready for the given kind of transfer, longest waiting first.
    /// </summary>
    private IEnumerable<TierMaintenance> FindStartable(
        Func<TierMaintenance, TransferSlot> slotOf,
        int runningMax,
        Func<TierMaintenance, bool> hasWork
    ) =>
        _logs
            .Where(log => slotOf(log).CanStart(MonotonicMs))
            .Where(log => !_wakes.IsClosed && log.Remote.Replica.CanAppend && log.Epoch == log.Remote.Replica.Leadership.Epoch)
            .OrderBy(log => slotOf(log).StartedMs)
            .Where(hasWork)
            .Take(runningMax - _logs.Count(log => !slotOf(log).IsFree));

    private bool MayRetry(long monotonicMs) =>
        _failures is var (count, retryAtMs)
        && (count == 0 || (monotonicMs >= retryAtMs && !_logs.Exists(log => log.Health == UploadHealth.Failing && !log.Upload.IsFree)));

    private bool HasCopyDue(TierMaintenance log) =>
        log.Remote.Replica.Log.Tier.HasCopyDue(log.Remote.Replica.UploadableEndOffset, node.Runtime.TimestampMs, IsUrgent(log));

    private bool IsUrgent(TierMaintenance log) =>
        log.WantedEndOffset > log.Remote.Replica.Log.Tier.CopiedEndOffset || IsShortOfSpace(log.Remote.Replica);

    private async Task CopyAsync(TierMaintenance log)
    {
        var (replica, epoch, id) = (log.Remote.Replica, log.Epoch, Uuid.Random(_random));
        using var copy = replica.Log.Tier.BeginCopy(replica.UploadableEndOffset, node.Runtime.TimestampMs, IsUrgent(log));
        if (copy is null)
            return;
        log.UploadId = id;
        try
        {
            await _transfers.CopyAsync(log.Remote.Name, copy, id, () => replica.CanAppend && replica.Leadership.Epoch == epoch);
            if (log.Health == UploadHealth.Failing)
                _failures = new(0, 0);
            log.Health = UploadHealth.Healthy;
        }
        catch (IOException) when (copy.DamagedOffset is { } offset)
        {
            replica.Faults.ReportDamage(offset);
            log.Upload.RetryAtMs = MonotonicMs + PauseMsMax;
            throw;
        }
        catch (IOException) when (replica.CanAppend && replica.Leadership.Epoch == epoch)
        {
            log.Health = UploadHealth.Failing;
            var count = _failures.Count;
            _failures = new(count + 1, MonotonicMs + Backoff.FromMs(PauseMsMin, Math.Min(IntervalMs, PauseMsMax)).DelayMsAfter(count + 1));
            throw;
        }
    }

    /// <summary>
    /// Deletes the remote segments that the last maintenance pass selected. Stops if leadership or the tiering setting changes.
    /// </summary>
    private async Task DeleteAsync(TierMaintenance log)
    {
        var (replica, epoch, deletable, wasTiered) = (log.Remote.Replica, log.Epoch, log.Deletable, log.Remote.Replica.Log.Config.IsTiered);
        foreach (var segment in deletable)
        {
            if (!replica.CanAppend || replica.Leadership.Epoch != epoch || replica.Log.Config.IsTiered != wasTiered)
                return;
            await _transfers.DeleteAsync(segment);
        }
    }

    /// <summary>
    /// Runs a transfer, reports its outcome and schedules a maintenance pass, because the next transfer depends on the result.
    /// </summary>
    private async Task RunAsync(TierMaintenance log, TransferSlot slot, BucketOperation operation, Func<TierMaintenance, Task> transfer)
    {
        var replica = log.Remote.Replica;
        var pauseMs = Math.Min(IntervalMs, PauseMsMax);
        try
        {
            await transfer(log);
            pauseMs = 0;
            log.Remote.Report(operation, problem: null);
        }
        catch (Exception e)
        {
            var what = operation == BucketOperation.Copy ? "a segment cannot be uploaded" : "a segment cannot be deleted";
            if (replica.IsLeader && !_wakes.IsClosed)
                log.Remote.Report(operation, $"{what}: {e.Message}");
            if (e is IOException)
                pauseMs = operation == BucketOperation.Copy ? PauseMsMin : pauseMs;
            else if (!replica.IsClosed)
                node.Runtime.Failures.Report(FailureDomain.Partition, $"{replica.TopicPartition}", e);
        }

        slot.Finish(retryAtMs: MonotonicMs + pauseMs);
        Wake();
    }

    /// <summary>The number of failed uploads since the last successful retry, and the earliest time of the next retry.</summary>
    private sealed record CopyFailures(int Count, long RetryAtMs);
}
