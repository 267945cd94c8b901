using LogCluster.Backup.Restoring;
using LogCluster.Standby.Following;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Steps;

namespace LogCluster.Standby.Promoting;

/// <summary>
/// Promotes each deferred topic when its partitions return, and ends the role after the last one. The <see cref="Promotion"/> has already
/// restored their queues and groups, so only their logs and the offsets that depend on them remain. Each step is idempotent.
/// </summary>
internal sealed class DeferredPromotion(StandbyContext node, StandbyState state, PointStore store, CancellationToken stop)
{
    public const string Unavailable = "a partition has no leader, or fewer in-sync replicas than min.insync.replicas";

    /// <summary>Lists the topics that are still hidden.</summary>
    public static List<string> TopicsIn(MetadataImage image) => [.. image.Topics.Keys.Where(image.IsDeferred)];

    /// <summary>Makes one step of progress. Throws <see cref="RetryLaterException"/> while no deferred topic is available.</summary>
    public async Task RunAsync()
    {
        Invariant.Check(state is { Role: StandbyRole.Verifying, Promotion.IsCompared: true });
        var assessment = await Assessment.TakeAsync(node, state, store, only: node.Image.IsDeferred);
        if (assessment.Topics is [])
        {
            await node.ChangeAsync(state, node.EndOf(state));
            return;
        }

        if (assessment.Topics.FindAll(assessment.IsAvailable) is not [_, ..] returned)
            throw new RetryLaterException($"{assessment.Topics[0].Name} cannot be promoted, because {Unavailable}");
        var completion = new LogCompletion(node, state, assessment, returned);
        var ends = await completion.FindEndsAsync();
        // The outcome is stored first, because the completion removes the evidence. The next epoch continues.
        if (WithOutcome(returned, completion.CountDiscarded(ends)) is { } next)
        {
            await node.ChangeAsync(state, next);
            return;
        }

        await completion.RunAsync(ends, stop);
        var plan = PromotionPlanner.Plan(node, assessment);
        await new RestoreRun(node, node.Steps, plan, new(node, plan.Report, stop)).WritePositionsAsync();
        var changes = new TopicChanges(node, state, node.Image);
        await returned.ForEachAsync(TopicChanges.ChangesAtOnce, topic => changes.SetAsync(topic.Name, StandbyKeys.Deferred, null));
    }

    /// <summary>Returns the next state if the outcome lacks a sentence about these topics; otherwise null.</summary>
    private StandbyState? WithOutcome(List<AssessedTopic> topics, long discardedCount)
    {
        var next = node.NextOf(state, state.Role);
        var (known, outcome) = (state.Promotion!, next.Promotion!);
        var problems = topics.Where(topic => topic.Problem.Length > 0).Select(topic => (topic.Name, topic.Problem));
        outcome.Problems = Promotion.Extend(known.Problems, Promotion.Explain(problems));
        if (discardedCount > 0)
            outcome.Notes = Promotion.Extend(
                known.Notes,
                "The deferred topics had later transactions, which were discarded, and saved as *.log.truncated in the log directories."
            );
        return (outcome.Problems.Count, outcome.Notes.Count) == (known.Problems.Count, known.Notes.Count) ? null : next;
    }
}
