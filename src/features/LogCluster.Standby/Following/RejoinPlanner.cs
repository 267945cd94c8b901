using LogCluster.Metadata.Configuration;
using LogCluster.Replication.InSync;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Sources;
using LogCluster.Standby.Steps;

namespace LogCluster.Standby.Following;

/// <summary>
/// Plans how an existing topic follows the source again, in a failback or a resync. It finds the history that both logs share by stepping
/// back through their leader epochs (KIP-279). It changes nothing, and throws <see cref="RetryLaterException"/>.
/// </summary>
internal sealed class RejoinPlanner(StandbyContext node, SourceClient source, IndexedPoint point)
{
    /// <summary>Returns whether one of the two topics has been a copy of the other.</summary>
    public static bool AreRelated(TopicImage topic, SavedTopic saved, MetadataImage image) =>
        saved.PeerId == topic.Id || TopicCopy.Of(topic.Name, image)?.SourceId == saved.Id;

    public async Task<List<RejoinPlan>> PlanAsync(IEnumerable<TopicImage> topics)
    {
        var plans = new List<RejoinPlan>();
        foreach (var some in topics.Chunk(TopicChanges.ChangesAtOnce))
            plans.AddRange(await some.Select(PlanAsync).InOrderAsync());
        return plans;
    }

    public async Task<RejoinPlan> PlanAsync(TopicImage topic)
    {
        var logs = (await new LeaderCalls(node, source.State).DescribeAsync(LeaderCalls.LogsOf(topic), withEpochs: true)).Require(topic);
        var common = logs.ConvertAll(log => log.StartOffset);
        if (point.Find(topic.Name) is not { } saved || !AreRelated(topic, saved, node.Image))
            return new(topic, logs, common, "the source lacks it") { SavesRecords = node.IsManaged(topic.Name) };
        if (saved.Problem.Length > 0)
            throw new RetryLaterException(saved.Problem);
        var leaders = source.PartitionsIn(await source.DescribeAsync([topic.Name]));
        var shared = logs.Zip(saved.Partitions, (log, range) =>
                new LogPair(
                    log,
                    range,
                    leaders.GetValueOrDefault(new(saved.Id, range.Index))
                        ?? throw new RetryLaterException($"a source partition of {topic.Name} has no leader")
                )
            )
            .ToList();
        await FindCommonOffsetsAsync(shared);
        if (!source.PartitionsIn(await source.DescribeAsync([topic.Name])).ContainsKey(new(saved.Id, 0)))
            throw new RetryLaterException($"the source has just changed {topic.Name}");
        var isTrimmed = node.Image.RoleOf(topic.Name) is { IsOfQueue: true } or { IsExchange: true };
        shared.ForEach(pair => common[pair.Log.Partition] = pair.CommonOffset);
        var obstacle =
            isTrimmed ? "queues and exchanges remove messages independently in each cluster"
            : shared.Count < logs.Count ? "it has more partitions than the source"
            : shared.Select(FindObstacle).OfType<string>().FirstOrDefault() ?? await FindMissingStartAsync(saved, shared);
        return new(topic, logs, common, obstacle);
    }

    private static string? FindObstacle(LogPair pair) =>
        pair.CommonOffset < Math.Min(pair.Log.SealedOffset, pair.Log.EndOffset)
            ? "it was compacted, tiered or deleted beyond the common history"
        : pair.CommonOffset < pair.Saved.RemovalEndOffset && pair.CommonOffset > pair.Log.StartOffset ? "it has missed tombstones"
        : null;

    private async Task FindCommonOffsetsAsync(List<LogPair> pairs)
    {
        while (pairs.Count > 0)
        {
            var asked = pairs.ConvertAll(pair => (pair.Source, (long)Math.Min(pair.LastEpoch ?? int.MaxValue, pair.Source.Epoch)));
            var ends = await source.FindEpochEndsAsync(asked);
            var starts = await source.FindOffsetsAsync(pairs.ConvertAll(pair => (pair.Source, OffsetQuery.Earliest)));
            var results = pairs.Zip(ends, starts).ToList();
            foreach (var (pair, end, start) in results)
            {
                if ((end.Problem ?? start.Problem) is { } problem)
                    throw new RetryLaterException(problem);
                if (end.Offset < 0 || end.Epoch > pair.LastEpoch)
                    throw new RetryLaterException($"the source does not know the leader epochs of {pair.Source.Name}");
                var ownEnd = pair.Log.Epochs.Find(one => one.Epoch > end.Epoch)?.StartOffset ?? long.MaxValue;
                pair.CommonOffset = Math.Min(pair.CommonOffset, Math.Min(end.Offset, ownEnd));
                // The source deletes epochs with their records. Nothing then proves that it ever had the local ones.
                if (end.Offset <= start.Offset)
                    pair.CommonOffset = Math.Min(pair.CommonOffset, pair.Log.StartOffset);
            }

            // Each pass asks for an older epoch, so the loop ends.
            pairs = [.. results.Where(one => one.First.LastEpoch < one.Second.Epoch).Select(one => one.First)];
        }
    }

    /// <summary>
    /// Finds records that only the source still has. Expired ones do not count, because each cluster deletes its own segments.
    /// </summary>
    private async Task<string?> FindMissingStartAsync(SavedTopic saved, List<LogPair> pairs)
    {
        const string Reason = "it lacks old records that the source still has";
        if (pairs.FindAll(pair => pair.Log.StartOffset > pair.Saved.StartOffset) is not [_, ..] shorter)
            return null;
        var settings = point.SettingsOf(saved, node.Image, node.Config).Select(one => KeyValuePair.Create(one.Name, one.Value!));
        var config = new TopicConfigs(node.Config, TopicConfigs.NoOverrides.AddRange(settings));
        if (!config.HasPolicy("delete") || config.RetentionMs < 0)
            return Reason;
        var oldestMs = Math.Max(0, node.Time.WallClockMs() - config.RetentionMs);
        var retained = await source.FindOffsetsAsync(shorter.ConvertAll(pair => (pair.Source, oldestMs)));
        if (retained.Find(one => one.Problem is not null) is { } failed)
            throw new RetryLaterException(failed.Problem);
        return shorter.Zip(retained).Any(one => one.Second.Offset >= 0 && one.Second.Offset < one.First.Log.StartOffset) ? Reason : null;
    }

    private sealed class LogPair(StandbyLog log, SavedPartition saved, SourcePartition source)
    {
        public StandbyLog Log { get; } = log;

        public SavedPartition Saved => saved;

        public SourcePartition Source => source;

        /// <summary>An upper bound of the common history, which each step lowers.</summary>
        public long CommonOffset { get; set; } = log.EndOffset;

        /// <summary>The leader epoch of the local record before that offset; null without such a record.</summary>
        public int? LastEpoch => Log.Epochs.FindLast(one => one.StartOffset < CommonOffset)?.Epoch;
    }
}

/// <summary>The changes that let an existing topic follow the source.</summary>
/// <param name="CommonOffsets">The offset at which each partition differs from the source. Later records are saved and discarded.</param>
/// <param name="FullCopyReason">Why the topic must be deleted and copied in full, as a clause; null if a truncation suffices.</param>
internal sealed record RejoinPlan(TopicImage Topic, List<StandbyLog> Logs, List<long> CommonOffsets, string? FullCopyReason)
{
    /// <summary>False if an operator has deleted the topic at the source, so that all of its records are discarded.</summary>
    public bool SavesRecords { get; init; } = true;

    public List<LogOffset> Truncations => [.. LeaderCalls.LogsOf(Topic, index => CommonOffsets[index])];

    /// <summary>The discarded offsets, without the gap that a failover or drill has left.</summary>
    public long DiscardedCount =>
        Logs.Sum(log =>
        {
            var fromOffset = Math.Max(log.StartOffset, CommonOffsets[log.Partition]);
            return log.EndOffset - fromOffset - log.Epochs.Where(epoch => epoch.StartOffset >= fromOffset).Sum(epoch => epoch.GapOffsets);
        });

    /// <summary>Whether some discarded records exist only in the object store, from which they are not saved.</summary>
    public bool DiscardsRemoteRecords => Logs.Exists(log => Math.Max(log.StartOffset, CommonOffsets[log.Partition]) < log.LocalStartOffset);

    /// <summary>Whether the plan deletes records that the source may lack, without saving them.</summary>
    public bool LosesRecords => SavesRecords ? DiscardsRemoteRecords : Logs.Exists(log => log.StartOffset < log.EndOffset);

    /// <summary>Returns whether the logs have records that the source topic neither contains nor has deleted from its start.</summary>
    public bool HasRecordsBeyond(SavedTopic? source) =>
        Logs.Exists(log =>
            Math.Max(CommonOffsets[log.Partition], source?.Partitions.ElementAtOrDefault(log.Partition)?.StartOffset ?? 0) < log.EndOffset
        );
}
