using System.Collections.Concurrent;
using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Node.Logging;

namespace LogCluster.Backup.Rounds;

/// <summary>
/// The loop of rounds. It runs on each broker, and works on the director. A round begins twice within the promised lag: at once while
/// a copy is unfinished, and after a growing pause while something fails. Thread-safe.
/// </summary>
internal sealed class BackupCoordinator(BackupContext node, StepSender steps)
{
    private const int FirstPauseMs = 250;

    /// <summary>A sweep lists all objects, so it runs only so often within the retention.</summary>
    private const int SweepsPerRetention = 16;

    private readonly OffsetMonitor _wakes = new(node.Time);
    private readonly SavedMetadata _metadata = new(node);
    private readonly Pacer _pacer = new(() => node.Config.BackupMaxBytesPerSecond, node.Time);
    private readonly ConcurrentQueue<string> _copyAgain = [];
    private volatile BackupTerm? _term;
    private volatile string _problem = "";
    private volatile string _sweepProblem = "";
    private Task _sweep = Task.CompletedTask;
    private long _sweptMs = long.MinValue;
    private string _reported = "";

    /// <summary>Null until this director has read the backup at the address in force.</summary>
    public BackupTerm? Term => _term is { } term && (term.Address, term.Archive.Id) == (node.Address, node.BackupId) ? term : null;

    /// <summary>Why the last round or the last sweep failed; empty if neither did.</summary>
    public string Problem => _problem.Length > 0 ? _problem : _sweepProblem;

    /// <summary>Begins the next round as soon as it can.</summary>
    /// <param name="copyAgain">These topics are copied from their start, as after damage in the store.</param>
    public void Wake(params IEnumerable<string> copyAgain)
    {
        foreach (var topic in copyAgain)
            _copyAgain.Enqueue(topic);
        _wakes.Advance(_wakes.Current + 1);
    }

    /// <summary>Runs until the node stops.</summary>
    public async Task RunAsync()
    {
        using var stopping = node.Stopping.Register(_wakes.Close);
        for (long retryMs = FirstPauseMs; !node.Stopping.IsCancellationRequested; )
        {
            var (seen, startMs) = (_wakes.Current, node.Time.MonotonicMs());
            var intervalMs = node.Config.BackupLagMs / 2;
            var pauseMs = intervalMs;
            if (node.IsDirector && node.Address.Length > 0)
            {
                var (isComplete, problem) = await TryRoundAsync();
                pauseMs =
                    problem.Length > 0 ? retryMs
                    : isComplete ? Math.Max(1, startMs + intervalMs - node.Time.MonotonicMs())
                    : 1;
                retryMs = problem.Length > 0 ? Math.Min(2 * retryMs, intervalMs / 2) : FirstPauseMs;
                Report(problem);
            }
            else
            {
                _term?.HasEnded = true;
                _problem = "";
            }

            await _wakes.WaitForAsync(seen + 1, TimeSpan.FromMilliseconds(pauseMs));
        }

        await _sweep;
    }

    private async Task<(bool IsComplete, string Problem)> TryRoundAsync()
    {
        try
        {
            var term =
                Term is { } known && known.IsUnbroken(node) && await known.CanGoOnAsync()
                    ? known
                    : _term = await BackupTerm.BeginAsync(node, _term);
            var point = await WritePointAsync(term);
            _problem = "";
            await ReleaseAsync(point);
            SweepIfDue(term, point);
            return (point.CompleteMs == point.TimeMs, point.Topics.Find(topic => topic.Problem.Length > 0)?.Problem ?? "");
        }
        catch (Exception e) when (BackupContext.IsExpected(e))
        {
            return (false, _problem = e.Message.TrimEnd('.'));
        }
    }

    private async Task<BackupPoint> WritePointAsync(BackupTerm term)
    {
        var (round, startedAt, again) = (term.NextRound(), node.Time.GetTimestamp(), _copyAgain.ToList());
        var former = new BackupPoint
        {
            CompleteMs = term.Newest.CompleteMs,
            Topics = term.Newest.Topics.ConvertAll(topic =>
                again.Contains(topic.Name) ? new() { Id = topic.Id, TimeMs = topic.TimeMs } : topic
            ),
        };
        var (point, image) = await new ClusterCut(node, steps, former).TakeAsync();
        _metadata.AddTo(point, image);
        await new RecordCopy(node, steps, term, round, _pacer).RunAsync(point, image);
        // A topic that was deleted during its copy would leave the point incomplete for nothing.
        point.Topics.RemoveAll(topic => topic.TimeMs != point.TimeMs && node.Image.FindTopic(topic.Id) is null);
        if (!node.IsDirector || !term.IsUnbroken(node))
            throw new IOException("another broker has taken over");
        await term.WriteAsync(round, point);
        again.ForEach(done => _copyAgain.TryDequeue(out _));
        node.Log.LogBackupPointWritten(point.Topics.Count, term.Archive.Place, new Duration(node.Time.GetElapsedTime(startedAt)));
        return point;
    }

    /// <summary>A broker that misses this keeps its records until the next point.</summary>
    private Task ReleaseAsync(BackupPoint point)
    {
        var logs =
            from topic in point.Topics
            from saved in topic.Partitions
            select new ReleaseLogsRequest.CopiedLog
            {
                TopicId = topic.Id,
                Partition = saved.Index,
                CopiedOffset = saved.CopiedOffset,
            };
        var request = new ReleaseLogsRequest { Logs = [.. logs] };
        return node.LiveBrokers.ForEachAsync(StepSender.StepsAtOnce, async broker =>
        {
            try
            {
                await steps.SendAsync(broker, RpcCalls.ReleaseLogs, request);
            }
            catch (IOException)
            {
                // The next round names this broker if it leads anything.
            }
        });
    }

    /// <summary>The last whole copy of a topic stays however old it is, and so does a point that a restore may be reading.</summary>
    private void SweepIfDue(BackupTerm term, BackupPoint point)
    {
        var (retentionMs, image) = (node.Config.BackupRetentionMs, node.Image);
        var keptFromMs = point
            .Topics.Select(topic => topic.TimeMs)
            .Append(point.CompleteMs)
            .Where(timeMs => timeMs >= 0)
            .Append(point.TimeMs - retentionMs)
            .Min();
        var isDue =
            _sweep.IsCompleted && term.OldestMs < keptFromMs && _sweptMs <= node.Time.MonotonicMs() - (retentionMs / SweepsPerRetention);
        if (!isDue || image.Topics.Keys.Any(image.IsRestoring))
            return;
        _sweptMs = node.Time.MonotonicMs();
        _sweep = node.Runtime.Loops.RunAsync("sweep of the backup", () => SweepAsync(term, keptFromMs));
    }

    private async Task SweepAsync(BackupTerm term, long keptFromMs)
    {
        try
        {
            term.OldestMs = (await new GarbageCollector(term.Archive).RunAsync(keptFromMs))?.TimeMs ?? -1;
            _sweepProblem = "";
        }
        catch (Exception e) when (BackupContext.IsExpected(e))
        {
            _sweepProblem = $"old points cannot be deleted: {e.Message}";
        }
    }

    private void Report(string problem)
    {
        if (problem.Length > 0 && problem != _reported && node.IsDirector)
            node.Log.LogBackupFailed(problem);
        _reported = problem;
    }
}
