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
    /// An offset client that accepts a stalled high watermark. Full disks stall the high watermark until a trim frees them, so the trim
    /// cannot wait for it.
    /// </summary>
    private readonly OffsetClient _offsets = new(admin.Cluster) { AcceptsStalledEnd = true };

    /// <summary>Plans deleting the records before a position in each partition.</summary>
    /// <param name="to">The first record to keep.</param>
    public async Task<TrimPlan> PlanAsync(IReadOnlyCollection<TopicPartition> partitions, OffsetPosition to) =>
        await PlanAsync(await new RecordClient(admin.Cluster, _offsets).ResolveAsync(to, partitions));

    /// <summary>
    /// Plans deleting the records below the given offsets. Refuses an offset beyond the end of its log, which is more likely a typo than a
    /// wish to delete everything.
    /// </summary>
    public async Task<TrimPlan> PlanAsync(SortedDictionary<TopicPartition, long> targets)
    {
        var ends = await _offsets.FindAsync(targets.Keys, OffsetClient.Latest);
        var starts = await _offsets.FindAsync(targets.Keys, OffsetClient.Earliest);
        foreach (var (id, target) in targets)
        {
            if (target > ends[id].Offset)
                throw new AdminException($"Offset {target} is outside of {id}, whose log ends at {ends[id].Offset}.");
        }

        var topics = targets.Keys.Select(id => id.Topic).ToHashSet(StringComparer.Ordinal);
        // A log start offset never moves back.
        return new([.. targets.Keys.Select(id => new OffsetMove(id, starts[id].Offset, Math.Max(starts[id].Offset, targets[id])))])
        {
            GroupWarnings = await CheckGroupsAsync(
                targets
                    .Where(one => one.Value > starts[one.Key].Offset && (one.Value < ends[one.Key].Offset || !ends[one.Key].IsStalledEnd))
                    .ToDictionary()
            ),
            Stalled = [.. targets.Keys.Where(id => ends[id].IsStalledEnd && targets[id] == ends[id].Offset)],
            Queues = (await new ManagementClient(admin.Cluster).StorageAsync()).FindAll(queue => topics.Contains(queue.Topic)),
        };
    }

    /// <summary>Trims as many partitions as it can, and moves the running groups that it overtakes to the new log start offsets.</summary>
    public async Task<TrimResult> ApplyAsync(TrimPlan plan)
    {
        var starts = plan.Moves.ToDictionary(move => move.Partition, move => move.To!.Value);
        var groups = plan.GroupWarnings.OfType<PlanWarning.GroupMoved>().Select(one => new OvertakenGroup(admin, one.Group)).ToList();
        TrimResult result;
        try
        {
            await Task.WhenAll(groups.Select(group => group.PauseAsync()));
            result = new(starts.Count, await admin.Topics.TrimAsync(new(starts)));
            var trimmed = starts.ExceptBy(result.Failed.Keys, start => start.Key).ToDictionary();
            await Task.WhenAll(groups.Select(group => group.MoveAsync(trimmed)));
        }
        finally
        {
            await Task.WhenAll(groups.Select(group => group.ResumeAsync()));
        }

        return result with
        {
            GroupProblems = [.. groups.SelectMany(group => group.Problems)],
        };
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
            return groups
                .Zip(await admin.Commits.OfAsync(groups))
                .Where(group => group.Second.Any(one => one.Value.Offset >= 0 && one.Value.Offset < starts.GetValueOrDefault(one.Key)))
                .Select(
                    PlanWarning (group) =>
                        group.First.IsRocketMq ? new PlanWarning.GroupContinuesAtStart(group.First.Group)
                        : group.First.IsActive ? new PlanWarning.GroupMoved(group.First.Group)
                        : new PlanWarning.GroupOvertaken(group.First.Group)
                );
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

    public IReadOnlyList<PlanWarning> Warnings =>
        Stalled.Count == 0 ? Deletions : [.. Deletions, new PlanWarning.UncommittedRecordsRemain(Stalled)];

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

    /// <summary>The partitions whose trim ends at a stalled high watermark.</summary>
    internal IReadOnlyList<TopicPartition> Stalled { get; init; } = [];
}

/// <summary>The result of a trim: the number of partitions attempted, and the error for each failed partition.</summary>
public sealed record TrimResult(int PartitionCount, IReadOnlyDictionary<TopicPartition, string> Failed)
{
    internal IReadOnlyList<string> GroupProblems { get; init; } = [];

    public void RequireComplete()
    {
        if (Failed.Count + GroupProblems.Count == 0)
            return;
        var outcome =
            Failed.Count == 0
                ? "The records are deleted."
                : $"Could not trim {Failed.Count} of {Plural.Of(PartitionCount, "partition")}: {Failed.Values.First()}.";
        throw new AdminException(string.Join(' ', GroupProblems.Prepend(outcome)));
    }
}
