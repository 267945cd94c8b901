using System.Text;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Positions;
using LogCluster.Admin.Search;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Operations;

/// <summary>
/// Moves the committed offsets of a group. An empty selection means every partition with a commit. A new group is created by its first
/// offsets.
/// </summary>
public sealed class OffsetReset(AdminClient admin, string group)
{
    public async Task<OffsetPlan> PlanAsync(IReadOnlyCollection<TopicPartition> selected, OffsetPosition to) =>
        await PlanAsync(await admin.Records.ResolveAsync(to, await SelectAsync(selected)));

    /// <summary>
    /// Plans a reset to the given offsets. Refuses an offset outside of its log, where members would fall back to their
    /// <c>auto.offset.reset</c>.
    /// </summary>
    public async Task<OffsetPlan> PlanAsync(IReadOnlyDictionary<TopicPartition, long> wanted)
    {
        var logs = await admin.Records.OpenAsync([.. wanted.Keys], isCommittedOnly: false);
        foreach (var (id, offset) in wanted)
        {
            if (offset < logs.Positions[id] || offset > logs.Ends[id])
                throw new AdminException($"Offset {offset} is outside of {id}, whose log is from {logs.Positions[id]} to {logs.Ends[id]}.");
        }

        var committed = await admin.Commits.FetchAsync(group);
        return await OffsetPlan.OfAsync(admin, group, wanted.Keys.Order().Select(id => OffsetMove.Between(committed, id, wanted[id])));
    }

    /// <summary>Plans shifting the group's offsets by a signed number of records, clamped to the bounds of each log.</summary>
    public async Task<OffsetPlan> PlanShiftAsync(IReadOnlyCollection<TopicPartition> selected, long by)
    {
        var partitions = await SelectAsync(selected);
        var committed = await admin.Commits.FetchAsync(group);
        if (partitions.FirstOrDefault(id => !committed.ContainsKey(id)) is { Topic: not null } missing)
            throw new AdminException($"The group has no committed offset for {missing} that could be shifted.");
        var logs = await admin.Records.OpenAsync(partitions, isCommittedOnly: false);
        var from = partitions.ToDictionary(id => id, id => Math.Clamp(committed[id].Offset, logs.Positions[id], logs.Ends[id]));
        var shifted = await (
            by < 0
                ? LastRecords.FindAsync(
                    admin.Cluster,
                    from.Select(one => new LastRecords(one.Key, logs.Positions[one.Key], one.Value, -Math.Max(by, -one.Value)))
                )
                : NextRecords.FindAsync(admin.Cluster, from.ToDictionary(one => one.Key, one => (one.Value, logs.Ends[one.Key])), by)
        );
        var moves = partitions.Select(id => OffsetMove.Between(committed, id, shifted[id]));
        return await OffsetPlan.OfAsync(admin, group, moves) with { IsRelative = true };
    }

    /// <summary>
    /// Plans a reset to the first record with a key. Searches the partitions of the default partitioners first, and the rest only if
    /// necessary.
    /// </summary>
    public async Task<OffsetPlan> PlanToKeyAsync(
        IReadOnlyCollection<TopicPartition> selected,
        string key,
        Action onRead,
        CancellationToken cancellation
    )
    {
        var partitions = await SelectAsync(selected);
        var filter = new RecordFilter { Key = Encoding.UTF8.GetBytes(key) };
        var found = new Dictionary<TopicPartition, long>();
        foreach (var id in partitions)
        {
            var search = await RecordSearch.OpenAsync(admin, [id], filter);
            if (await search.FindAsync(onRead, cancellation).FirstOrDefaultAsync(cancellation) is { } record)
                found[id] = record.Offset;
        }

        return found.Count > 0 ? await PlanAsync(found) : throw new AdminException($"No record has the key {key}.");
    }

    public async Task ApplyAsync(OffsetPlan plan)
    {
        await plan.RequireApplicableAsync(admin);
        await admin.Commits.CommitAsync(group, plan.Moves.ToDictionary(move => move.Partition, move => move.To!.Value));
    }

    private async Task<IReadOnlyCollection<TopicPartition>> SelectAsync(IReadOnlyCollection<TopicPartition> selected)
    {
        var partitions = selected.Count > 0 ? selected : (await admin.Commits.FetchAsync(group)).Keys;
        if (partitions.Count > 0)
            return partitions;
        // Members that have not committed yet are the more useful reason.
        await admin.Holds.RequireChangeableAsync(group);
        throw new AdminException($"Group {group} has no committed offsets.");
    }
}

/// <summary>The planned offset changes of a reset, undo, skip or deletion, and their shared precondition check. Immutable.</summary>
public sealed record OffsetPlan(string Group, IReadOnlyList<OffsetMove> Moves, IReadOnlyList<PlanWarning> Warnings)
{
    /// <summary>Whether the new offsets derive from the current offsets, so that the plan becomes invalid if those change.</summary>
    internal bool IsRelative { get; init; }

    internal static async Task<OffsetPlan> OfAsync(AdminClient admin, string group, IEnumerable<OffsetMove> moves)
    {
        List<OffsetMove> all = [.. moves];
        var known = await admin.Groups.FindAsync(group);
        var queues = known is { IsQueue: true } ? await admin.Commits.OutlineAsync(group) : null;
        var warnings = await ForecastAsync(admin, all.FindAll(move => move is { From: not null, To: not null }), queues);
        var isConsumed = queues?.Values.Any(offset => offset.Queue is { IsConsumed: true }) == true;
        if (known is null)
            warnings.Add(new PlanWarning.GroupCreated(group, [.. (await admin.Groups.ListAsync()).Select(other => other.Group)]));
        else if ((known.IsActive || isConsumed) && await admin.Notes.FetchAsync(group) is var notes and not { IsHeld: true })
            warnings.Add(new PlanWarning.GroupRunning(group, CanBeHeld: notes is not null));
        return new(group, all, warnings);
    }

    /// <summary>
    /// Verifies that the plan can be applied. Throws if active members could overwrite the change, and waits for pending transactional
    /// commits.
    /// </summary>
    internal async Task RequireApplicableAsync(AdminClient admin)
    {
        await admin.Holds.RequireChangeableAsync(Group);
        var committed = await admin.Commits.FetchAsync(Group, isStable: true);
        if (IsRelative && Moves.Any(move => OffsetMove.Between(committed, move.Partition, move.To) != move))
            throw new AdminException($"Group {Group} has committed other offsets since the preview, so nothing was changed. Try again.");
    }

    /// <summary>Returns warnings about the records that the offset changes would skip or redeliver.</summary>
    /// <param name="queues">The current positions of a share group; null for other groups.</param>
    private static async Task<List<PlanWarning>> ForecastAsync(
        AdminClient admin,
        List<OffsetMove> moves,
        SortedDictionary<TopicPartition, GroupOffset>? queues
    )
    {
        if (moves.Count == 0)
            return [];
        if (queues is not null)
        {
            var logs = await admin.Records.OpenAsync([.. moves.Select(move => move.Partition).Distinct()], isCommittedOnly: false);
            return [.. QueueForecast.Of(moves, queues, logs.Ends)];
        }

        var ranges = moves.ToDictionary(
            move => move.Partition,
            move => (Math.Min(move.From!.Value, move.To!.Value), Math.Max(move.From.Value, move.To.Value))
        );
        var counts = await new OffsetClient(admin.Cluster).CountAsync(ranges);
        var isForward = moves.ToLookup(move => move.To > move.From, move => counts[move.Partition]);
        return
        [
            new PlanWarning.PositionMoves(isForward[true].Sum(), isForward[false].Sum())
            {
                PassesNoRecord = counts.Values.Sum() == 0 && moves.Exists(move => move.To != move.From),
            },
        ];
    }
}
