using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Rules;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Rounds;

/// <summary>
/// Determines the content of a restore point. An instance serves one round.
/// <code>
/// 1. progress   committed offsets, the states of queues, and the offset of each exchange's state
/// 2. markers    of the transactions that have committed so far
/// 3. ends       of all logs, also of topics that were created meanwhile
/// 4. leaders    the controller confirms that none of those that responded was replaced
/// </code>
/// Consumers commit offsets only after their output is committed. The end offsets of step 3 therefore include the output for every offset
/// that step 1 has read.
/// Commits are paused while the committed offsets and the ends are read, after the markers of earlier commits. So a transaction is entirely
/// inside the restore point or entirely outside.
/// To keep the pause short, all offsets are read before it, and only the groups that transactions have changed are read again.
/// Queue states are read again only if AMQP transactions are in use.
/// A topic whose leaders fail gets a problem, and keeps its former marks. Any other failure throws.
/// </summary>
internal sealed class ClusterSnapshot(BackupContext node, StepSender steps, CommitPause pause, RestorePoint previous, long timeMs)
{
    private static readonly SystemTopic[] Coordinators = [SystemTopic.Offsets, SystemTopic.ShareState, SystemTopic.Transactions];

    private readonly Dictionary<Uuid, SavedTopic> _previous = previous.Topics.ToDictionary(topic => topic.Id);
    private readonly RestorePoint _point = new() { TimeMs = timeMs, CompleteMs = previous.CompleteMs };

    /// <summary>
    /// The configuration at the start of the round. Both offset captures must select the same topics, even if the topic patterns change
    /// between them.
    /// </summary>
    private readonly NodeConfig _config = node.Config;
    private bool _hasProgress;

    /// <summary>Selects the topics of a standby's sync point; null for a backup.</summary>
    public Func<string, bool>? StandbySelection { get; init; }

    /// <summary>Captures a restore point and its matching metadata image. New records are uploaded and added later.</summary>
    public async Task<(RestorePoint Point, MetadataImage Image)> TakeAsync()
    {
        RequireMemory();
        var first = await node.FetchImageAsync();
        var stuck = ByTopic(await AwaitMarkersAsync(first));
        FollowTopics(first);
        await MarkAsync(first, RpcCalls.CaptureStateOffsets);
        await ReadQueuesAsync(first);

        var (second, unmarked) = (first, stuck);
        var pauses = node.Failpoints.PausesCommits;
        var unpaused = pauses ? await steps.ReadGroupOffsetsAsync(first, since: new()) : new();
        if (pauses)
            unmarked = ByTopic(await pause.RunAsync(first, [.. stuck.Select(topic => topic.Key)], CaptureAsync));
        else
            await CaptureAsync(hasQueueCommits: false);
        var reread = _point.Positions.Select(one => one.Group).ToHashSet(StringComparer.Ordinal);
        _point.Positions.AddRange(unpaused.Positions.Where(one => !reread.Contains(one.Group)));
        // A schema is registered before its first record, so its mark must come after those of the records.
        await MarkAsync(second, RpcCalls.CaptureEndOffsets, only: RegistryCall.Topic);
        var last = await node.FetchImageAsync();
        if (last.FindTopic(RegistryCall.Topic)?.Id != second.FindTopic(RegistryCall.Topic)?.Id)
            throw new RetryLaterException($"{RegistryCall.Topic} has just been created");
        if (last.FindTopic(SystemTopic.Transactions.Name) is not null && Array.Exists(Coordinators, IsNew))
            throw new RetryLaterException("a coordinator topic has just been created");
        if (!node.Failpoints.ReadsProgressFirst)
        {
            _point.Positions = await steps.ReadGroupOffsetsAsync(first);
            await ReadSharesAsync(first);
        }

        if (Array.Find(Coordinators, kind => HasOtherLeaders(first.FindTopic(kind.Name) ?? second.FindTopic(kind.Name), last)) is { } moved)
            throw new RetryLaterException($"a leader of {moved.Name} has changed");
        foreach (var topic in _point.Topics)
        {
            if (HasOtherLeaders(first.FindTopic(topic.Id), last) || HasOtherLeaders(second.FindTopic(topic.Id), last))
                topic.Problem = $"a leader of {topic.Name} has changed";
            topic.Problem = unmarked[topic.Name].FirstOrDefault(topic.Problem);
            if (topic.Problem.Length > 0)
                topic.Partitions = _previous.GetValueOrDefault(topic.Id)?.Partitions ?? [];
        }

        return (_point, second);

        bool IsNew(SystemTopic kind) => first.FindTopic(kind.Name)?.Id != last.FindTopic(kind.Name)?.Id;

        async Task CaptureAsync(bool hasQueueCommits)
        {
            if (hasQueueCommits)
                await ReadQueuesAsync(first);
            _point.Positions = pauses
                ? (await steps.ReadGroupOffsetsAsync(first, unpaused)).Positions
                : await steps.ReadGroupOffsetsAsync(first);
            _hasProgress = true;
            second = await node.FetchImageAsync();
            if (!pauses)
                unmarked = ByTopic(await AwaitMarkersAsync(second));
            FollowTopics(second);
            // A topic whose restore or promotion has just ended has progress that step 1 has not read.
            _point.Topics.RemoveAll(topic =>
                first.IsHidden(topic.Name) || (second.RestoreSourceOf(topic.Name) is not null && first.FindTopic(topic.Id) is null)
            );
            await MarkAsync(second, RpcCalls.CaptureEndOffsets);
        }
    }

    /// <summary>
    /// Throws <see cref="RetryLaterException"/> if the heap cannot hold a restore point, which is built outside the memory pools. The
    /// estimate omits the groups of other brokers.
    /// </summary>
    private void RequireMemory()
    {
        // The previous restore point, the new one, and the buffers that encode it.
        const int CopyCount = 4;
        var budgets = node.Runtime.Budgets;
        var neededBytes = CopyCount * node.StatePools.Sum(pool => pool.UsedBytes);
        if (neededBytes + budgets.All.Sum(pool => pool.UsedBytes) > budgets.HeapBytes / 4 * 3)
            throw new RetryLaterException(
                $"broker {node.Self} has too little free memory to copy the groups and AMQP declarations; "
                    + "delete unused ones, or give it more memory"
            );
    }

    /// <summary>
    /// Groups missing transaction markers by topic. Throws <see cref="RetryLaterException"/> if a marker is missing from
    /// <c>__consumer_offsets</c>.
    /// </summary>
    private static ILookup<string, string> ByTopic(AwaitMarkersResponse[] shards)
    {
        var problems = shards
            .SelectMany(shard => shard.Topics)
            .ToLookup(topic => topic.Name, topic => topic.Problem, StringComparer.Ordinal);
        return problems[SystemTopic.Offsets.Name].FirstOrDefault() is { } problem ? throw new RetryLaterException(problem) : problems;
    }

    private static CaptureOffsetsRequest.TopicMarks MarksOf(SavedTopic topic, IEnumerable<SavedPartition> partitions) =>
        new()
        {
            Name = topic.Name,
            Id = topic.Id,
            Partitions = [.. partitions],
        };

    private static bool HasOtherLeaders(TopicImage? asked, MetadataImage image) =>
        asked is not null
        && image.FindTopic(asked.Id) is { } now
        && asked.Partitions.Any(one => one.Value.LeaderEpoch != now.Partitions[one.Key].LeaderEpoch);

    /// <summary>
    /// Reads the queue states, then the definitions. This order ensures that the definitions include the target queue of every message
    /// already forwarded.
    /// </summary>
    private async Task ReadQueuesAsync(MetadataImage image)
    {
        await ReadSharesAsync(image);
        _point.Definitions = (await Definitions.ReadAsync(node)).Encode();
    }

    private async Task ReadSharesAsync(MetadataImage image) =>
        _point.Shares = [
            .. (await steps.SendToShardsAsync(SystemTopic.ShareState, image, RpcCalls.ReadShareStates)).SelectMany(shard => shard.Shares),
        ];

    /// <summary>Waits for pending transaction markers, and returns the missing ones.</summary>
    private async Task<AwaitMarkersResponse[]> AwaitMarkersAsync(MetadataImage image) =>
        node.Failpoints.WaitsForMarkers ? await steps.SendToShardsAsync(SystemTopic.Transactions, image, RpcCalls.AwaitMarkers) : [];

    /// <summary>
    /// Updates the restore point's topics and partitions to match a metadata image. Unchanged entries are shared with the previous restore
    /// point.
    /// </summary>
    private void FollowTopics(MetadataImage image)
    {
        var known = _point.Topics.ToDictionary(topic => topic.Id);
        var selected = image
            .Topics.Values.Where(topic => BackupKeys.Covers(topic, image))
            .ToLookup(topic => StandbySelection?.Invoke(topic.Name) ?? BackupKeys.Selects(topic.Name, _config));
        (_point.Topics, _point.ExcludedCount) = ([], selected[false].Count());
        foreach (var topic in selected[true])
        {
            var before = _previous.GetValueOrDefault(topic.Id) ?? new();
            var saved = known.GetValueOrDefault(topic.Id)
                ?? new()
                {
                    Name = topic.Name,
                    Id = topic.Id,
                    ReplicationFactor = (short)topic.Partitions[0].ReplicationFactor,
                    TimeMs = before.TimeMs,
                    IsRestored = RestoreOrigin.Of(topic.Name, image) is not null,
                    Partitions = [.. before.Partitions],
                    Indexes = before.Indexes,
                    Extents = [.. before.Extents],
                };
            saved.Partitions.AddRange([
                .. topic.Partitions.Keys.Skip(saved.Partitions.Count).Select(index => new SavedPartition { Index = index }),
            ]);
            _point.Topics.Add(saved);
        }
    }

    private Task MarkAsync(MetadataImage image, RpcCall<CaptureOffsetsRequest, CaptureOffsetsResponse> call, string? only = null)
    {
        Invariant.Check(_hasProgress == (call == RpcCalls.CaptureEndOffsets));
        var byLeader =
            from topic in _point.Topics
            where topic.Problem.Length == 0 && (only is null || topic.Name == only)
            from led in topic.Partitions.GroupBy(saved => image.Topics[topic.Name].Partitions[saved.Index].Leader)
            group (Topic: topic, Marks: MarksOf(topic, led)) by led.Key;
        return byLeader.ForEachAsync(int.MaxValue, async led =>
        {
            var results = await TryMarkAsync(led.Key, call, [.. led.Select(one => one.Marks)]);
            foreach (var ((topic, _), result) in led.Zip(results))
            {
                result.Partitions.ForEach(marked => topic.Partitions[marked.Index] = marked);
                if (result.Problem.Length > 0)
                    topic.Problem = result.Problem;
            }
        });
    }

    private async Task<List<CaptureOffsetsResponse.TopicResult>> TryMarkAsync(
        NodeId leader,
        RpcCall<CaptureOffsetsRequest, CaptureOffsetsResponse> call,
        List<CaptureOffsetsRequest.TopicMarks> topics
    )
    {
        try
        {
            return leader == NodeId.None
                ? topics.ConvertAll(topic => new CaptureOffsetsResponse.TopicResult
                {
                    Problem = $"{topic.Name}-{topic.Partitions[0].Index} has no leader",
                })
                : (await steps.SendAsync(leader, call, new() { Topics = topics, IsForStandby = StandbySelection is not null })).Topics;
        }
        catch (Exception e) when (e.IsTransient())
        {
            return topics.ConvertAll(_ => new CaptureOffsetsResponse.TopicResult { Problem = e.Message });
        }
    }
}
