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
/// that topic is blocked, or has been failing for half the lag limit. Such a topic keeps the records of its previous entry, unless a disk
/// is nearly full.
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

    private long _dueMs;

    /// <summary>The monotonic time from which sync points may use the link again. They get at most half of the throttle.</summary>
    private long _throttledUntilMs = long.MinValue;

    /// <summary>The newest point from the source, against which the status measures the lag. Any thread may read it.</summary>
    public IndexedPoint? Latest { get; private set; }

    /// <summary>The monotonic time at which the next round is due.</summary>
    public long DueMs => Math.Max(_dueMs, _throttledUntilMs);

    private StandbyState State => source.Client.State;

    /// <summary>Runs a round. Returns null if it has stored a point with all topics, and otherwise a topic's problem.</summary>
    public async Task<string?> RunAsync(TakeSyncPointRequest request)
    {
        (var failingSinceMs, _failingSinceMs, _dueMs) = (_failingSinceMs, [with(StringComparer.Ordinal)], node.MonotonicMs + IntervalMs);
        var before = await Assessment.TakeAsync(node, State, store);
        var (timeMs, startMs) = (node.Time.WallClockMs(), node.MonotonicMs);
        var point = await TakePointAsync(request, before.Stored);
        // One slow snapshot must not delay the next sync point, and no number of them may make it late.
        (var previousMs, _snapshotMs) = (_snapshotMs, node.MonotonicMs - startMs);
        _dueMs = startMs + Math.Max(IntervalMs, Math.Min(DutyCycle * Math.Min(previousMs, _snapshotMs), State.LagMs / 4));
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
        if (State.Role == StandbyRole.Following && !behind.TrueForAll(topic => MayStayBehind(topic.Name, before.Stored)))
            point = await OmitDeletedAsync(point, behind);
        behind.RemoveAll(topic => point.Find(topic.Name) is null);
        if (behind.TrueForAll(topic => MayStayBehind(topic.Name, before.Stored)))
            await StoreAsync(point, before.Stored, startMs);
        return behind.Select(topic => $"{topic.Name} is behind, because {BlockOf(topic.Name) ?? topic.Problem}").FirstOrDefault();
    }

    private async Task<IndexedPoint> TakePointAsync(TakeSyncPointRequest request, IndexedPoint? previous)
    {
        request.StandbyClusterId = node.Services.ClusterId;
        var point = await source.TakePointAsync(request, previous?.Sync);
        if (State.BytesPerSecond == long.MaxValue)
            return new(point);
        var bytes = source.DeltaBytes ?? VersionPrefix.Encode(point).Length;
        node.Throttle.Charge(bytes);
        _throttledUntilMs = Math.Max(_throttledUntilMs, node.MonotonicMs) + (2 * 1_000L * bytes / State.BytesPerSecond);
        return new(point);
    }

    /// <summary>
    /// Removes the topics that are behind because the source has deleted them since the point. Their records can never be copied, so
    /// short-lived queues would otherwise prevent every sync point. Only a later point tells a deletion from a failure.
    /// </summary>
    private async Task<IndexedPoint> OmitDeletedAsync(IndexedPoint point, List<SavedTopic> behind)
    {
        var later = await TakePointAsync(new(), point);
        var deletedIds = behind.Select(topic => topic.Id).Except(later.TopicIds).ToHashSet();
        if (deletedIds.Count == 0 || later.HasLostMetadataSince(point) || !later.SharesTopicsWith(point))
            return point;
        var sync = StandbyContext.CopyOf(point.Sync);
        sync.Point.Topics.RemoveAll(topic => deletedIds.Contains(topic.Id));
        var remaining = new IndexedPoint(sync);
        await new TopicFollower(node, source.Client, remaining, stop).FollowDeletionsAsync();
        return remaining;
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

    private async Task StoreAsync(IndexedPoint point, IndexedPoint? previous, long monotonicMs)
    {
        var merged = Merge(point, previous);
        await store.WriteAsync(State, merged, monotonicMs);
        var (image, leaders) = (node.Image, new LeaderCalls(node, State));
        var full = point.Topics.TrueForAll(topic => topic.TimeMs == point.TimeMs) ? [] : await leaders.FindFullBrokersAsync();
        await leaders.ReleaseAsync([
            .. from topic in point.Topics
            let copy = image.FindTopic(topic.Name)
            where copy is not null
            from saved in topic.Partitions
            where topic.TimeMs == point.TimeMs || NeedsRoom(topic, copy.Partitions.GetValueOrDefault(saved.Index))
            select new LogOffset
            {
                TopicId = copy.Id,
                Partition = saved.Index,
                Offset = LeaderCalls.FinalOffsetOf(saved),
                StartOffset = saved.StartOffset,
            },
        ]);
        await node.SelectedBy(State)
            .Where(topic => merged.Find(topic.Name) is null && IsExpired(topic.Name, image))
            .ForEachAsync(TopicChanges.ChangesAtOnce, topic => new TopicChanges(node, State, image).DeleteAsync(topic.Name));

        // A topic that is behind can catch up only if it deletes and compacts like its source. No promotion truncates it now.
        bool NeedsRoom(SavedTopic topic, PartitionImage? partition) =>
            partition?.Replicas.Any(full.Contains) == true
            && TopicCopy.CurrentOf(topic.Name, image) is { Phase: CopyPhase.Following } following
            && following.SourceId == topic.Id;
    }
}
