using System.Collections.ObjectModel;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Positions;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Operations;

/// <summary>Deletes the oldest records of partitions, by moving their log start offsets forward.</summary>
public sealed class TopicTrim(AdminClient admin)
{
    /// <summary>
    /// Also finds the records above a stalled high watermark. Full disks stall it, and stay full while their segments contain such records.
    /// </summary>
    private readonly OffsetClient _offsets = new(admin.Cluster) { IncludesUncommitted = true };

    /// <summary>Plans deleting the records before a position in each partition.</summary>
    /// <param name="to">The first record to keep.</param>
    public async Task<TrimPlan> PlanAsync(IReadOnlyCollection<TopicPartition> partitions, OffsetPosition to)
    {
        // Read the epochs before the targets, so that a leader elected in between counts as new.
        var ends = await _offsets.FindAsync(partitions, OffsetClient.Latest);
        var targets = await new RecordClient(admin.Cluster, _offsets).ResolveAsync(to, partitions);
        var uncommitted = ends.Where(end =>
            targets[end.Key] > end.Value.StalledHighWatermark && (to is not OffsetPosition.At at || at.Offset <= end.Value.Offset)
        );
        return await PlanAsync(targets, uncommitted.ToDictionary(end => end.Key, end => new LeaderEpoch(end.Value.LeaderEpoch)));
    }

    /// <summary>
    /// Plans deleting the records below the given offsets. Refuses an offset beyond the end of its log, which is more likely a typo than a
    /// wish to delete everything.
    /// </summary>
    /// <param name="previewed">The <see cref="TrimPlan.Uncommitted"/> partitions of the preview that returned these offsets.</param>
    public async Task<TrimPlan> PlanAsync(
        SortedDictionary<TopicPartition, long> targets,
        IReadOnlyDictionary<TopicPartition, LeaderEpoch>? previewed = null
    )
    {
        var ends = await _offsets.FindAsync(targets.Keys, OffsetClient.Latest);
        var starts = await _offsets.FindAsync(targets.Keys, OffsetClient.Earliest);
        previewed ??= ReadOnlyDictionary<TopicPartition, LeaderEpoch>.Empty;
        foreach (var (id, target) in targets.Where(one => !previewed.ContainsKey(one.Key)))
        {
            if (target > ends[id].Offset)
                throw new AdminException($"Offset {target} is outside of {id}, whose log ends at {ends[id].Offset}.");
            if (target > ends[id].CommittedOffset)
                throw new AdminException($"{id} has uncommitted records below offset {target} that were not previewed. Repeat the trim.");
        }

        var topics = targets.Keys.Select(id => id.Topic).ToHashSet(StringComparer.Ordinal);
        // A log start offset never moves back.
        return new([.. targets.Keys.Select(id => new OffsetMove(id, starts[id].Offset, Math.Max(starts[id].Offset, targets[id])))])
        {
            GroupWarnings = await CheckGroupsAsync(targets.Where(one => one.Value > starts[one.Key].Offset).ToDictionary()),
            Uncommitted = previewed.Where(one => targets[one.Key] > starts[one.Key].Offset).ToDictionary(),
            Queues = (await new ManagementClient(admin.Cluster).StorageAsync()).FindAll(queue => topics.Contains(queue.Topic)),
        };
    }

    /// <summary>
    /// Trims as many partitions as it can, and moves the running groups that it overtakes to the new log start offsets. Waits up to the
    /// cluster timeout for uncommitted records to be committed.
    /// </summary>
    public async Task<TrimResult> ApplyAsync(TrimPlan plan)
    {
        var targets = plan.Moves.ToDictionary(move => move.Partition, move => move.To!.Value);
        var committed = targets.ExceptBy(plan.Uncommitted.Keys, target => target.Key).ToDictionary();
        var groups = plan.GroupWarnings.OfType<PlanWarning.GroupMoved>().Select(one => new OvertakenGroup(admin, one.Group)).ToList();
        var errors = await DeleteAsync(committed, groups);
        var uncommitted = new UncommittedTrim(
            admin,
            _offsets,
            plan.Uncommitted.ToDictionary(one => one.Key, one => new OffsetAndEpoch(targets[one.Key], one.Value)),
            starts => DeleteAsync(starts, groups)
        );
        await uncommitted.RunAsync();
        var failed = new SortedDictionary<TopicPartition, string>(uncommitted.Failed);
        var unconfirmed = await ConfirmUnchangedAsync(plan);
        foreach (var (id, error) in errors.Concat(unconfirmed))
            failed[id] = TopicClient.DescribeTrimError(error);
        var attemptCount = targets.Count + unconfirmed.Count;
        return new(attemptCount, committed.ExceptBy(errors.Keys, start => start.Key).Concat(uncommitted.Starts).ToDictionary(), failed)
        {
            HasTimedOut = uncommitted.HasTimedOut,
            GroupProblems = [.. groups.SelectMany(group => group.Problems)],
        };
    }

    /// <summary>
    /// Repeats the deletion where the log already starts at the target, and returns the errors. An earlier trim may have hidden those
    /// records, and then failed to checkpoint that on all replicas.
    /// </summary>
    private async Task<Dictionary<TopicPartition, ErrorCode>> ConfirmUnchangedAsync(TrimPlan plan)
    {
        var starts = plan
            .Partitions.Where(move => move.From > 0 && move.To == move.From)
            .ToDictionary(move => move.Partition, move => move.To!.Value);
        // A topic that rejects trims has had none.
        return (await admin.Topics.TrimAsync(new(starts))).Where(error => error.Value != ErrorCode.PolicyViolation).ToDictionary();
    }

    /// <summary>Deletes the records below committed offsets, and returns the errors. The groups are paused only meanwhile.</summary>
    private async Task<SortedDictionary<TopicPartition, ErrorCode>> DeleteAsync(
        Dictionary<TopicPartition, long> starts,
        List<OvertakenGroup> groups
    )
    {
        if (starts.Count == 0)
            return [];
        try
        {
            await Task.WhenAll(groups.Select(group => group.PauseAsync()));
            var errors = await admin.Topics.TrimAsync(new(starts));
            var trimmed = starts.ExceptBy(errors.Keys, start => start.Key).ToDictionary();
            await Task.WhenAll(groups.Select(group => group.MoveAsync(trimmed)));
            return errors;
        }
        finally
        {
            await Task.WhenAll(groups.Select(group => group.ResumeAsync()));
        }
    }

    /// <summary>Finds the visible consumer groups whose committed offsets are below the new log start offsets.</summary>
    private async Task<List<PlanWarning>> CheckGroupsAsync(Dictionary<TopicPartition, long> starts)
    {
        if (starts.Count == 0)
            return [];
        // A trim frees full disks, so an offline coordinator must not fail it.
        var (warnings, gaps) = await admin.Cluster.WithGapsAsync(async () =>
        {
            var groups = (await admin.Groups.DescribeVisibleAsync()).Groups.FindAll(group => !group.IsQueue);
            var overtaken = groups
                .Zip(await admin.Commits.OfAsync(groups))
                .Where(group => group.Second.Any(one => one.Value.Offset >= 0 && one.Value.Offset < starts.GetValueOrDefault(one.Key)))
                .ToLookup(group => group.First.IsRocketMq || group.First.IsActive, group => group.First);
            var found = overtaken[true]
                .Select(
                    PlanWarning (group) =>
                        group.IsRocketMq ? new PlanWarning.GroupContinuesAtStart(group.Group) : new PlanWarning.GroupMoved(group.Group)
                )
                .ToList();
            if (overtaken[false].Any())
                found.Add(new PlanWarning.GroupOvertaken([.. overtaken[false].Select(group => group.Group)]));
            return found;
        });
        return
        [
            .. warnings,
            .. gaps
                .OfflineStates.Where(state => state.Kind == OfflineKind.Groups)
                .Select(state => new PlanWarning.GroupsOffline(state.Name)),
        ];
    }
}

/// <summary>The log start offset of each selected partition before and after a trim.</summary>
public sealed record TrimPlan(IReadOnlyList<OffsetMove> Partitions)
{
    /// <summary>The partitions that lose records.</summary>
    public IReadOnlyList<OffsetMove> Moves { get; } = [.. Partitions.Where(move => move.To > move.From)];

    /// <summary>The partitions that also lose uncommitted records, with the leader epoch of the last of those records.</summary>
    public IReadOnlyDictionary<TopicPartition, LeaderEpoch> Uncommitted { get; internal init; } =
        ReadOnlyDictionary<TopicPartition, LeaderEpoch>.Empty;

    public IReadOnlyList<PlanWarning> Warnings =>
        Uncommitted.Count == 0 ? Deletions : [.. Deletions, new PlanWarning.UncommittedRecordsDeleted([.. Uncommitted.Keys])];

    private IReadOnlyList<PlanWarning> Deletions =>
        Moves.Count == 0
            ? []
            :
            [
                new PlanWarning.RecordsDeleted(Moves.Sum(move => move.To - move.From ?? 0), Moves.Count),
                .. Queues.Select(queue => new PlanWarning.TopicOfQueue(queue, IsDeleted: false)),
                .. GroupWarnings,
            ];

    internal IReadOnlyList<PlanWarning> GroupWarnings { get; init; } = [];

    internal IReadOnlyList<AmqpQueueStorage> Queues { get; init; } = [];
}

/// <summary>The result of a trim.</summary>
/// <param name="PartitionCount">The number of partitions attempted.</param>
/// <param name="Starts">The new log start offsets. They are lower than planned where uncommitted records remain or were truncated.</param>
/// <param name="Failed">The error for each failed partition.</param>
public sealed record TrimResult(
    int PartitionCount,
    IReadOnlyDictionary<TopicPartition, long> Starts,
    IReadOnlyDictionary<TopicPartition, string> Failed
)
{
    /// <inheritdoc cref="UncommittedTrim.HasTimedOut"/>
    internal bool HasTimedOut { get; init; }

    internal IReadOnlyList<string> GroupProblems { get; init; } = [];

    public void RequireComplete()
    {
        if (Failed.Count + GroupProblems.Count == 0)
            return;
        var outcome =
            Failed.Count == 0
                ? "The records are deleted."
                : $"Could not trim {Failed.Count} of {Plural.Of(PartitionCount, "partition")}: {Failed.Values.First()}.";
        if (HasTimedOut)
            outcome +=
                " Too few replicas are in sync; repeat the trim when the followers have caught up. If their disks stay full, set the "
                + "topic's min.insync.replicas to 1, repeat the trim, and restore the setting.";
        throw new AdminException(string.Join(' ', GroupProblems.Prepend(outcome)));
    }
}
