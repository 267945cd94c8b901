using LogCluster.Standby.Following;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Steps;

namespace LogCluster.Standby.Promoting;

/// <summary>
/// Ends the logs of available topics for a promotion. The result depends only on the sync point and on each log, so transactions stay whole
/// even if their topics are completed at different times. Idempotent.
/// </summary>
internal sealed class LogCompletion(StandbyContext node, StandbyState state, Assessment assessment, List<AssessedTopic> topics)
{
    private readonly LeaderCalls _leaders = new(node, state);

    /// <summary>Returns the end offset of each log. Topics outside the guarantees keep everything, and so does a copy of Kafka.</summary>
    public async Task<List<LogOffset>> FindEndsAsync()
    {
        var truncates = !state.IsKafka && node.Failpoints.TruncatesLaterCommits;
        var isTruncated = topics.ToLookup(topic => truncates && topic.Coverage is Coverage.Current or Coverage.Later);
        var ends = isTruncated[true].SelectMany(topic => LeaderCalls.LogsOf(topic.Image, topic.Entry)).ToList();
        await _leaders.AdvanceToCommitMarkersAsync(ends);
        return [.. ends, .. isTruncated[false].SelectMany(topic => LeaderCalls.LogsOf(topic.Image, _ => long.MaxValue))];
    }

    /// <summary>Returns the number of offsets that the logs have beyond their ends.</summary>
    public long CountDiscarded(List<LogOffset> ends) => ends.Sum(end => Math.Max(0, assessment.Logs.Find(end)!.EndOffset - end.Offset));

    /// <summary>Truncates the logs on all in-sync replicas, and finishes them as a restore does.</summary>
    public async Task RunAsync(List<LogOffset> ends, CancellationToken stop)
    {
        await _leaders.TruncateAsync(ends, stop);
        await _leaders.FinishAsync([.. topics.SelectMany(FinishOf)]);
    }

    /// <summary>Returns the offset gap of a topic. Only the nodes keep positions in queues, exchanges and system topics.</summary>
    private int GapOf(string topic) => !node.Image.RoleOf(topic).HasClientPositions ? 0 : state.Promotion!.OffsetGap;

    private IEnumerable<LogOffset> FinishOf(AssessedTopic topic) =>
        from log in assessment.Logs.Require(topic.Image)
        let saved = topic.Coverage == Coverage.Missing ? null : topic.Entry?.Partitions.ElementAtOrDefault(log.Partition)
        select new LogOffset
        {
            TopicId = log.TopicId,
            Partition = log.Partition,
            Offset = (saved?.EndOffset ?? log.StartOffset) + GapOf(topic.Name),
            // Without a saved state, an exchange starts over, unless the log is still this cluster's own.
            StateOffset = saved?.StateOffset ?? (topic.Copy is null ? log.EndOffset : 0),
        };
}
