using LogCluster.Node.Runtime;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Steps;

namespace LogCluster.Standby.Following;

/// <summary>
/// Waits until the standby has committed all records of a new sync point. Each topic ends either confirmed, with the point's time, or with
/// a problem. It waits for a slow topic, because topics of different times could split a transaction. An instance serves one round.
/// </summary>
internal sealed class PointWaiter(StandbyContext node, StandbyState state, IndexedPoint point, Assessment before, CancellationToken stop)
{
    /// <summary>How long a round waits for a failing topic, or for the initial copy of an added one.</summary>
    private const int GraceMs = 2_000;

    /// <summary>The shortest time without any progress after which a round ends. A longer lag limit extends it.</summary>
    private const int StallMsMin = 10_000;

    private const string Outdated = "the source has changed its log since the sync point";
    private const string Compacted = "the source has compacted records of the sync point before they were copied";

    private static readonly RetryPolicy CopyPolls = new(FirstPauseMs: 25, DoubledPauseMsMax: 400);

    private readonly MetadataImage _image = node.Image;
    private readonly LeaderCalls _leaders = new(node, state);
    private readonly Dictionary<string, Coverage> _coverage = before.Topics.ToDictionary(
        one => one.Name,
        one => one.Coverage,
        StringComparer.Ordinal
    );

    public async Task RunAsync()
    {
        foreach (var topic in point.Topics.Where(topic => topic.Problem.Length == 0))
            Prepare(topic);
        var waiting = point.Topics.FindAll(topic => topic.Problem.Length == 0);
        // No promotion truncates these topics, and tiered storage must offload them during their initial copy.
        await _leaders.ReleaseAsync([
            .. waiting
                .Where(topic => before.Stored is null || _coverage.GetValueOrDefault(topic.Name) == Coverage.Missing)
                .SelectMany(topic =>
                    LeaderCalls.LogsOf(_image.Topics[topic.Name], index => LeaderCalls.FinalOffsetOf(topic.Partitions[index]))
                ),
        ]);
        var startMs = node.MonotonicMs;
        var progress = (Offsets: -1L, AtMs: startMs);
        await node.RetryAsync(CopyPolls, RetryPolicy.NoDeadline, PollAsync, stop);

        async Task<bool> PollAsync()
        {
            var asked = waiting.SelectMany(LogsOf).ToList();
            var logs = await _leaders.DescribeAsync(asked);
            waiting = await BlockAsync(waiting, logs);
            waiting.ForEach(topic => Judge(topic, logs));
            waiting.RemoveAll(topic => topic.TimeMs == point.TimeMs);
            if (asked.Sum(log => Math.Min(log.Offset, logs.Find(log)?.EndOffset ?? 0)) is var offsets && offsets != progress.Offsets)
                progress = (offsets, node.MonotonicMs);
            if (node.MonotonicMs - progress.AtMs > Math.Max(StallMsMin, state.LagMs / 2))
                waiting
                    .FindAll(topic => topic.Problem.Length == 0)
                    .ForEach(topic =>
                        topic.Problem = state.IsKafka ? "its copy is stalled, or has an open transaction" : "its copy is stalled"
                    );
            return waiting.Count == 0 || (node.MonotonicMs - startMs > GraceMs && waiting.TrueForAll(topic => topic.Problem.Length > 0));
        }
    }

    private IEnumerable<LogOffset> LogsOf(SavedTopic topic) => LeaderCalls.LogsOf(_image.Topics[topic.Name], topic);

    private void Prepare(SavedTopic topic)
    {
        if (TopicCopy.CurrentOf(topic.Name, _image) is not { Phase: CopyPhase.Following } copy || copy.SourceId != topic.Id)
        {
            topic.Problem = Assessment.NotCopied;
            return;
        }

        // The source's log start offset can fall after a crash or an election.
        foreach (var saved in topic.Partitions)
        {
            var startOffset = before.Logs.Find(_image.Topics[topic.Name].Id, saved.Index)?.StartOffset ?? 0;
            saved.StartOffset = Math.Min(saved.EndOffset, Math.Max(saved.StartOffset, startOffset));
        }
    }

    /// <summary>Records the blocked topics in the metadata, and returns the others.</summary>
    private async Task<List<SavedTopic>> BlockAsync(List<SavedTopic> topics, LogStates logs)
    {
        var others = new List<SavedTopic>();
        foreach (var topic in topics)
        {
            if (LogsOf(topic).Select(logs.Find).FirstOrDefault(log => log is { IsBlocked: true }) is { } blocked)
                await new TopicChanges(node, state, _image).MoveAsync(topic.Name, CopyPhase.Blocked, topic.Problem = blocked.Problem);
            else
                others.Add(topic);
        }

        return others;
    }

    private void Judge(SavedTopic topic, LogStates states)
    {
        if (states.Of(_image.Topics[topic.Name]) is not { } logs)
        {
            topic.Problem = "a partition has no leader on the standby";
            return;
        }

        var pairs = logs.Zip(topic.Partitions, (log, saved) => (Log: log, Saved: saved)).ToList();
        if (pairs.FindAll(pair => !Contains(pair.Log, pair.Saved)) is [_, ..] behind)
        {
            var isAdded = before.Stored is not null && _coverage.GetValueOrDefault(topic.Name, Coverage.Later) != Coverage.Current;
            topic.Problem = behind
                .Select(pair => ProblemOf(pair.Log, pair.Saved))
                .FirstOrDefault(problem => problem.Length > 0, isAdded ? Assessment.NotCopied : "");
            return;
        }

        pairs.ForEach(pair => pair.Saved.CopiedOffset = Math.Min(pair.Saved.EndOffset, pair.Log.EndOffset));
        (topic.TimeMs, topic.Problem) = (point.TimeMs, "");
    }

    /// <summary>A log that was validated against an older source leader may hold records that the point's leader never had.</summary>
    private static bool Contains(StandbyLog log, SavedPartition saved) =>
        log.SourceEpoch >= saved.LeaderEpoch
        && log.CopiedOffset >= saved.EndOffset
        && log.SupersededEndOffset <= saved.EndOffset
        && Assessment.Continues(log, saved);

    private static string ProblemOf(StandbyLog log, SavedPartition saved) =>
        !Assessment.Continues(log, saved) || (log.SourceEpoch > saved.LeaderEpoch && log.SourceEndOffset < saved.EndOffset) ? Outdated
        : log.CopiedOffset >= saved.EndOffset && log.SupersededEndOffset > saved.EndOffset ? Compacted
        : log.Problem;
}
