using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Metadata.Controllers;
using LogCluster.Rules;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Rounds;

/// <summary>
/// Determines the content of a restore point without pausing the cluster. An instance serves one round.
/// <code>
/// 1. progress   committed offsets, the states of queues, and the offset of each exchange's state
/// 2. markers    of the transactions that have committed so far
/// 3. ends       of all logs, also of topics that were created meanwhile
/// 4. leaders    the controller confirms that none of those that responded was replaced
/// </code>
/// Consumers commit offsets only after their output is committed. The end offsets of step 3 therefore include the output for every offset
/// that step 1 has read.
/// A topic whose leaders fail gets a problem, and keeps its former marks. Any other failure throws.
/// </summary>
internal sealed class ClusterSnapshot(BackupContext node, StepSender steps, RestorePoint previous)
{
    private static readonly SystemTopic[] Coordinators = [SystemTopic.Offsets, SystemTopic.ShareState, SystemTopic.Transactions];

    private readonly Dictionary<Uuid, SavedTopic> _previous = previous.Topics.ToDictionary(topic => topic.Id);
    private readonly RestorePoint _point = new() { TimeMs = node.Runtime.WallClockMs, CompleteMs = previous.CompleteMs };
    private bool _hasProgress;

    /// <summary>Returns the restore point, which lacks the new records, and the metadata that belongs to it.</summary>
    public async Task<(RestorePoint Point, MetadataImage Image)> TakeAsync()
    {
        var first = await node.FetchImageAsync();
        // The offsets of a transaction count only with their marker.
        if ((await AwaitMarkersAsync(first))[SystemTopic.Offsets.Name].FirstOrDefault() is { } problem)
            throw new IOException(problem);
        FollowTopics(first);
        await MarkAsync(first, RpcCalls.CaptureStateOffsets);
        await ReadProgressAsync(first);
        _point.Definitions = (await Definitions.ReadAsync(node)).Encode();

        var second = await node.FetchImageAsync();
        var unmarked = await AwaitMarkersAsync(second);
        FollowTopics(second);
        // A topic whose restore has just ended has progress that step 1 has not read.
        _point.Topics.RemoveAll(topic =>
            second.RestoreSourceOf(topic.Name) is not null && (first.FindTopic(topic.Id) is null || first.IsRestoring(topic.Name))
        );
        await MarkAsync(second, RpcCalls.CaptureEndOffsets);
        // A schema is registered before its first record, so its mark must come after those of the records.
        await MarkAsync(second, RpcCalls.CaptureEndOffsets, only: RegistryCall.Topic);
        var last = await node.FetchImageAsync();
        if (last.FindTopic(RegistryCall.Topic)?.Id != second.FindTopic(RegistryCall.Topic)?.Id)
            throw new IOException($"{RegistryCall.Topic} has just been created");
        if (!node.Failpoints.ReadsProgressFirst)
            await ReadProgressAsync(first);
        if (Array.Find(Coordinators, kind => HasOtherLeaders(first.FindTopic(kind.Name) ?? second.FindTopic(kind.Name), last)) is { } moved)
            throw new IOException($"a leader of {moved.Name} has changed");
        foreach (var topic in _point.Topics)
        {
            if (HasOtherLeaders(first.FindTopic(topic.Id), last) || HasOtherLeaders(second.FindTopic(topic.Id), last))
                topic.Problem = $"a leader of {topic.Name} has changed";
            topic.Problem = unmarked[topic.Name].FirstOrDefault(topic.Problem);
            if (topic.Problem.Length > 0)
                topic.Partitions = _previous.GetValueOrDefault(topic.Id)?.Partitions ?? [];
        }

        return (_point, second);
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

    private async Task ReadProgressAsync(MetadataImage image)
    {
        _point.Positions =
        [
            .. (await steps.SendToShardsAsync(SystemTopic.Offsets, image, RpcCalls.ReadGroupOffsets)).SelectMany(shard => shard.Positions),
        ];
        _point.Shares =
        [
            .. (await steps.SendToShardsAsync(SystemTopic.ShareState, image, RpcCalls.ReadShareStates)).SelectMany(shard => shard.Shares),
        ];
        _hasProgress = true;
    }

    /// <summary>Waits for pending transaction markers, and returns the missing ones by topic.</summary>
    private async Task<ILookup<string, string>> AwaitMarkersAsync(MetadataImage image)
    {
        var shards = node.Failpoints.WaitsForMarkers
            ? await steps.SendToShardsAsync(SystemTopic.Transactions, image, RpcCalls.AwaitMarkers)
            : [];
        return shards.SelectMany(shard => shard.Topics).ToLookup(topic => topic.Name, topic => topic.Problem, StringComparer.Ordinal);
    }

    /// <summary>
    /// Aligns the restore point with the topics and partitions of an image. Entries are shared with the previous one until replaced.
    /// </summary>
    private void FollowTopics(MetadataImage image)
    {
        var known = _point.Topics.ToDictionary(topic => topic.Id);
        _point.Topics = [];
        foreach (var topic in image.Topics.Values.Where(topic => BackupKeys.Covers(topic, image)))
        {
            var before = _previous.GetValueOrDefault(topic.Id) ?? new();
            var saved = known.GetValueOrDefault(topic.Id)
                ?? new()
                {
                    Name = topic.Name,
                    Id = topic.Id,
                    ReplicationFactor = (short)topic.Partitions[0].ReplicationFactor,
                    TimeMs = before.TimeMs,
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
                : (await steps.SendAsync(leader, call, new() { Topics = topics })).Topics;
        }
        catch (IOException e)
        {
            return topics.ConvertAll(_ => new CaptureOffsetsResponse.TopicResult { Problem = e.Message });
        }
    }
}
