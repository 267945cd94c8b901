using LogCluster.Backup.Steps;
using LogCluster.Node.Runtime;
using LogCluster.Standby.Runtime;

namespace LogCluster.Standby.Steps;

/// <summary>
/// Sends <see cref="LeaderSteps"/> to the partition leaders of this cluster. Throws <see cref="RetryLaterException"/>. Thread-safe.
/// </summary>
internal sealed class LeaderCalls(StandbyContext node, StandbyState state)
{
    private const int LogsPerQuery = 5_000;

    /// <summary>The number of logs in a step that flushes each of them.</summary>
    private const int LogsPerChange = 32;

    private const int ReplicationMsMax = 10_000;

    private static readonly RetryPolicy TruncationPolls = RetryPolicy.Every(50);

    /// <summary>Lists the partitions of a topic, each with an offset.</summary>
    public static IEnumerable<LogOffset> LogsOf(TopicImage topic, Func<int, long> offsetOf) =>
        topic.Partitions.Keys.Select(index => new LogOffset
        {
            TopicId = topic.Id,
            Partition = index,
            Offset = offsetOf(index),
        });

    /// <summary>Lists the partitions of a topic with their end offsets in a sync point, or 0 where it has none.</summary>
    public static IEnumerable<LogOffset> LogsOf(TopicImage topic, SavedTopic? saved = null) =>
        LogsOf(topic, index => saved?.Partitions.ElementAtOrDefault(index)?.EndOffset ?? 0);

    /// <summary>
    /// Returns the offset up to which a sync point allows compaction. A promotion aborts the transactions that are open in the point, so
    /// their records must not supersede older values, even after their commit markers have been copied.
    /// </summary>
    public static long FinalOffsetOf(SavedPartition saved) => Math.Min(saved.EndOffset, saved.StableOffset);

    /// <summary>Describes logs. It omits those whose leader is missing or does not respond, instead of throwing.</summary>
    public async Task<LogStates> DescribeAsync(IEnumerable<LogOffset> logs, bool withEpochs = false)
    {
        var parts = await Split(logs, LogsPerQuery).Where(part => part.Leader != NodeId.None).Select(TryAsync).InOrderAsync();
        return new(parts.SelectMany(part => part));

        async Task<List<StandbyLog>> TryAsync((NodeId Leader, StandbyLogsRequest Request) part)
        {
            try
            {
                part.Request.WithEpochs = withEpochs;
                return (await node.Steps.SendAsync(part.Leader, RpcCalls.DescribeStandbyLogs, part.Request)).Logs;
            }
            catch (Exception e) when (e.IsTransient())
            {
                return [];
            }
        }
    }

    /// <summary>
    /// Sends the offsets of a sync point to all brokers. A broker that misses them retains its records until the next round.
    /// </summary>
    public Task ReleaseAsync(List<LogOffset> logs) => node.Cluster.LiveBrokers.ForEachAsync(int.MaxValue, async broker =>
        {
            try
            {
                foreach (var some in logs.Chunk(LogsPerQuery))
                    await node.Steps.SendAsync(broker, RpcCalls.ReleaseStandbyLogs, new() { Epoch = state.Epoch, Logs = [.. some] });
            }
            catch (Exception e) when (e.IsTransient())
            {
                // The next round reports this broker if it leads anything.
            }
        });

    /// <summary>Returns the brokers with a nearly full disk. It omits those that do not respond.</summary>
    public async Task<HashSet<NodeId>> FindFullBrokersAsync()
    {
        var brokers = node.Cluster.LiveBrokers.ToList();
        return [.. brokers.Zip(await brokers.Select(IsFullAsync).InOrderAsync()).Where(one => one.Second).Select(one => one.First)];

        async Task<bool> IsFullAsync(NodeId broker)
        {
            try
            {
                return (await node.Steps.SendAsync(broker, RpcCalls.DescribeStandbyLogs, new())).IsShortOfSpace;
            }
            catch (Exception e) when (e.IsTransient())
            {
                return false;
            }
        }
    }

    /// <summary>Advances each offset to the next commit marker, or to the log end offset.</summary>
    public Task AdvanceToCommitMarkersAsync(List<LogOffset> logs) => ForEachAsync(logs, LogsPerQuery, async (leader, request) =>
        {
            while (request.Logs.Count > 0)
            {
                var results = request.Logs.Zip((await node.Steps.SendAsync(leader, RpcCalls.FindCommitMarkers, request)).Logs).ToList();
                results.ForEach(one => one.First.Offset = one.Second.Offset);
                request.Logs = [.. results.Where(one => !one.Second.IsComplete).Select(one => one.First)];
            }
        });

    /// <summary>Saves and truncates the records from each offset on, on the leaders only.</summary>
    public Task TruncateLeadersAsync(List<LogOffset> logs) =>
        ForEachAsync(logs, LogsPerChange, (leader, request) => node.Steps.SendAsync(leader, RpcCalls.TruncateStandbyLogs, request));

    /// <summary>
    /// Truncates logs on all in-sync replicas. The leaders truncate, and a new leader epoch discards their knowledge of the followers. Once
    /// the followers have fetched again, no election can bring the records back. It repeats the steps if an election comes first.
    /// </summary>
    public Task TruncateAsync(List<LogOffset> logs, CancellationToken stop)
    {
        var endMs = node.MonotonicMs + ReplicationMsMax;
        return node.RetryAsync(TruncationPolls, RetryPolicy.NoDeadline, TryTruncateAsync, stop);

        async Task<bool> TryTruncateAsync()
        {
            var states = await DescribeAsync(logs);
            logs = logs.FindAll(log => states.Find(log) is not { IsReplicated: true } found || found.EndOffset > log.Offset);
            if (logs.Count == 0)
                return true;
            if (node.MonotonicMs > endMs)
                throw new RetryLaterException($"the replicas of {NameOf(logs[0])} are offline or behind");
            var longer = logs.FindAll(log => states.Find(log) is { } found && (found.EndOffset > log.Offset || found.AwaitsEpoch));
            await TruncateLeadersAsync(longer);
            var changes = new TopicChanges(node, state, node.Image);
            await longer
                .DistinctBy(log => log.TopicId)
                .ForEachAsync(TopicChanges.ChangesAtOnce, log => changes.ChangeAsync(NameOf(log).Topic, new() { StartsEpoch = true }));
            return false;
        }
    }

    /// <inheritdoc cref="LeaderSteps.FinishAsync"/>
    public Task FinishAsync(List<LogOffset> logs) =>
        ForEachAsync(logs, LogsPerChange, (leader, request) => node.Steps.SendAsync(leader, RpcCalls.FinishStandbyLogs, request));

    /// <summary>Aborts all open transactions that include a selected topic.</summary>
    public Task AbortTransactionsAsync() =>
        node.Steps.SendToLeadersAsync(node.Image.FindTopic(SystemTopic.Transactions.Name), RpcCalls.AbortTransactions, _ =>
            new() { Epoch = state.Epoch }
        );

    private TopicPartition NameOf(LogOffset log) =>
        new(node.Image.FindTopic(log.TopicId)?.Name ?? throw new RetryLaterException("a topic has just been deleted"), log.Partition);

    private Task ForEachAsync(List<LogOffset> logs, int countMax, Func<NodeId, StandbyLogsRequest, Task> send) =>
        Split(logs, countMax)
            .GroupBy(part => part.Leader, part => part.Request)
            .ForEachAsync(int.MaxValue, led =>
                led.Key == NodeId.None
                    ? throw new RetryLaterException($"{NameOf(led.First().Logs[0])} has no leader")
                    : led.ForEachAsync(StepSender.StepsAtOnce, request => send(led.Key, request))
            );

    /// <summary>Groups logs into requests by leader, and sets their leader epochs.</summary>
    private List<(NodeId Leader, StandbyLogsRequest Request)> Split(IEnumerable<LogOffset> logs, int countMax)
    {
        var image = node.Image;
        var placed = logs.Select(log => (Log: log, Partition: image.FindTopic(log.TopicId)?.Partitions.GetValueOrDefault(log.Partition)))
            .ToList();
        placed.ForEach(one => one.Log.LeaderEpoch = one.Partition?.LeaderEpoch.Value ?? -1);
        return
        [
            .. from led in placed.GroupBy(
                one => one.Partition is null ? NodeId.None : image.LeaderForClients(one.Partition),
                one => one.Log
            )
            from some in led.Chunk(countMax)
            select (led.Key, new StandbyLogsRequest { Epoch = state.Epoch, Logs = [.. some] }),
        ];
    }
}

/// <summary>The logs that their leaders have described. Immutable.</summary>
internal sealed class LogStates(IEnumerable<StandbyLog> logs)
{
    private readonly Dictionary<TopicIdPartition, StandbyLog> _logs = logs.ToDictionary(log => new TopicIdPartition(
        log.TopicId,
        log.Partition
    ));

    public StandbyLog? Find(LogOffset log) => Find(log.TopicId, log.Partition);

    public StandbyLog? Find(Uuid topicId, int partition) => _logs.GetValueOrDefault(new(topicId, partition));

    /// <summary>Returns the logs of a topic in partition order; null if any is missing.</summary>
    public List<StandbyLog>? Of(TopicImage topic) =>
        topic.Partitions.Keys.Select(index => Find(topic.Id, index)).OfType<StandbyLog>().ToList() is var found
        && found.Count == topic.Partitions.Count
            ? found
            : null;

    /// <summary>Like <see cref="Of"/>, but throws <see cref="RetryLaterException"/>.</summary>
    public List<StandbyLog> Require(TopicImage topic) =>
        Of(topic) ?? throw new RetryLaterException($"a partition of {topic.Name} has no leader");
}
