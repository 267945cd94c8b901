using LogCluster.Rules;
using LogCluster.Standby.Following;
using LogCluster.Standby.Promoting;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Sources;
using LogCluster.Standby.Steps;

namespace LogCluster.Standby.Commands;

/// <summary>
/// Previews or executes one <c>logctl standby</c> command. A command only checks and records the operator's decision; the coordinator's
/// loop carries it out. A rejected command throws <see cref="PermanentFailureException"/>.
/// </summary>
internal sealed class OperatorCommand(StandbyContext node, StandbyState state, PointStore store, StandbyRequest request)
{
    private const string FenceCancelled = "Warning: this cancels the fence of the former source, which accepts writes if it returns.";

    private readonly DiscardGuard _guard = new(node, state, store, request);

    public async Task<StandbyReport> RunAsync()
    {
        if ((node.Image.FindObstacle(ReleaseLevel.V012) ?? node.Image.FindKafkaBroker()) is { } obstacle)
            throw new PermanentFailureException(obstacle);
        return (request.Command, state.Role) switch
        {
            // A retry, or a second command for the same promotion, only waits for it.
            (StandbyCommand.Switchover or StandbyCommand.Failover, _) when state.Promotion?.RequestId == request.RequestId => new()
            {
                State = state,
            },
            (StandbyCommand.Switchover or StandbyCommand.Failover, StandbyRole.Promoting or StandbyRole.Verifying)
            or (StandbyCommand.Switchover, StandbyRole.Switching) => new() { State = state },
            (StandbyCommand.Start, StandbyRole.None) => await StartAsync(StandbyContext.WithoutOptions(state)),
            (StandbyCommand.Start, StandbyRole.Fenced or StandbyRole.Following or StandbyRole.Cancelling) => await StartAsync(state),
            (StandbyCommand.Switchover, StandbyRole.Following) => await SwitchOverAsync(),
            (StandbyCommand.Failover, _) when state.IsFollowing() => await FailOverAsync(),
            (StandbyCommand.Resync, StandbyRole.Following) => await ResyncAsync(),
            (StandbyCommand.Fence or StandbyCommand.Unfence, StandbyRole.None or StandbyRole.Fenced) => await FenceAsync(),
            (StandbyCommand.Stop, StandbyRole.Following or StandbyRole.Cancelling) => await StopAsync(),
            (StandbyCommand.Stop, StandbyRole.Promoting) when request.Force => await StopAsync(),
            (StandbyCommand.Stop, StandbyRole.Verifying) when DeferredPromotion.TopicsIn(node.Image) is [_, ..] deferred =>
                await AbandonAsync(deferred),
            (StandbyCommand.Stop, StandbyRole.None) when state.AwaitsFence => await CancelFenceAsync(),
            (_, StandbyRole.None or StandbyRole.Fenced) => throw new PermanentFailureException("this cluster is not a standby"),
            (_, StandbyRole.Following) => throw new PermanentFailureException("this cluster is a standby, which already rejects writes"),
            _ => throw new PermanentFailureException("a switchover or failover is in progress; see logctl standby status"),
        };
    }

    private Task<StandbyReport> StartAsync(StandbyState current) => new StartCommand(node, current, request, _guard).RunAsync();

    private async Task<StandbyReport> SwitchOverAsync()
    {
        if (state.IsKafka && !request.ProducersStopped)
            throw new PermanentFailureException("Apache Kafka cannot be fenced; stop all producers, and add --producers-stopped");
        var (report, assessment) = await new ReadinessCheck(node, state, store).CheckAsync();
        if (report.Problems.Concat(Promotion.Explain(assessment.Problems)).FirstOrDefault() is { } problem)
            throw new PermanentFailureException($"the standby is not ready. {problem} See logctl standby status");
        using var client = new SourceClient(node, state);
        await client.DescribeAsync(topics: []);
        // An ACL may have hidden topics since the last sync point.
        var current = state.IsKafka ? (await new KafkaSnapshot(node, client).TakeAsync(previous: null)).Point.Topics : [];
        if (current.Find(topic => topic.Problem.Length > 0) is { } unreadable)
            throw new PermanentFailureException($"{unreadable.Name} cannot be read, because {unreadable.Problem}");
        if (Switchover.DeletedIn(assessment) is [_, ..] deleted)
            report.Notes.Add($"The source has deleted {Excerpt.OfNames(deleted)}, so the switchover deletes the remaining copies.");
        var next = node.NextOf(state, StandbyRole.Switching);
        next.Promotion = new() { RequestId = request.RequestId, IsSwitchover = true };
        return await CommitAsync(report, next);
    }

    private async Task<StandbyReport> FailOverAsync()
    {
        if (request.OffsetGap is < 0 or > OffsetGaps.Default)
            throw new PermanentFailureException($"--offset-gap must be between 0 and {OffsetGaps.Default}");
        if (request.IsDrill && state.Role != StandbyRole.Following)
            throw new PermanentFailureException("a switchover may have fenced the source; wait until this cluster follows it again");
        using var client = new SourceClient(node, state);
        var isSourceWritable = await new SourceCluster(node, client).IsWritableAsync();
        if (isSourceWritable && !request.Force && !request.IsDrill)
            throw new PermanentFailureException(
                "the source still responds, so both clusters would accept writes; use logctl standby switchover, or add --drill or --force"
            );
        var (report, assessment) = await new ReadinessCheck(node, state, store).CheckAsync();
        if (!request.Force && assessment.Stored is null)
            throw new PermanentFailureException(
                "the standby has no sync point; to show its topics without offsets, queues and users, add --force"
            );
        // Only the fetchers may know of a blocked topic yet, and the promotion stops them.
        var blocked = assessment.Topics.Where(topic => topic.Status == CopyStatus.Blocked).Select(topic => (topic.Name, topic.Problem));
        var next = node.NextOf(state, StandbyRole.Promoting);
        next.Promotion = new()
        {
            RequestId = request.RequestId,
            MayBeDrill = isSourceWritable || request.IsDrill,
            IsDrill = request.IsDrill,
            OffsetGap = request.OffsetGap,
            Problems = Promotion.Extend([], Promotion.Explain(blocked)),
        };
        next.AwaitsFence = !next.Promotion.MayBeDrill && !state.IsKafka && node.Image.IsFinalizedAt(ReleaseLevel.V013);
        if (next.AwaitsFence)
            report.Notes.Add("The failover fences the source as soon as it responds. To leave the source running, add --drill.");
        return await CommitAsync(report, next);
    }

    private async Task<StandbyReport> ResyncAsync()
    {
        var (assessment, report) = (await Assessment.TakeAsync(node, state, store), new StandbyReport { State = state });
        var topics = request.Topics.Distinct(StringComparer.Ordinal).Select(Find).ToList();
        if (!request.Force && topics.Find(topic => topic.Status is not (CopyStatus.Blocked or CopyStatus.Deleted)) is { } healthy)
            throw new PermanentFailureException($"{healthy.Name} is not blocked; to copy it again nevertheless, add --force");
        using var client = new SourceClient(node, state);
        var point = new IndexedPoint(await new SourceCluster(node, client).TakePointAsync(new(), previous: null));
        var plans = new List<RejoinPlan>();
        foreach (var topic in topics)
        {
            var plan = await new RejoinPlanner(node, client, point).PlanAsync(topic.Image);
            plans.Add(
                plan is { DiscardedCount: 0, FullCopyReason: null }
                    ? plan with
                    {
                        FullCopyReason = "its leader epochs show no difference",
                        SavesRecords = false,
                    }
                    : plan
            );
            report.Topics.Add(StartCommand.Describe(plans[^1], point, report));
        }

        _guard.Check(plans);
        await CopyEstimate.AddAsync(report, plans, point, client);
        foreach (var plan in request.Execute ? plans : [])
            await new TopicChanges(node, state, assessment.Image).MoveAsync(
                plan.Topic.Name,
                plan.FullCopyReason is null ? CopyPhase.Truncating : CopyPhase.Replacing
            );
        return report;

        AssessedTopic Find(string name) =>
            assessment.Topics.Find(topic => topic.Name == name)
            ?? throw new PermanentFailureException($"the standby has no topic {Excerpt.Of(name)}");
    }

    private Task<StandbyReport> FenceAsync()
    {
        var next = node.NextOf(state, StandbyRole.None);
        next.Role = request.Command == StandbyCommand.Fence ? StandbyRole.Fenced : StandbyRole.None;
        var report = ReportOn(next.Role == StandbyRole.Fenced ? next : state);
        if (next.Role == StandbyRole.None && state.Role == StandbyRole.Fenced)
            report.Notes.Add(
                "Warning: if a standby of this cluster was promoted, both clusters then accept writes, "
                    + "and a failback discards those of one."
            );
        if (state.AwaitsFence)
            report.Notes.Add(FenceCancelled);
        return CommitAsync(report, next);
    }

    private Task<StandbyReport> CancelFenceAsync() =>
        CommitAsync(new() { State = state, Notes = [FenceCancelled] }, node.NextOf(state, StandbyRole.None));

    /// <summary>Ends a promotion without its deferred topics, which the controller deletes.</summary>
    private async Task<StandbyReport> AbandonAsync(List<string> deferred)
    {
        await _guard.CheckDeletionAsync(deferred);
        var (report, next) = (ReportOn(state), node.EndOf(state));
        report.Topics.RemoveAll(topic => !node.Image.IsDeferred(topic.Name));
        next.Promotion!.Problems = Promotion.Extend(next.Promotion.Problems, $"An operator has deleted {Excerpt.OfNames(deferred)}.");
        return await CommitAsync(report, next);
    }

    private async Task<StandbyReport> StopAsync()
    {
        var (report, next) = (ReportOn(state), node.NextOf(state, StandbyRole.None));
        await _guard.CheckDeletionAsync(report.Topics.Select(topic => topic.Name));
        next.Promotion = null;
        if (state.Role != StandbyRole.Following && !state.IsKafka)
            report.Notes.Add("The source may still be fenced. Run there: logctl standby unfence --execute");
        return await CommitAsync(report, next);
    }

    private StandbyReport ReportOn(StandbyState selection) =>
        new()
        {
            State = state,
            Topics = node.SelectedBy(selection)
                .ConvertAll(topic => new StandbyReport.StandbyTopic { Name = topic.Name, IsOfQueue = node.IsOfQueue(topic.Name) }),
        };

    private async Task<StandbyReport> CommitAsync(StandbyReport report, StandbyState next)
    {
        if (!request.Execute)
            return report;
        await node.ChangeAsync(state, next);
        report.State = next;
        return report;
    }
}
