using System.Collections.Concurrent;
using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Node.Logging;

namespace LogCluster.Backup.Rounds;

/// <summary>
/// The backup loop, which writes one restore point per round while this broker is the backup coordinator. A round starts twice per lag
/// limit: immediately while a copy is incomplete, and with backoff after a failure. Thread-safe.
/// </summary>
internal sealed class BackupCoordinator(BackupContext node, StepSender steps)
{
    private const int FirstPauseMs = 250;

    /// <summary>The maximum number of garbage collections per retention period. Each one lists all objects.</summary>
    private const int CollectionsPerRetention = 16;

    private readonly AsyncSignal _wakes = new(node.Time);
    private readonly SavedMetadata _metadata = new(node);
    private readonly Pacer _pacer = new(() => node.Config.BackupMaxBytesPerSecond, node.Time);
    private readonly ConcurrentQueue<string> _copyAgain = [];
    private volatile BackupEpoch? _epoch;
    private volatile string _problem = "";
    private volatile string _collectionProblem = "";
    private Task _collection = Task.CompletedTask;
    private long _collectedMs = long.MinValue;
    private string _reported = "";

    /// <summary>The current epoch; null until this coordinator has read the backup at the configured address.</summary>
    public BackupEpoch? Epoch => _epoch is { } epoch && (epoch.Address, epoch.Archive.Id) == (node.Address, node.BackupId) ? epoch : null;

    /// <summary>Why the last round or the last garbage collection failed; empty if neither did.</summary>
    public string Problem => _problem.Length > 0 ? _problem : _collectionProblem;

    /// <summary>Starts the next round as soon as possible.</summary>
    /// <param name="copyAgain">These topics are copied from their start, as after damage in the store.</param>
    public void Wake(params IEnumerable<string> copyAgain)
    {
        foreach (var topic in copyAgain)
            _copyAgain.Enqueue(topic);
        _wakes.Set();
    }

    /// <summary>Runs until the node stops.</summary>
    public async Task RunAsync()
    {
        using var stopping = node.Stopping.Register(_wakes.Close);
        for (var failureCount = 0; !node.Stopping.IsCancellationRequested; )
        {
            var (seen, startMs) = (_wakes.Version, node.Time.MonotonicMs());
            var intervalMs = node.Config.BackupLagMs / 2;
            var pauseMs = intervalMs;
            if (node.IsCoordinator && node.Address.Length > 0)
            {
                var (isComplete, problem) = await TryRoundAsync();
                pauseMs =
                    problem.Length > 0 ? Backoff.FromMs(FirstPauseMs, intervalMs / 2).DelayMsAfter(failureCount + 1)
                    : isComplete ? Math.Max(1, startMs + intervalMs - node.Time.MonotonicMs())
                    : 1;
                failureCount = problem.Length > 0 ? failureCount + 1 : 0;
                Report(problem);
            }
            else
            {
                _epoch?.HasEnded = true;
                _problem = "";
            }

            await _wakes.WaitAsync(seen, TimeSpan.FromMilliseconds(pauseMs));
        }

        await _collection;
    }

    private async Task<(bool IsComplete, string Problem)> TryRoundAsync()
    {
        try
        {
            var epoch =
                Epoch is { } known && known.IsCurrent(node) && await known.CanContinueAsync()
                    ? known
                    : _epoch = await BackupEpoch.BeginAsync(node, _epoch);
            var point = await WritePointAsync(epoch);
            _problem = "";
            // Both of the following steps delete data, so the restore point must be in the repository.
            Invariant.Check(ReferenceEquals(epoch.Newest, point) && !epoch.HasEnded);
            await ReleaseAsync(point);
            CollectGarbageIfDue(epoch, point);
            return (point.CompleteMs == point.TimeMs, point.Topics.Find(topic => topic.Problem.Length > 0)?.Problem ?? "");
        }
        catch (Exception e) when (BackupContext.IsExpected(e))
        {
            return (false, _problem = e.Message.TrimEnd('.'));
        }
    }

    private async Task<RestorePoint> WritePointAsync(BackupEpoch epoch)
    {
        var (round, startedAt, again) = (epoch.NextRound(), node.Time.GetTimestamp(), _copyAgain.ToList());
        var previous = new RestorePoint
        {
            CompleteMs = epoch.Newest.CompleteMs,
            Topics = epoch.Newest.Topics.ConvertAll(topic =>
                again.Contains(topic.Name) ? new() { Id = topic.Id, TimeMs = topic.TimeMs } : topic
            ),
        };
        var (point, image) = await new ClusterSnapshot(node, steps, previous).TakeAsync();
        _metadata.AddTo(point, image);
        await new PackScheduler(node, steps, epoch, round, _pacer).RunAsync(point, image);
        // A topic that was deleted during its copy would leave the point incomplete for nothing.
        point.Topics.RemoveAll(topic => topic.TimeMs != point.TimeMs && node.Image.FindTopic(topic.Id) is null);
        if (!node.IsCoordinator || !epoch.IsCurrent(node))
            throw new IOException("another broker has taken over");
        await epoch.WriteAsync(round, point);
        again.ForEach(done => _copyAgain.TryDequeue(out _));
        node.Log.LogBackupPointWritten(point.Topics.Count, epoch.Archive.Repository, new Duration(node.Time.GetElapsedTime(startedAt)));
        return point;
    }

    /// <summary>Allows all brokers to remove the copied records. An unreachable broker retains them until the next round.</summary>
    private Task ReleaseAsync(RestorePoint point)
    {
        var logs =
            from topic in point.Topics
            from saved in topic.Partitions
            select new BackedUpOffsetsRequest.CopiedLog
            {
                TopicId = topic.Id,
                Partition = saved.Index,
                CopiedOffset = saved.CopiedOffset,
            };
        var request = new BackedUpOffsetsRequest { Logs = [.. logs] };
        return node.LiveBrokers.ForEachAsync(StepSender.StepsAtOnce, async broker =>
        {
            try
            {
                await steps.SendAsync(broker, RpcCalls.UpdateBackedUpOffsets, request);
            }
            catch (IOException)
            {
                // The next round names this broker if it leads anything.
            }
        });
    }

    /// <summary>
    /// Starts garbage collection if it is due and no restore is incomplete. The last complete copy of each topic is always retained.
    /// </summary>
    private void CollectGarbageIfDue(BackupEpoch epoch, RestorePoint point)
    {
        var (retentionMs, image) = (node.Config.BackupRetentionMs, node.Image);
        var keptFromMs = point
            .Topics.Select(topic => topic.TimeMs)
            .Append(point.CompleteMs)
            .Where(timeMs => timeMs >= 0)
            .Append(point.TimeMs - retentionMs)
            .Min();
        var isDue =
            _collection.IsCompleted
            && epoch.OldestMs < keptFromMs
            && _collectedMs <= node.Time.MonotonicMs() - (retentionMs / CollectionsPerRetention);
        if (!isDue || image.Topics.Keys.Any(image.IsRestoring))
            return;
        _collectedMs = node.Time.MonotonicMs();
        _collection = node.Runtime.Loops.RunAsync("backup garbage collection", () => CollectGarbageAsync(epoch, keptFromMs));
    }

    private async Task CollectGarbageAsync(BackupEpoch epoch, long keptFromMs)
    {
        try
        {
            epoch.OldestMs = (await new GarbageCollector(epoch.Archive).RunAsync(keptFromMs))?.TimeMs ?? -1;
            _collectionProblem = "";
        }
        catch (Exception e) when (BackupContext.IsExpected(e))
        {
            _collectionProblem = $"old points cannot be deleted: {e.Message}";
        }
    }

    private void Report(string problem)
    {
        if (problem.Length > 0 && problem != _reported && node.IsCoordinator)
            node.Log.LogBackupFailed(problem);
        _reported = problem;
    }
}
