using System.Globalization;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Sources;
using LogCluster.Standby.Steps;

namespace LogCluster.Standby.Following;

/// <summary>
/// Stores one sync point per round, within one standby epoch. Only the coordinator's loop runs rounds.
/// <code>
/// 1. take      a sync point from the source
/// 2. follow    its topics, partitions and settings
/// 3. wait      until the logs contain its records
/// 4. store     the point, in which a topic that stays behind repeats its previous entry and offsets
/// 5. release   what only the previous point required: old records, and the copies of deleted topics
/// </code>
/// A point with a topic that is behind weakens a failover, and a dying source produces exactly such points. It is therefore stored only if
/// that topic is blocked, or has been failing for half the lag limit.
/// </summary>
internal sealed class SyncRounds(StandbyContext node, SourceCluster source, PointStore store, CancellationToken stop)
{
    private const int IntervalMs = 2_000;

    /// <summary>Taking sync points may occupy the source for one part of this many.</summary>
    private const int DutyCycle = 10;

    private const long DeletedCopyMs = TimeSpan.MillisecondsPerDay;

    /// <summary>The monotonic time since which each topic has been behind in every round.</summary>
    private Dictionary<string, long> _failingSinceMs = [with(StringComparer.Ordinal)];

    /// <summary>The duration of the last snapshot.</summary>
    private long _snapshotMs;

    /// <summary>The newest point from the source, against which the status measures the lag. Any thread may read it.</summary>
    public IndexedPoint? Latest { get; private set; }

    /// <summary>The monotonic time at which the next round is due.</summary>
    public long DueMs { get; private set; }

    private StandbyState State => source.Client.State;

    /// <summary>Runs a round. Returns null if it has stored a point with all topics, and otherwise a topic's problem.</summary>
    public async Task<string?> RunAsync(TakeSyncPointRequest request)
    {
        (var failingSinceMs, _failingSinceMs, DueMs) = (_failingSinceMs, [with(StringComparer.Ordinal)], node.MonotonicMs + IntervalMs);
        var before = await Assessment.TakeAsync(node, State, store);
        var (timeMs, startMs) = (node.Time.WallClockMs(), node.MonotonicMs);
        request.StandbyClusterId = node.Services.ClusterId;
        var point = new IndexedPoint(await source.TakePointAsync(request, before.Stored?.Sync));
        // One slow snapshot must not delay the next sync point, and no number of them may make it late.
        (var previousMs, _snapshotMs) = (_snapshotMs, node.MonotonicMs - startMs);
        DueMs = startMs + Math.Max(IntervalMs, Math.Min(DutyCycle * Math.Min(previousMs, _snapshotMs), State.LagMs / 4));
        // Equal times mean that a topic is current, so a clock that goes back must not repeat one.
        while (before.Stored?.Topics.Exists(topic => topic.TimeMs == timeMs) == true)
            timeMs--;
        (point.Sync.Point.TimeMs, Latest) = (timeMs, point);
        await new TopicFollower(node, source.Client, point, stop).RunAsync(before.Stored);
        await CreateInternalTopicsAsync(point);
        await new PointWaiter(node, State, point, before, stop).RunAsync();

        // Only the stored point then has the queues, users and offsets that belong to the blocked topics.
        if (point.HasLostMetadataSince(before.Stored) && node.SelectedBy(State).Exists(topic => BlockOf(topic.Name) is not null))
            throw new PermanentFailureException("the source has returned to older metadata; fail over, or resync the blocked topics");
        var behind = point.Topics.FindAll(topic => topic.TimeMs != timeMs);
        Invariant.Check(behind.TrueForAll(topic => topic.Problem.Length > 0));
        _failingSinceMs = behind.ToDictionary(
            topic => topic.Name,
            topic => failingSinceMs.GetValueOrDefault(topic.Name, node.MonotonicMs),
            StringComparer.Ordinal
        );
        if (behind.TrueForAll(topic => MayStayBehind(topic.Name, before.Stored)))
            await StoreAsync(Merge(point, before.Stored), startMs);
        return behind.Select(topic => $"{topic.Name} is behind, because {BlockOf(topic.Name) ?? topic.Problem}").FirstOrDefault();
    }

    private string? BlockOf(string topic) =>
        TopicCopy.CurrentOf(topic, node.Image) is { Phase: CopyPhase.Blocked } copy ? copy.Detail : null;

    private bool MayStayBehind(string topic, IndexedPoint? stored) =>
        State.Role == StandbyRole.Following
        && (
            BlockOf(topic) is not null
            || node.MonotonicMs - _failingSinceMs[topic] >= State.LagMs / 2
            || (stored?.Find(topic) is { } old && old.TimeMs != stored.TimeMs)
        );

    /// <summary>Creates the topics that a promotion writes to, so that a wrong replication factor shows before a disaster.</summary>
    private async Task CreateInternalTopicsAsync(IndexedPoint point)
    {
        var hasQueues = point.Sync.Point.Shares.Count > 0;
        if ((hasQueues || point.Sync.Point.Positions.Count > 0) && await node.Services.OffsetsTopic.FindOrCreateAsync() is null)
            throw new RetryLaterException($"{SystemTopic.Offsets.Name} cannot be created");
        if (hasQueues && await node.ShareStateTopic.FindOrCreateAsync() is null)
            throw new RetryLaterException($"{SystemTopic.ShareState.Name} cannot be created");
        if (point.Selection.Queues.Count > 0)
            await Definitions.OpenTopologyAsync(node);
    }

    /// <summary>Returns the point to store. Topics that are behind or deleted keep their previous entries and offsets.</summary>
    private IndexedPoint Merge(IndexedPoint point, IndexedPoint? stored)
    {
        var (sync, previous) = (StandbyContext.CopyOf(point.Sync), stored?.Sync.Point ?? new());
        var (merged, current) = (sync.Point, sync.Point.Topics.FindAll(topic => topic.TimeMs == point.TimeMs));
        var kept = previous
            .Topics.Where(topic => topic.TimeMs >= 0 && point.Find(topic.Name)?.TimeMs != point.TimeMs)
            .Where(topic => TopicCopy.CurrentOf(topic.Name, node.Image)?.SourceId == topic.Id && !IsExpired(topic.Name, node.Image))
            .ToList();
        kept = StandbyContext.CopyOf(new RestorePoint { Topics = kept }).Topics;
        kept.ForEach(topic => topic.Problem = point.Find(topic.Name)?.Problem ?? "");
        merged.Positions = [.. PositionsOf(merged, current), .. PositionsOf(previous, kept)];
        merged.Shares = [.. SharesOf(merged, current), .. SharesOf(previous, kept)];
        merged.Topics = [.. kept.UnionBy(merged.Topics, topic => topic.Name, StringComparer.Ordinal)];
        return new(sync);

        static IEnumerable<SavedPosition> PositionsOf(RestorePoint point, List<SavedTopic> topics) =>
            point.Positions.Join(
                topics,
                position => position.Topic,
                topic => topic.Name,
                (position, _) => position,
                StringComparer.Ordinal
            );

        static IEnumerable<SavedShare> SharesOf(RestorePoint point, List<SavedTopic> topics) =>
            point.Shares.Join(topics, share => share.TopicId, topic => topic.Id, (share, _) => share);
    }

    private bool IsExpired(string topic, MetadataImage image) =>
        TopicCopy.CurrentOf(topic, image) is { Phase: CopyPhase.Deleted } copy
        && long.TryParse(copy.Detail, CultureInfo.InvariantCulture, out var deletedMs)
        && (node.IsOfQueue(topic) || node.Clock.RetentionMs - deletedMs > DeletedCopyMs);

    private async Task StoreAsync(IndexedPoint point, long monotonicMs)
    {
        await store.WriteAsync(State, point, monotonicMs);
        var image = node.Image;
        await new LeaderCalls(node, State).ReleaseAsync([
            .. from topic in point.Topics
            where topic.TimeMs == point.TimeMs && image.Topics.ContainsKey(topic.Name)
            from saved in topic.Partitions
            select new LogOffset
            {
                TopicId = image.Topics[topic.Name].Id,
                Partition = saved.Index,
                Offset = LeaderCalls.FinalOffsetOf(saved),
                StartOffset = saved.StartOffset,
            },
        ]);
        await node.SelectedBy(State)
            .Where(topic => point.Find(topic.Name) is null && IsExpired(topic.Name, image))
            .ForEachAsync(TopicChanges.ChangesAtOnce, topic => new TopicChanges(node, State, image).DeleteAsync(topic.Name));
    }
}
