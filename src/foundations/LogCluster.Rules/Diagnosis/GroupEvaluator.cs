namespace LogCluster.Rules.Diagnosis;

/// <summary>Evaluates the status of a group, for both node metrics and logctl. A pure function.</summary>
public static class GroupEvaluator
{
    private const int LoopJoinsMin = 3;

    /// <summary>The minimum ratio of read to write throughput at which a group catches up in a useful time.</summary>
    private const double GainMin = 1.1;

    /// <summary>The multiple of the other partitions' mean traffic at which a partition counts as hot.</summary>
    private const int SkewMin = 3;

    /// <summary>The fraction of the retention limit beyond which unread records count as about to expire.</summary>
    private const double RetentionUsedMax = 0.9;

    /// <summary>The number of windows after the last record during which lag still counts as growing.</summary>
    private const int GrowthWindows = 10;

    /// <summary>
    /// The equivalent of <c>GrowthWindows</c> for queues. Many queues, such as dead-letter queues, have no consumers on purpose.
    /// </summary>
    private const int QueueGrowthWindows = 3;

    /// <summary>Evaluates a group's status from its current sample and its history.</summary>
    /// <param name="memory">The group's history, which already includes the sample.</param>
    public static GroupStatus Judge(GroupSample group, GroupMemory memory)
    {
        var loop = FindLoop(group, memory);
        var owners = group
            .Members.SelectMany(member => member.Partitions, (member, id) => (id, member))
            .DistinctBy(owner => owner.id)
            .ToDictionary();
        var busy = owners
            .Where(owner => group.AtMs - memory.Tracks.GetValueOrDefault(owner.Key)?.WorkedOffAtMs < memory.WindowMs)
            .Select(owner => owner.Value.Id)
            .ToHashSet(StringComparer.Ordinal);
        var sizes = group.Partitions.CountBy(partition => partition.Id.Topic, StringComparer.Ordinal).ToDictionary(StringComparer.Ordinal);
        var partitions = group
            .Partitions.Select(partition =>
                new PartitionCase(
                    group,
                    memory,
                    partition,
                    owners.GetValueOrDefault(partition.Id),
                    busy,
                    loop.Count > 0,
                    sizes[partition.Id.Topic]
                ).Judge()
            )
            .OrderByDescending(status => status.Condition)
            .ThenByDescending(status => status.Sample.Lag.Records)
            .ToList();
        // A long deployment rebalances all the time, too, but new members keep coming.
        var isEndless = group.AtMs - memory.RebalancingSinceMs >= memory.WindowMs && !HasNewMember(group, memory);

        var own = group switch
        {
            { IsHeld: true } => Condition.Held,
            _ when loop.Count > 0 || isEndless => Condition.Rebalancing,
            { Members: [] } => Condition.Stopped,
            { IsRebalancing: false } when owners.Count > 0 && group.Members.Any(member => member.Partitions.Count == 0) =>
                Condition.IdleMembers,
            _ => Condition.Healthy,
        };
        return new(group, partitions.Select(status => status.Condition).Append(own).Max(), partitions)
        {
            Culprit = loop is [var first, ..] ? first.Client : memory.Awaited,
            JoinCount = loop.Count,
            SinceMs = loop.Count > 0 ? loop[0].AtMs : memory.RebalancingSinceMs ?? 0,
        };
    }

    private static bool HasNewMember(GroupSample group, GroupMemory memory) =>
        memory.Joins is [.., var last] && group.AtMs - last.AtMs < memory.WindowMs;

    /// <summary>
    /// Detects a client in a rejoin loop, and returns its joins. Such a client keeps rejoining far more often than its member count
    /// explains.
    /// </summary>
    private static List<ClientJoin> FindLoop(GroupSample sample, GroupMemory memory) =>
        (
            from joins in memory.Joins.GroupBy(one => one.Client, (_, same) => same.ToList(), StringComparer.Ordinal)
            where joins.Count >= LoopJoinsMin + Math.Max(0, sample.Members.Count(member => member.Client == joins[0].Client) - 1)
            where sample.AtMs - joins[^1].AtMs < Math.Max(memory.WindowMs, 2 * (joins[^1].AtMs - joins[^2].AtMs))
            select joins
        ).MaxBy(joins => joins.Count) ?? [];

    private sealed class PartitionCase(
        GroupSample group,
        GroupMemory memory,
        PartitionSample partition,
        MemberSample? member,
        HashSet<string> busyMembers,
        bool isInLoop,
        int partitionCount
    )
    {
        private readonly LagTrack _track = memory.Tracks.GetValueOrDefault(partition.Id, LagTrack.Untracked);

        private bool HasReader => member is not null || group.IsRebalancing || isInLoop;

        private bool IsNearDeletion =>
            partition is { HasReadable: true, Lag.HasPosition: true }
            && (
                (partition.Retention.Ms >= 0 && partition.Lag.LagSeconds * 1000 > partition.Retention.Ms * RetentionUsedMax)
                || (
                    partition is { Retention.HasSizeLimit: true, LogStartOffset: > 0 }
                    && partition.EndOffset - partition.Lag.Progress > (partition.EndOffset - partition.LogStartOffset) * RetentionUsedMax
                )
            );

        public PartitionStatus Judge()
        {
            var condition = partition.Lag switch
            {
                _ when group.Group.StartsWith(GroupSample.RedrivePrefix, StringComparison.Ordinal) => Condition.Stopped,
                // The members no longer subscribe to this topic.
                _ when !HasReader && group is { Members.Count: > 0, IsHeld: false } => Condition.Stopped,
                { Records: null } => Condition.Unknown,
                _ when _track.Loss is not null || partition.Lag.Skipped is not null => Condition.LostRecords,
                { IsBeyondEnd: true } => Condition.BeyondEnd,
                _ when IsNearDeletion && (group.IsHeld || (_track.Marks is [var first, ..] && IsOld(first))) => Condition.Expiring,
                _ when group.IsHeld => Condition.Held,
                _ => OfProgress(),
            };
            return new(partition, condition, member)
            {
                StillSinceMs = _track.Marks is [.., var last] ? last.AtMs : null,
                ReadPerSecond = Rate(mark => mark.Position),
                WrittenPerSecond = Rate(mark => mark.EndOffset),
                LostCount = _track.Loss?.Count ?? 0,
            };
        }

        private Condition OfProgress()
        {
            if (_track.Marks is [])
                return !_track.KeptUp ? Condition.Waiting
                    : HasReader ? Condition.Healthy
                    : Condition.Stopped;
            if (IsOld(_track.Marks[^1]))
                return OfStandstill();
            // Consumers that assign partitions themselves commit without being members.
            if (!HasReader && _track.Marks is [_])
                return Condition.Stopped;
            var written = Rate(mark => mark.EndOffset);
            if (Rate(mark => mark.Position) > written * GainMin)
                return Condition.CatchingUp;
            if (IsOld(_track.Marks[0]))
                return written * (partitionCount - 1) > SkewMin * (Rate(mark => mark.TopicEndOffset) - written)
                    ? Condition.Skewed
                    : Condition.TooSlow;
            return _track.KeptUp || partition.Lag.LagSeconds * 1000 < memory.WindowMs ? Condition.Healthy : Condition.Behind;
        }

        private Condition OfStandstill()
        {
            if (_track.IsBlocked)
                return HasReader ? Condition.OpenTransaction : Condition.Stopped;
            if (HasReader && partition.Lag.FirstUnreadOffset < partition.UnreadableEndOffset)
                return Condition.WaitsForBucket;
            // A client may have another id or address after each restart.
            var restarts = memory.Joins.Where(one => one.AtMs > _track.Marks[^1].AtMs).ToList();
            if (isInLoop || (restarts.Count >= LoopJoinsMin && restarts[^1].AtMs - restarts[0].AtMs >= memory.WindowMs))
                return Condition.Crashing;
            // Clients work off one partition after the other, so this one may only wait for its turn.
            var awaitsTurn = member is not null && busyMembers.Contains(member.Id);
            if (HasReader)
                return awaitsTurn || HasNewMember(group, memory) ? Condition.Behind : Condition.Stuck;
            var windows = partition.WaitingCount is null ? GrowthWindows : QueueGrowthWindows;
            var grows = _track.GrownAtMs > 0 && group.AtMs - _track.GrownAtMs < windows * memory.WindowMs;
            return group.Members.Count == 0 && grows && partition.Lag.HasPosition ? Condition.NoMembers : Condition.Stopped;
        }

        private bool IsOld(LagMark mark) => group.AtMs - mark.AtMs >= memory.WindowMs;

        private double? Rate(Func<LagMark, long> of) =>
            _track.Marks is [var first, .., var last] && !IsOld(last)
                ? (of(last) - of(first)) * 1000.0 / Math.Max(1, last.AtMs - first.AtMs)
                : null;
    }
}
