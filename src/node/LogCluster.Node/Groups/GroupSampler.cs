using System.Collections.Concurrent;
using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Settings;
using LogCluster.Rules;
using LogCluster.Rules.Diagnosis;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Groups;

/// <summary>Takes samples of the groups that this node coordinates, with a few requests to each leader. Thread-safe.</summary>
public sealed class GroupSampler(
    GroupCoordinator groups,
    IShareProgress queues,
    MetadataCache metadata,
    LiveConfig config,
    EndOffsets ends,
    TimeProvider time,
    ILogger logger
)
{
    /// <summary>The number of groups that a request reads concurrently. Each may list thousands of partitions.</summary>
    private const int GroupsAtOnce = 16;

    private readonly ResetWatch _resets = new(logger.ReportSkipped);

    /// <summary>
    /// Caches recent lookups of first unread records, so that a stalled group causes no further reads. The key includes the topic id,
    /// because a new topic may reuse a deleted topic's name.
    /// </summary>
    private volatile ConcurrentDictionary<(Uuid? TopicId, LogPosition Position), FirstRecord> _recent = new();

    private volatile ConcurrentDictionary<(Uuid? TopicId, LogPosition Position), FirstRecord> _former = new();

    /// <summary>
    /// Samples groups, omitting those that this node cannot currently serve. It reads committed offsets before high watermarks, so lag is
    /// never negative.
    /// </summary>
    /// <param name="needsRecord">
    /// Selects, by group id and partition, where to look up the first unread record. Other partitions have no age and count as readable.
    /// </param>
    public async Task<List<GroupSample>> SampleAsync(IEnumerable<string> groupIds, Func<string, PartitionSample, bool> needsRecord) =>
        await SampleAsync([.. (await groupIds.Select(ReadAsync).InOrderAsync()).OfType<GroupPositions>()], needsRecord);

    /// <summary>Samples groups in order until their total partition count reaches <c>partitionsMax</c>.</summary>
    public async Task<List<GroupSample>> SampleFirstAsync(IEnumerable<string> groupIds, int partitionsMax)
    {
        var found = new List<GroupPositions>();
        var partitionCount = 0;
        foreach (var some in groupIds.Chunk(GroupsAtOnce).TakeWhile(_ => partitionCount < partitionsMax))
        {
            var groupsRead = (await some.Select(ReadAsync).InOrderAsync()).OfType<GroupPositions>();
            foreach (var group in groupsRead.TakeWhile(_ => partitionCount < partitionsMax))
            {
                found.Add(group);
                partitionCount += group.Partitions.Count;
            }
        }

        return await SampleAsync(found, (_, _) => true);
    }

    private async Task<List<GroupSample>> SampleAsync(List<GroupPositions> found, Func<string, PartitionSample, bool> needsRecord)
    {
        var image = metadata.Current;
        var unplaced = found
            .Where(group => group.States is null)
            .SelectMany(group => _resets.UnplacedOf(group.Id, group.Summary))
            .ToHashSet();
        var logs = await ends.FindAsync(found.SelectMany(group => group.Partitions), new(unplaced, time.MonotonicMs()));
        var retentions = logs
            .Keys.Select(id => id.Topic)
            .Distinct(StringComparer.Ordinal)
            .ToDictionary(
                topic => topic,
                topic => RetentionOf(new(config.Current, image.ConfigsOf(ConfigResource.Topic(topic)))),
                StringComparer.Ordinal
            );
        var wallClockMs = time.WallClockMs();
        var rememberedMs = GroupMemory.RememberedWindows * config.Current.DiagnosisWindowMs;
        var samples = await CountAsync(
            found.ConvertAll(group =>
                group.ToSample(
                    wallClockMs,
                    logs,
                    retentions,
                    group.States is null ? _resets.Update(group.Id, group.Summary, logs, wallClockMs, rememberedMs) : []
                )
            ),
            logs
        );
        await found.Zip(samples, RecordHolesAsync).InOrderAsync();
        var records = await FindRecordsAsync(
            samples
                .SelectMany(group => group.Partitions.Where(partition => needsRecord(group.Group, partition)))
                .Select(PositionOf)
                .OfType<LogPosition>()
        );
        return samples.ConvertAll(group => group with { Partitions = [.. group.Partitions.Select(WithRecord)] });

        PartitionSample WithRecord(PartitionSample partition) =>
            PositionOf(partition) is { } position && records.TryGetValue(position, out var first)
                ? partition.WithFirstRecord(first.Offset < partition.LastStableOffset ? first.TimestampMs : null, wallClockMs)
                : partition;
    }

    /// <summary>Corrects the lags and losses, which are offset differences so far, to the number of records.</summary>
    private async Task<List<GroupSample>> CountAsync(List<GroupSample> samples, IReadOnlyDictionary<TopicPartition, ReadableOffsets> logs)
    {
        var all = samples.SelectMany(group => group.Partitions).ToList();
        var unread = await ends.CountAsync(all.Select(PositionOf).OfType<LogPosition>(), from => logs[from.Partition].End, time);
        var missed = await ends.CountAsync(all.Select(MissedFrom).OfType<LogPosition>(), from => logs[from.Partition].Start, time);
        var jumps = all.Where(one => one.Lag.Skipped is not null).ToLookup(one => SkippedFrom(one)!, one => one.Lag.Skipped!.EndOffset);
        var skipped = await ends.CountAsync(jumps.Select(same => same.Key), from => jumps[from].Max(), time);
        return samples.ConvertAll(group => group with { Partitions = [.. group.Partitions.Select(Counted)] });

        PartitionSample Counted(PartitionSample partition)
        {
            var lag = partition.Lag.WithLossesAtMost(CountOf(missed, MissedFrom(partition)), CountOf(skipped, SkippedFrom(partition)));
            var counted = partition with { Lag = lag };
            return CountOf(unread, PositionOf(partition)) is { } count ? counted.AtMost(count) : counted;
        }

        static long? CountOf(Dictionary<LogPosition, long> counts, LogPosition? from) =>
            from is not null && counts.TryGetValue(from, out var count) ? count : null;

        static LogPosition? MissedFrom(PartitionSample one) =>
            one.Lag is { MissedCount: > 0, Position: { } position } ? new(one.Id, position) : null;

        static LogPosition? SkippedFrom(PartitionSample one) => one.Lag.Skipped is { } jump ? new(one.Id, jump.FromOffset) : null;
    }

    /// <summary>
    /// Stores the holes that a group would seem to have missed after a restart of their leader. Retention keeps adding markers to them, so
    /// a count is stored only if it excludes a loss, or if it has doubled and exceeds the loss.
    /// </summary>
    private Task<ErrorCode> RecordHolesAsync(GroupPositions group, GroupSample sample)
    {
        var holes = (
            from one in sample.Partitions
            where @group.HasStoredPosition(one.Lag) && one.LogStartOffset > one.Lag.Position
            let count = one.LogStartOffset - one.Lag.Position!.Value - one.Lag.MissedCount
            let stored = @group.Summary.HoleCounts.GetValueOrDefault(one.Id)
            where
                one.Lag.Records is not null
                && (one.Lag.MissedCount == 0 ? count > stored : count > Math.Max(one.Lag.MissedCount, 2 * stored))
            select (one.Id, new DeletedHoles(one.Lag.Position!.Value, count))
        ).ToDictionary();
        return holes.Count == 0 ? Task.FromResult(ErrorCode.None) : groups.Offsets.RecordHolesAsync(group.Id, holes);
    }

    /// <summary>Forgets the members' positions of all groups except these.</summary>
    public void KeepOnly(IEnumerable<string> groupIds) => _resets.KeepOnly(groupIds);

    public void ForgetUnused() => (_former, _recent) = (_recent, new());

    private static Retention RetentionOf(TopicConfigs topic) => Retention.Of(topic.Text) with { IsDefault = topic.HasDefaultRetention };

    private static LogPosition? PositionOf(PartitionSample partition) =>
        partition.Lag.FirstUnreadOffset is { } offset ? new(partition.Id, offset) : null;

    /// <summary>
    /// Finds the first unread record at each position, using the cache. A search that found nothing resumes where it stopped.
    /// </summary>
    private async Task<Dictionary<LogPosition, FirstRecord>> FindRecordsAsync(IEnumerable<LogPosition> positions)
    {
        var image = metadata.Current;
        var records = positions
            .Distinct()
            .ToDictionary(
                position => position,
                position =>
                    _recent.GetValueOrDefault(KeyOf(position)) ?? _former.GetValueOrDefault(KeyOf(position)) ?? new(position.Offset, -1)
            );
        var found = await ends.FindFirstAsync(
            records.Where(known => known.Value.TimestampMs < 0).Select(known => known.Key with { Offset = known.Value.Offset })
        );
        foreach (var (position, known) in records.ToList())
            _recent[KeyOf(position)] = records[position] = found.GetValueOrDefault(position with { Offset = known.Offset }, known);
        return records;

        (Uuid?, LogPosition) KeyOf(LogPosition position) => (image.FindTopic(position.Partition.Topic)?.Id, position);
    }

    private async Task<GroupPositions?> ReadAsync(string groupId)
    {
        if (await groups.SummarizeAsync(groupId) is not { } summary)
            return null;
        if (summary.Type == "share")
        {
            var (error, states) = await queues.StatesOfAsync(groupId, asked: null);
            return error == ErrorCode.None ? new(groupId, summary, states.ConvertAll(one => one.Id), states.ToDictionary()) : null;
        }

        var inferred = summary.Uncommitted.Where(one => one.Value.IsEmpty).Select(one => one.Key);
        var read = PartitionLag
            .TopicsOf(summary.Offsets.Keys.Concat(inferred), summary.Members.SelectMany(member => member.Partitions))
            .SelectMany(
                topic => metadata.Current.FindTopic(topic)?.Partitions.Keys ?? [],
                (topic, index) => new TopicPartition(topic, index)
            );
        return new(groupId, summary, [.. read], States: null);
    }

    /// <summary>A group's members and consumption positions, before they are compared with the logs.</summary>
    /// <param name="States">Null unless it is a share group.</param>
    private sealed record GroupPositions(
        string Id,
        GroupSummary Summary,
        List<TopicPartition> Partitions,
        Dictionary<TopicPartition, ShareState>? States
    )
    {
        /// <summary>Returns whether a lag starts at a position that the group coordinator stores, and so may have stored holes.</summary>
        public bool HasStoredPosition(PartitionLag lag) =>
            States is null
            && (lag.Committed is not null || (Summary.Uncommitted.TryGetValue(lag.Partition, out var then) && then.End == lag.Assumed));

        public GroupSample ToSample(
            long wallClockMs,
            IReadOnlyDictionary<TopicPartition, ReadableOffsets> logs,
            Dictionary<string, Retention> retentions,
            Dictionary<TopicPartition, (long? Assumed, SkippedRecords? Skipped)> resets
        )
        {
            var members = Summary.Members.Select(member => new MemberSample(
                member.Id,
                MemberSample.ClientOf(member.Client.ClientId, member.Client.Host),
                member.Partitions
            ));
            if (Partitions.FindAll(id => States?[id].Notes is { IsConsumed: true }) is [_, ..] consumed)
                members = members.Append(new("amqp", "the consumers of the AMQP queue", consumed));
            return new(Id, wallClockMs, [.. members], Partitions.ConvertAll(SampleOf))
            {
                IsRebalancing = GroupSample.IsRebalance(Summary.State),
                IsHeld = Summary.IsHoldEffective,
                ResetAtMs = Summary.ResetAtMs,
                FirstReadAtMs = Summary.FirstReadAtMs,
                ExpectedDelayMs = Partitions.Exists(id => States?[id].Notes is { WaitsForExpiry: true })
                    ? long.MaxValue
                    : Summary.ExpectedDelayMs,
            };

            PartitionSample SampleOf(TopicPartition id)
            {
                var (state, log) = (States?[id], logs.GetValueOrDefault(id));
                var committed = state?.StartOffset ?? Summary.Offsets.GetValueOrDefault(id, -1);
                var (assumed, skipped) = resets.GetValueOrDefault(id);
                var lag = PartitionLag.Of(id, committed < 0 ? null : committed, log?.Start, log?.End, assumed) with { Skipped = skipped };
                if (state is not null)
                    lag = lag.WithoutPossibleMarker();
                if (Summary.HoleCounts.TryGetValue(id, out var holeCount) && HasStoredPosition(lag) && lag.MissedCount >= holeCount)
                    lag = lag.WithLossesAtMost(lag.MissedCount - holeCount, skippedCount: null);
                return new(lag.Without(state?.DoneCount ?? 0), log?.Start ?? -1, log?.StableEnd ?? -1)
                {
                    WaitingCount = state is null ? null : state.Notes?.Waiting ?? 0,
                    UnreadableEndOffset = log?.UnreadableEnd ?? 0,
                    Retention = retentions.GetValueOrDefault(id.Topic, Retention.Forever).For(isQueue: States is not null),
                };
            }
        }
    }
}

/// <summary>
/// Reports the progress of share groups. Unlike committed offsets, their positions are not stored in the group coordinator.
/// </summary>
public interface IShareProgress
{
    /// <summary>
    /// Returns the per-partition share state of a group that this node coordinates. Unknown partitions have <see cref="ShareState.None"/>.
    /// </summary>
    /// <param name="asked">Null for all partitions that have a state.</param>
    Task<ShareProgress> StatesOfAsync(string groupId, IEnumerable<TopicPartition>? asked);
}

/// <summary>A share group's state for each partition. The list is empty on error, unless the error is due to offline partitions.</summary>
public sealed record ShareProgress(ErrorCode Error, List<(TopicPartition Id, ShareState State)> States)
{
    /// <summary>The partitions whose share coordinator cannot be reached. Their states are <see cref="ShareState.None"/>.</summary>
    public HashSet<TopicPartition> Offline { get; init; } = [];
}
