using System.Collections.Concurrent;
using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Node.Logging;

namespace LogCluster.Backup.Rounds;

/// <summary>
/// The backup loop, which writes one restore point per round while this broker is the backup coordinator. The interval between rounds is
/// half the backup lag limit. The next round starts immediately if a copy is incomplete, or after a backoff if the round failed.
/// Thread-safe.
/// </summary>
/// <param name="restoringMs">Returns the time of the restore point that this broker is restoring from its own backup, if any.</param>
internal sealed class BackupCoordinator(BackupContext node, StepSender steps, Func<long?> restoringMs)
{
    private const int FirstPauseMs = 250;

    private readonly AsyncSignal _wakes = new(node.Time);
    private readonly SavedMetadata _metadata = new(node);
    private readonly Pacer _pacer = new(() => node.Config.BackupMaxBytesPerSecond, node.Time);
    private readonly ConcurrentQueue<string> _copyAgain = [];
    private readonly BackupWriter _writer = new(node);
    private readonly CommitPause _pause = new(node, steps);
    private volatile BackupEpoch? _epoch;
    private volatile string _problem = "";
    private BackupMaintenance? _maintenance;
    private long _requestedCount;
    private long _servedCount;
    private string _reported = "";

    /// <summary>The current epoch; null until this coordinator has read the backup at the configured address.</summary>
    public BackupEpoch? Epoch => _epoch is { } epoch && (epoch.Address, epoch.Archive.Id) == (node.Address, node.BackupId) ? epoch : null;

    public BackupMaintenance Maintenance => LazyInitializer.EnsureInitialized(ref _maintenance, () => new(node, _pacer, restoringMs, Wake));

    /// <summary>Why the last round or the last maintenance pass failed; empty if neither did.</summary>
    public string Problem => _problem.Length > 0 ? _problem : Maintenance.Problem;

    /// <summary>
    /// The numbers of requested and completed on-demand restore points. A tool uses them to await its own request without comparing clocks.
    /// </summary>
    public (Uuid CoordinatorId, long RequestedCount, long ServedCount) Requests =>
        (_writer.Id, Volatile.Read(ref _requestedCount), Volatile.Read(ref _servedCount));

    /// <summary>Starts the next round as soon as possible.</summary>
    public void Wake() => _wakes.Set();

    /// <summary>Requests a pinned restore point.</summary>
    /// <param name="copyAgain">The topics to upload again from the beginning, for example after repository corruption.</param>
    public void Request(IEnumerable<string> copyAgain)
    {
        foreach (var topic in copyAgain)
            _copyAgain.Enqueue(topic);
        Interlocked.Increment(ref _requestedCount);
        Wake();
    }

    /// <summary>Runs backup rounds until the node stops.</summary>
    public async Task RunAsync()
    {
        using var stopping = node.Stopping.Register(_wakes.Close);
        for (var failureCount = 0; !node.IsStopped; )
        {
            var (seen, startMs) = (_wakes.Version, node.MonotonicMs);
            var intervalMs = Math.Min(node.Config.BackupLagMs, node.Config.BackupRetentionMs) / 2;
            var pauseMs = intervalMs;
            if (node.IsCoordinator && node.Address.Length > 0)
            {
                var (isComplete, problem) = await TryRoundAsync();
                pauseMs =
                    problem.Length > 0 ? Backoff.FromMs(FirstPauseMs, intervalMs / 2).DelayMsAfter(failureCount + 1)
                    : isComplete ? Math.Max(1, startMs + intervalMs - node.MonotonicMs)
                    : 1;
                failureCount = problem.Length > 0 ? failureCount + 1 : 0;
                Report(problem);
            }
            else
            {
                _epoch?.HasEnded = true;
                _epoch?.WasStopped |= node.Address.Length == 0;
                _problem = "";
            }

            await _wakes.WaitAsync(seen, TimeSpan.FromMilliseconds(pauseMs));
        }

        await Maintenance.Running;
    }

    private async Task<(bool IsComplete, string Problem)> TryRoundAsync()
    {
        try
        {
            var epoch = Epoch is { } known && known.IsCurrent() && await known.CanContinueAsync() ? known : await BeginEpochAsync();
            var point = await WritePointAsync(epoch);
            _problem = "";
            // Both of the following steps delete data, so the restore point must be in the repository.
            Invariant.Check(ReferenceEquals(epoch.Newest, point) && !epoch.HasEnded);
            await _writer.MarkInitializedAsync(epoch.Address, epoch.Archive);
            await ReleaseAsync(point.Topics);
            Maintenance.StartIfDue(epoch, RoundOutcome.Completed);
            return (point.CompleteMs == point.TimeMs, point.Topics.Find(topic => topic.Problem.Length > 0)?.Problem ?? "");
        }
        catch (Exception e) when (e.IsExpected())
        {
            _problem = e.Message.TrimEnd('.');
            await ReleaseAsync(copied: []);
            return (false, _problem);
        }
    }

    private async Task<BackupEpoch> BeginEpochAsync()
    {
        var epoch = await BackupEpoch.BeginAsync(node, _writer, _epoch);
        Maintenance.LoadFindings(epoch.Newest);
        return _epoch = epoch;
    }

    private async Task<RestorePoint> WritePointAsync(BackupEpoch epoch)
    {
        var (requestedCount, again, startedAt) = (Requests.RequestedCount, _copyAgain.ToList(), node.Time.GetTimestamp());
        var newest = epoch.Newest;
        var previous = new RestorePoint { CompleteMs = newest.CompleteMs, Topics = await Maintenance.PrepareAsync(epoch, again) };
        var (round, timeMs, monotonicMs) = (epoch.NextRound(), node.Runtime.WallClockMs, node.MonotonicMs);
        // Equal times mean that a topic is complete, so a clock that stands still or goes back must not repeat one.
        while (timeMs == newest.CompleteMs || newest.Topics.Exists(topic => topic.TimeMs == timeMs))
            timeMs++;
        var (point, image) = await new ClusterSnapshot(node, steps, _pause, previous, timeMs).TakeAsync();
        _metadata.AddTo(point, image);
        try
        {
            await new PackScheduler(node, steps, epoch, round, _pacer).RunAsync(point, image);
            // A topic that was deleted during its copy would leave the restore point incomplete for nothing.
            point.Topics.RemoveAll(topic => topic.TimeMs != point.TimeMs && node.Image.FindTopic(topic.Id) is null);
            if (newest.Topics.Exists(topic => node.Image.FindTopic(topic.Id) is null))
                point.DeletedLogs = await steps.ReadDeletedLogsAsync();
            if (!epoch.IsCurrent())
                throw new RetryLaterException("another broker has taken over");
            Maintenance.SaveFindings(point);
            await epoch.WriteAsync(round, point, monotonicMs, isRequested: requestedCount > _servedCount);
        }
        catch (Exception e) when (e.IsTransient() && epoch.IsCurrent())
        {
            // A full repository accepts restore points again only after garbage collection.
            Maintenance.StartIfDue(epoch, RoundOutcome.Stalled);
            throw;
        }

        Maintenance.OnWritten(newest, point);
        again.ForEach(done => _copyAgain.TryDequeue(out _));
        await _writer.MarkSignedAsync(epoch.Archive, epoch.SigningKey);
        if (requestedCount > _servedCount && point.CompleteMs == point.TimeMs && await Maintenance.CheckNewestAsync(epoch))
            Volatile.Write(ref _servedCount, requestedCount);
        node.Log.LogBackupPointWritten(point.Topics.Count, epoch.Archive.Repository, new Duration(node.Time.GetElapsedTime(startedAt)));
        return point;
    }

    /// <summary>
    /// Notifies all brokers that they may remove records that are backed up or deleted. An unreachable broker retains the records until the
    /// next round.
    /// </summary>
    private Task ReleaseAsync(List<RestorePoint.SavedTopic> copied)
    {
        var logs =
            from topic in copied
            from saved in topic.Partitions
            select new BackedUpOffsetsRequest.CopiedLog
            {
                TopicId = topic.Id,
                Partition = saved.Index,
                CopiedOffset = saved.CopiedOffset,
            };
        var request = new BackedUpOffsetsRequest { Logs = [.. logs] };
        return node.Cluster.LiveBrokers.ForEachAsync(StepSender.StepsAtOnce, async broker =>
        {
            try
            {
                await steps.SendAsync(broker, RpcCalls.UpdateBackedUpOffsets, request);
            }
            catch (Exception e) when (e.IsTransient())
            {
                // The next round names this broker if it leads anything.
            }
        });
    }

    private void Report(string problem)
    {
        if (problem.Length > 0 && problem != _reported && node.IsCoordinator)
            node.Log.LogBackupFailed(problem);
        _reported = problem;
    }
}
