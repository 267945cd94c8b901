using LogCluster.Backup.Restoring;
using LogCluster.Node.Runtime;
using LogCluster.Rules;
using LogCluster.Standby.Following;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Sources;
using LogCluster.Standby.Steps;
using static LogCluster.Protocol.StandbyState;

namespace LogCluster.Standby.Promoting;

/// <summary>
/// Makes a standby the primary, without its source. The role <c>Promoting</c> has stopped the fetchers. Each step is idempotent, so a
/// failure or the next coordinator starts again from the first.
/// <code>
/// 1. decide     where each log ends: at its first commit marker after the sync point, so that transactions stay whole
/// 2. truncate   the logs there, on all in-sync replicas
/// 3. finish     the logs as a restore does: abort open transactions, rewind exchanges, reserve schema ids
/// 4. replace    a former primary's transactions, queues, offsets, users and permissions
/// 5. restore    the offsets, queues and bindings of the sync point
/// 6. show       all available topics at once, with the role Verifying
/// 7. compare    the cluster with the sync point, and clear the role
/// </code>
/// A topic with an unavailable partition skips steps 1 to 3, and stays hidden. <see cref="DeferredPromotion"/> finishes it after step 7.
/// </summary>
internal sealed class Promotion(StandbyContext node, StandbyState state, PointStore store, CancellationToken stop)
{
    private const int RecordsPerRequest = 1_000;
    private const int RevocationMsMax = 10_000;

    /// <summary>The outcome is stored in one setting, which limits the number and size of its sentences.</summary>
    private const int SentencesMax = 20;
    private const int SentenceBytesMax = 400;

    private static readonly RetryPolicy RevocationPolls = RetryPolicy.Every(200) with { EndsByDeadline = true };

    /// <summary>Returns a list of an outcome with more sentences, within its size limit.</summary>
    public static List<string> Extend(List<string> known, params IEnumerable<string> sentences)
    {
        var all = known.Union(sentences.Select(sentence => Excerpt.OfBytes(sentence, SentenceBytesMax)), StringComparer.Ordinal).ToList();
        return all.Count > SentencesMax ? [.. all.Take(SentencesMax), "More problems are not listed."] : all;
    }

    /// <summary>Returns one sentence for each reason why the guarantees exclude topics.</summary>
    public static IEnumerable<string> Explain(IEnumerable<(string Topic, string Problem)> problems) =>
        problems
            .GroupBy(one => one.Problem, one => one.Topic, StringComparer.Ordinal)
            .Select(same => $"{Excerpt.OfNames([.. same])} may be incomplete or inconsistent: {same.Key}.");

    /// <summary>Runs steps 1 to 6.</summary>
    /// <param name="mayDefer">Whether an election has had enough time, so that an unavailable topic no longer delays the others.</param>
    public async Task RunAsync(bool mayDefer)
    {
        Invariant.Check(state is { Role: StandbyRole.Promoting, Promotion: not null });
        var assessment = await Assessment.TakeAsync(node, state, store);
        // A failover keeps these copies, because their deletion may be a part of the disaster.
        if (state.Promotion.IsSwitchover && Switchover.DeletedIn(assessment) is [_, ..] deleted)
        {
            await deleted.ForEachAsync(TopicChanges.ChangesAtOnce, new TopicChanges(node, state, assessment.Image).DeleteAsync);
            assessment = await Assessment.TakeAsync(node, state, store);
        }

        var available = await DeferUnavailableAsync(assessment, mayDefer);
        var completion = new LogCompletion(node, state, assessment, available);
        var (plan, ends) = (PromotionPlanner.Plan(node, assessment), await completion.FindEndsAsync());
        var decided = StandbyContext.CopyOf(state);
        if (!state.Promotion.IsDecided)
        {
            decided.Promotion!.DiscardedOffsets = completion.CountDiscarded(ends);
            Describe(decided.Promotion, assessment, plan, available);
            await node.ChangeAsync(state, decided);
        }

        await completion.RunAsync(ends, stop);
        var hadConsumers = await ReplaceStateAsync(assessment, plan);
        await new RestoreRun(node, node.Steps, plan, new(node, plan.Report, stop)).RestoreStateAsync();
        await OrphansOf(assessment, plan).ForEachAsync(TopicChanges.ChangesAtOnce, topic => DetachAsync(topic, assessment));
        if (hadConsumers)
            await RevokePartitionsAsync(plan);

        var next = node.NextOf(decided, StandbyRole.Verifying);
        var failed = plan.Items.Values.Where(item => item.Problem.Length > 0).Select(item => (item.Name, item.Problem));
        next.Promotion!.Problems = Extend(next.Promotion.Problems, [.. Explain(failed), .. plan.Report.Differences]);
        await node.ChangeAsync(state, next);
    }

    /// <summary>Runs step 7.</summary>
    public async Task VerifyAsync(SourceClient source)
    {
        Invariant.Check(state is { Role: StandbyRole.Verifying, Promotion.IsDecided: true });
        var assessment = await Assessment.TakeAsync(node, state, store);
        var plan = PromotionPlanner.Plan(node, assessment);
        ExcludeDeferred(plan, assessment.Image);
        await RestoreComparison.RunAsync(node, node.Steps, plan);
        if (state is { IsKafka: true, Promotion.IsSwitchover: true } && assessment.Stored is { } stored)
            plan.AddDifferences(await FindLateWritesAsync(source, stored));
        var next = DeferredPromotion.TopicsIn(assessment.Image) is [] ? node.EndOf(state) : node.NextOf(state, state.Role);
        next.Promotion!.IsCompared = next.Role == state.Role;
        next.Promotion.Problems = Extend(next.Promotion.Problems, plan.Report.Differences);
        await node.ChangeAsync(state, next);
    }

    /// <summary>Marks the topics that stay hidden, and returns the others.</summary>
    private async Task<List<AssessedTopic>> DeferUnavailableAsync(Assessment assessment, bool mayDefer)
    {
        var isAvailable = assessment.Topics.Where(topic => !assessment.Image.IsDeferred(topic.Name)).ToLookup(assessment.IsAvailable);
        if (isAvailable[false].FirstOrDefault() is { } first && !(mayDefer && node.Image.IsFinalizedAt(ReleaseLevel.V013)))
            throw new RetryLaterException($"{first.Name} cannot be promoted, because {DeferredPromotion.Unavailable}");
        var changes = new TopicChanges(node, state, assessment.Image);
        await isAvailable[false]
            .ForEachAsync(TopicChanges.ChangesAtOnce, topic => changes.SetAsync(topic.Name, StandbyKeys.Deferred, "true"));
        return [.. isAvailable[true]];
    }

    /// <summary>Excludes the deferred topics and their queues from the comparison, which would report them as missing.</summary>
    private static void ExcludeDeferred(RestorePlan plan, MetadataImage image)
    {
        var items = plan
            .Topics.Where(topic => image.IsDeferred(topic.Name))
            .Select(topic => topic.Item)
            .Concat(plan.Queues.Where(queue => Selection.TopicsOf(queue.Saved).Any(image.IsDeferred)).Select(queue => queue.Item));
        foreach (var item in items)
            item.Problem = DeferredPromotion.Unavailable;
    }

    private void Describe(PromotionOutcome outcome, Assessment assessment, RestorePlan plan, List<AssessedTopic> available)
    {
        (outcome.IsDecided, outcome.PointTimeMs) = (true, assessment.Stored?.TimeMs ?? -1);
        outcome.TopicCount = assessment.Topics.Count(topic => !node.IsOfQueue(topic.Name));
        outcome.QueueCount = plan.Queues.Count(queue => queue.Saved.DelayTopic.Length == 0);
        var synced = available
            .Where(topic => topic.Coverage != Coverage.Missing)
            .SelectMany(topic => LeaderCalls.LogsOf(topic.Image, topic.Entry));
        outcome.KeptOffsets = synced.Sum(log => Math.Max(0, assessment.Logs.Find(log)!.EndOffset - log.Offset)) - outcome.DiscardedOffsets;
        outcome.Problems = Extend(outcome.Problems, Explain(assessment.Problems.Where(one => !node.Image.IsDeferred(one.Topic))));
        if (assessment.Stored is { } stored)
            outcome.Problems = Extend(outcome.Problems, new SetupChecks(node, state, stored).FindProblems());
        if (assessment.Stored is null || (state.WithUsers && !assessment.Stored.Sync.HasUsers))
            outcome.Problems = Extend(
                outcome.Problems,
                "The standby had no complete sync point, so offsets, queues or users may be missing."
            );
        Note(
            "Open transactions were aborted in",
            available.Where(topic =>
                assessment.Logs.Require(topic.Image).Exists(log => log.IsCommitted && log.LastStableOffset < log.EndOffset)
            )
        );
        var plain = assessment.Topics.FindAll(topic => !node.IsOfQueue(topic.Name));
        Note("The source had deleted these topics, which exist here again", plain.Where(topic => topic.Status == CopyStatus.Deleted));
        Note(
            "These topics are newer than the sync point, and have no committed offsets",
            plain.Where(topic => topic is { Coverage: Coverage.Later, Status: CopyStatus.Following })
        );
        Note(
            "The sync point lacks the queues of these topics, so only Kafka clients can read them",
            OrphansOf(assessment, plan).Where(topic => HasMessages(topic, assessment))
        );

        void Note(string text, IEnumerable<AssessedTopic> topics)
        {
            if (topics.Select(topic => topic.Name).ToList() is [_, ..] names)
                outcome.Notes = Extend(outcome.Notes, $"{text}: {Excerpt.OfNames(names)}.");
        }
    }

    /// <summary>Runs step 4. Returns whether groups have consumed the topics in this cluster before.</summary>
    private async Task<bool> ReplaceStateAsync(Assessment assessment, RestorePlan plan)
    {
        var (removes, formerGroups) = (node.Failpoints.RemovesStaleState, new List<string>());
        await new LeaderCalls(node, state).AbortTransactionsAsync();
        if (removes)
        {
            await new StaleTopology(node, state, plan, await Definitions.FindTopologyAsync(node)).RemoveAsync();
            formerGroups = await new StaleProgress(node, assessment, plan).RemoveAsync();
        }

        if (assessment.Stored is { } stored)
        {
            var replacement = new MetadataReplacement(node, state, stored.Sync, plan.Selection);
            var groups = formerGroups
                .Concat(plan.Point.Positions.Select(one => one.Group))
                .Concat(plan.Point.Shares.Select(one => one.Group));
            var records = replacement.FindAccessChanges().Concat(replacement.FindGroupChanges(groups));
            foreach (var some in records.Where(record => removes || !MetadataReplacement.IsRemoval(record)).Chunk(RecordsPerRequest))
                await node.AlterAsync(state, new() { Records = SavedMetadata.Encode(some) });
        }

        return formerGroups.Count > 0;
    }

    /// <summary>Returns the copied queue topics whose queues the sync point lacks.</summary>
    private IEnumerable<AssessedTopic> OrphansOf(Assessment assessment, RestorePlan plan) =>
        assessment
            .Topics.Where(topic => topic.Copy is { Phase: not CopyPhase.Replacing } && node.IsOfQueue(topic.Name))
            .ExceptBy(plan.Queues.SelectMany(queue => Selection.TopicsOf(queue.Saved)), topic => topic.Name, StringComparer.Ordinal);

    private static bool HasMessages(AssessedTopic topic, Assessment assessment) =>
        topic.Status != CopyStatus.Deleted && assessment.Logs.Of(topic.Image)?.Exists(log => log.StartOffset < log.EndOffset) != false;

    private Task DetachAsync(AssessedTopic topic, Assessment assessment)
    {
        var changes = new TopicChanges(node, state, node.Image);
        return HasMessages(topic, assessment) ? changes.SetAsync(topic.Name, AmqpTopics.QueueIdKey, null) : changes.DeleteAsync(topic.Name);
    }

    /// <summary>
    /// Makes members that have stayed connected to a former primary discard their cached positions. Members that have moved to the other
    /// cluster never respond, and their sessions expire, so the wait is short.
    /// </summary>
    private async Task RevokePartitionsAsync(RestorePlan plan)
    {
        var pause = new SubscriberPause(node, node.Steps, plan with { Report = new() });
        await node.RetryAsync(RevocationPolls, node.MonotonicMs + RevocationMsMax, TryPauseAsync, stop);

        async Task<bool> TryPauseAsync()
        {
            try
            {
                await pause.RequireAsync();
                return true;
            }
            catch (Exception e) when (e.IsTransient())
            {
                // Some members still own their partitions.
                return false;
            }
        }
    }

    private async Task<string[]> FindLateWritesAsync(SourceClient source, IndexedPoint stored)
    {
        try
        {
            return await Switchover.FindWrittenAsync(node, source, stored.Topics) is [_, ..] written
                ? [$"Producers wrote to {Excerpt.OfNames(written)} in Kafka during the promotion. Those records exist only there."]
                : [];
        }
        catch (Exception e) when (e.IsExpected() && !stop.IsCancellationRequested)
        {
            return [$"Kafka could not be checked for records that arrived during the promotion: {e.Message.TrimEnd('.')}."];
        }
    }
}
