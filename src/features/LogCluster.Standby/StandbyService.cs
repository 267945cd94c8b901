using LogCluster.Core.Security;
using LogCluster.Node.Modules;
using LogCluster.Node.Rpc;
using LogCluster.Standby.Commands;
using LogCluster.Standby.Copying;
using LogCluster.Standby.Following;
using LogCluster.Standby.Promoting;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Steps;

namespace LogCluster.Standby;

/// <summary>Runs one broker's part of a standby, and serves operators and other standbys. Thread-safe.</summary>
internal sealed class StandbyService
{
    private const int MetricsIntervalMs = 5_000;

    private readonly StandbyContext _node;
    private readonly PointStore _store;
    private volatile LogCopier? _copier;
    private volatile StandbyCoordinator? _coordinator;
    private volatile PendingFence? _fence;
    private volatile StandbyReport? _sampled;

    /// <summary>Creates the service without starting its loops.</summary>
    public StandbyService(ModuleHost host, BackupContext backup)
    {
        _node = new(host, backup);
        (_store, Points, Source) = (new(_node), new(_node), new(_node));
    }

    /// <summary>A status that is a few seconds old, for metrics; null unless this broker coordinates a standby.</summary>
    public StandbyReport? Sampled => Coordinates(_node.State) ? _sampled : null;

    internal LeaderSteps Logs => new(_node, _copier);

    internal PointLog Points { get; }

    internal SourceService Source { get; }

    /// <summary>Copies and coordinates until the node stops. Call it once the cluster is a standby.</summary>
    /// <param name="samples">Whether to maintain <see cref="Sampled"/>.</param>
    public async Task RunAsync(bool samples)
    {
        List<Task> loops =
        [
            RunEpochsAsync("standby copier", state => state.IsFollowing(), (state, stop) => (_copier = new(_node, state)).RunAsync(stop)),
            RunEpochsAsync("standby coordinator", Coordinates, (state, stop) => (_coordinator = new(_node, state, _store)).RunAsync(stop)),
            RunEpochsAsync("standby fence", Fences, (state, stop) => (_fence = new(_node, state)).RunAsync(stop)),
            RunEpochsAsync("standby metrics", state => samples && Coordinates(state), (_, stop) => SampleAsync(stop)),
        ];
        await loops.ForEachAsync(int.MaxValue, loop => loop);
    }

    /// <summary>Returns the status. A user without ALTER on the cluster sees only the topics that it may describe.</summary>
    internal async Task<RpcResult<StandbyReport>> DescribeAsync(RpcContext context)
    {
        if (_node.State.IsCoordinated() && !_node.IsCoordinator)
            return NotCoordinator();
        var report = await DescribeAsync();
        if (context.Access.Allows(AclOperation.Alter, Resource.Cluster))
            return report;
        report.Topics.RemoveAll(topic => !context.Access.Allows(AclOperation.Describe, Resource.Topic(topic.Name)));
        // The sentences may name any topic, group or user.
        (report.Notes, report.RetryReason, report.State) = ([], "", StandbyContext.CopyOf(report.State));
        report.Problems =
            report.IsReady || !report.State.IsFollowing() ? [] : ["The standby is not ready. The details require ALTER on the cluster."];
        report.State.Promotion = null;
        return report;
    }

    internal async Task<RpcResult<StandbyReport>> ChangeAsync(StandbyRequest request, RpcContext context)
    {
        var state = (await _node.FetchImageAsync()).Standby;
        if (!_node.IsCoordinator)
            return NotCoordinator();
        var report = await new OperatorCommand(_node, state, _store, request).RunAsync();
        if (request.Execute)
        {
            var words = $"{request.Command.ToString().ToLowerInvariant()} {Excerpt.Of(request.Source)}{Excerpt.OfNames(request.Topics)}";
            _node.Services.Authorizer.Audit.Changed(context.Sender.Caller, context.Sender.Request, $"ran standby {words.TrimEnd()}");
        }

        return report;
    }

    private Fault NotCoordinator() => new(ErrorCode.NotController, $"broker {_node.Self} is not the standby coordinator");

    private bool Coordinates(StandbyState state) => state.IsCoordinated() && _node.IsCoordinator;

    private bool Fences(StandbyState state) => PendingFence.IsDue(state) && _node.IsCoordinator;

    private async Task<StandbyReport> DescribeAsync()
    {
        var report = new StandbyReport { State = _node.State };
        try
        {
            // A promotion requires a controller, and an isolated broker may have outdated metadata.
            if (report.State.Role is StandbyRole.Following or StandbyRole.Cancelling)
                report.State = (await _node.FetchImageAsync()).Standby;
            if (report.State.Role is StandbyRole.Following or StandbyRole.Cancelling)
                (report, _) = await new ReadinessCheck(_node, report.State, _store).CheckAsync(_coordinator?.Latest);
        }
        catch (Exception e) when (e.IsExpected())
        {
            report.Problems.Add($"The standby cannot be promoted now: {e.Message.TrimEnd('.')}.");
        }

        if (report.State is { Role: StandbyRole.Verifying, Promotion.IsCompared: true })
            report.Topics = DeferredPromotion
                .TopicsIn(_node.Image)
                .ConvertAll(name => new StandbyReport.StandbyTopic
                {
                    Name = name,
                    IsOfQueue = _node.IsOfQueue(name),
                    Status = CopyStatus.Failing,
                    Problem = DeferredPromotion.Unavailable,
                });
        report.RetryReason = (
            report.State.IsCoordinated() ? _coordinator?.RetryReason
            : Fences(report.State) ? _fence?.RetryReason
            : ""
        ) ?? "";
        return report;
    }

    private async Task SampleAsync(CancellationToken stop)
    {
        while (true)
        {
            _sampled = await DescribeAsync();
            await _node.PauseAsync(MetricsIntervalMs, stop);
        }
    }

    /// <summary>
    /// Runs work once in each standby epoch that requires it, and cancels the work when that epoch or the requirement ends.
    /// </summary>
    private Task RunEpochsAsync(string name, Func<StandbyState, bool> applies, Func<StandbyState, CancellationToken, Task> work) =>
        _node.Runtime.Loops.RunAsync(name, async () =>
        {
            while (!_node.IsStopped)
            {
                await _node.Services.Metadata.WaitUntilAsync(image => applies(image.Standby));
                if (_node.State is var state && applies(state))
                    await RunEpochAsync(stop => work(state, stop), isOver: image => image.Standby.Epoch != state.Epoch || !applies(state));
            }
        });

    private async Task RunEpochAsync(Func<CancellationToken, Task> work, Func<MetadataImage, bool> isOver)
    {
        using var end = CancellationTokenSource.CreateLinkedTokenSource(_node.Stopping);
        var running = work(end.Token);
        while (!running.IsCompleted && !isOver(_node.Image))
            await _node.Services.Metadata.WaitUntilAsync(isOver);
        Cancel();
        try
        {
            await running;
        }
        catch (OperationCanceledException)
        {
            // The next epoch starts over.
        }

        void Cancel() => end.Cancel();
    }
}
