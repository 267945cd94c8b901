using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Runtime;
using LogCluster.Rules;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Runs one restore at a time, and keeps the report of the last. A request that cannot be served throws
/// <see cref="PermanentFailureException"/>. Thread-safe.
/// </summary>
internal sealed class RestoreCoordinator(BackupContext node, StepSender steps)
{
    private readonly AsyncLock _turn = new();
    private volatile Job? _job;
    private Task _running = Task.CompletedTask;

    /// <summary>The report of the last restore; null if none has run, or if another coordinator must resume the restore.</summary>
    public BackupResponse.RestoreReport? Report => _job?.Plan.Report;

    public async Task<BackupResponse.RestoreReport> PreviewAsync(RestoreRequest request) =>
        (await RestorePlanner.PlanAsync(node, steps, request)).Report;

    /// <summary>Starts a restore. Repeating the running request returns its report, and changed options restart it.</summary>
    public async Task<BackupResponse.RestoreReport> BeginAsync(RestoreRequest request)
    {
        using var turn = await _turn.AcquireAsync();
        if (_job is { Plan: { Report.IsRunning: true, Request: var running } } job)
        {
            if (
                (running.Scope, running.Name, running.VirtualHost, running.NewName, running.AtMs)
                != (request.Scope, request.Name, request.VirtualHost, request.NewName, request.AtMs)
            )
                throw new PermanentFailureException("another restore is running; wait for it, or cancel it with logctl restore cancel");
            if (VersionPrefix.Encode(running).AsSpan().SequenceEqual(VersionPrefix.Encode(request)))
                return job.Plan.Report;
        }

        await StopAsync();
        var plan = await RestorePlanner.PlanAsync(node, steps, request);
        (plan.Report.RunId, plan.Report.IsRunning) = (node.NewId(), true);
        var next = _job = new(plan, new());
        node.Previews.Release(plan.Report.TimeMs);
        _running = RunAsync(next);
        return plan.Report;
    }

    /// <summary>Cancels the restore, and deletes the incompletely restored topics and their queues.</summary>
    public async Task CancelAsync()
    {
        using var turn = await _turn.AcquireAsync();
        await StopAsync();
        var image = await node.FetchImageAsync();
        var topology = await Definitions.FindTopologyAsync(node);
        foreach (var name in image.Topics.Keys.Where(image.IsRestoring))
        {
            // Only a topic that a restore has created is deleted, and only after that restore has stopped.
            Invariant.Check(_running.IsCompleted && image.RestoreSourceOf(name) is not null);
            // The group of a queue that was never declared would keep its name from the next one.
            var group = new ConfigResource(ConfigResource.GroupType, name);
            var queueId = QueueResources.QueueIdOf(ConfigResource.Topic(name), image);
            if (
                queueId == QueueResources.QueueIdOf(group, image)
                && Uuid.TryParse(queueId, out var id)
                && topology?.DeclarationOf(id) is null
            )
                await node.ConfigureAsync([group], (AmqpTopics.QueueIdKey, null));
            var result = (
                await node.Services.Controller.DeleteTopicsAsync(new() { Topics = [new() { TopicId = image.Topics[name].Id }] })
            ).Responses[0];
            Failures.Check(result.ErrorCode, result.ErrorMessage);
        }

        await node.FetchImageAsync();
    }

    /// <summary>Resumes retention, compaction and TTLs for the given topics, skipping any that are not completely restored.</summary>
    public async Task ReleaseAsync(List<string> topics)
    {
        var image = await node.FetchImageAsync();
        var complete = topics
            .Union(topics.Select(name => image.RoleOf(name).DelayTopic?.Name).OfType<string>(), StringComparer.Ordinal)
            .Where(name => image.RestoreSourceOf(name) is not null && !image.IsRestoring(name));
        await node.ConfigureAsync(complete.Select(ConfigResource.Topic), (MetadataImage.RestoreSourceKey, null));
    }

    private Task StopAsync()
    {
        _job?.Stop.Cancel();
        return _running;
    }

    private async Task RunAsync(Job job)
    {
        var report = job.Plan.Report;
        using var stopping = node.Stopping.Register(job.Stop.Cancel);
        await Task.Yield();
        using var unlock = new CancellationTokenSource();
        var locked =
            report.BackupId == node.BackupId
                ? Task.CompletedTask
                : new RestoreLocks(node.Time).HoldAsync(job.Plan.Archive, report.TimeMs, report.RunId, unlock.Token);
        try
        {
            await new RestoreRun(node, steps, job.Plan, new(node, report, job.Stop.Token)).RunAsync();
            report.Problem = "";
        }
        catch (OperationCanceledException)
        {
            report.Problem = "it was cancelled";
            _job = job.Stop.IsCancellationRequested && node.IsCoordinator ? job : null;
        }
        catch (Exception e)
        {
            report.Problem = e.Message.TrimEnd('.');
            if (e.IsExpected())
                node.Log.LogRestoreFailed(report.Problem);
            else
                node.Runtime.Failures.Report(FailureDomain.BackgroundLoop, "restore", e);
        }

        Unlock();
        await locked;
        report.IsRunning = false;

        void Unlock() => unlock.Cancel();
    }

    private sealed record Job(RestorePlan Plan, CancellationTokenSource Stop);
}
