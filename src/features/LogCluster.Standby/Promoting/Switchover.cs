using LogCluster.Node.Runtime;
using LogCluster.Standby.Following;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Sources;

namespace LogCluster.Standby.Promoting;

/// <summary>
/// Obtains a sync point after which the source has accepted no write, and commits the promotion. After a failure it commits the
/// cancellation instead, and only then may the source be unfenced. An instance serves one attempt.
/// </summary>
internal sealed class Switchover(StandbyContext node, SourceCluster source, SyncRounds rounds, PointStore store, CancellationToken stop)
{
    /// <summary>How long open transactions may take to commit, and how long the end offsets of Kafka must stay unchanged.</summary>
    private const int QuietMs = 10_000;

    private const int RetryMsMax = 60_000;

    private static readonly RetryPolicy QuiesceRetries = RetryPolicy.Every(200);

    private readonly long _startMs = node.MonotonicMs;

    private StandbyState State => source.Client.State;

    /// <summary>Returns the Kafka topics that are new, or whose end offsets have changed.</summary>
    public static async Task<List<string>> FindWrittenAsync(StandbyContext node, SourceClient source, List<SavedTopic> earlier)
    {
        var current = await new KafkaSnapshot(node, source).ReadTopicsAsync();
        if (current.Find(topic => topic.Problem.Length > 0) is { } failing)
            throw new RetryLaterException($"{failing.Name} cannot be read, because {failing.Problem}");
        return [.. current.ExceptBy(earlier.Select(KeyOf), KeyOf).Select(topic => topic.Name)];

        static (Uuid, long) KeyOf(SavedTopic topic) => (topic.Id, topic.Partitions.Sum(partition => partition.EndOffset));
    }

    /// <summary>Returns the topics that the source has deleted, and whose copies remain.</summary>
    public static List<string> DeletedIn(Assessment assessment) =>
        [.. assessment.Topics.Where(topic => topic.Copy?.Phase == CopyPhase.Deleted).Select(topic => topic.Name)];

    /// <summary>Runs the switchover up to its decision.</summary>
    /// <param name="onRetry">Receives the reason for each retry.</param>
    public async Task RunAsync(Action<string> onRetry)
    {
        Invariant.Check(State is { Role: StandbyRole.Switching, Promotion.IsSwitchover: true });
        var failure = await TryQuiesceAsync(onRetry);
        stop.ThrowIfCancellationRequested();
        var next = node.NextOf(State, failure is null ? StandbyRole.Promoting : StandbyRole.Cancelling);
        if (failure is not null)
            next.Promotion!.Problems = Promotion.Extend([], $"The switchover was cancelled: {failure.TrimEnd('.')}.");
        await node.ChangeAsync(State, next);
    }

    /// <summary>Stops writes to the source, and copies the rest. Returns null on success, or else the reason for cancelling.</summary>
    private async Task<string?> TryQuiesceAsync(Action<string> onRetry)
    {
        var isFenced = State.IsKafka || !node.Failpoints.FencesFirst;
        string? failure = null;
        await node.RetryAsync(QuiesceRetries, RetryPolicy.NoDeadline, TryDecideAsync, stop);
        return failure;

        async Task<bool> TryDecideAsync()
        {
            try
            {
                if (!isFenced)
                    await source.FenceAsync(isFenced: true);
                isFenced = true;
                await (State.IsKafka ? SyncIdleKafkaAsync() : SyncFencedAsync());
                var (report, assessment) = await new ReadinessCheck(node, State, store).CheckAsync();
                if (!report.IsReady)
                    throw new RetryLaterException(report.Problems.Concat(Promotion.Explain(assessment.Problems)).First());
                return true;
            }
            catch (Exception e) when (e.IsExpected())
            {
                if (e.IsPermanent() || HasBlockedTopic() || node.MonotonicMs - _startMs > RetryMsMax)
                {
                    failure = e.Message;
                    return true;
                }

                onRetry(e.Message);
                source.Client.Rotate();
                return false;
            }
        }
    }

    private bool HasBlockedTopic() =>
        node.SelectedTopics.Exists(topic => TopicCopy.CurrentOf(topic.Name, node.Image)?.Phase == CopyPhase.Blocked);

    private async Task SyncFencedAsync()
    {
        await SyncAsync(new() { IsFinal = node.Failpoints.FencesFirst, AbortsTransactions = node.MonotonicMs - _startMs > QuietMs });
        if (!node.Failpoints.FencesFirst)
            await source.FenceAsync(isFenced: true);
    }

    /// <summary>Kafka cannot be fenced. The second round reads the offsets that consumers have committed during the wait.</summary>
    private async Task SyncIdleKafkaAsync()
    {
        await SyncAsync(new());
        var earlier = rounds.Latest!.Topics;
        await node.PauseAsync(QuietMs, stop);
        await SyncAsync(new());
        if (await FindWrittenAsync(node, source.Client, earlier) is [_, ..] written)
            throw new PermanentFailureException($"producers still write to {Excerpt.OfNames(written)}; stop them, or exclude these topics");
    }

    private async Task SyncAsync(TakeSyncPointRequest request)
    {
        if (await rounds.RunAsync(request) is { } problem)
            throw new RetryLaterException(problem);
    }
}
