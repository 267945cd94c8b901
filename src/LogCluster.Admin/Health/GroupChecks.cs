using LogCluster.Admin.Connections;
using LogCluster.Admin.Groups;

namespace LogCluster.Admin.Health;

/// <summary>
/// Finds groups that are stuck: their members are there, old records are unread, and no offset moves; or a rebalance does not end. A group
/// without members is stopped, not stuck.
/// </summary>
internal static class GroupChecks
{
    /// <summary>A group that is less behind is no suspect.</summary>
    private const double LateSeconds = 60;

    /// <summary>Twice the default interval in which consumers commit.</summary>
    private static readonly TimeSpan Observation = TimeSpan.FromSeconds(10);

    private sealed record Suspect(
        string Group,
        bool IsRebalancing,
        IReadOnlyList<PartitionLag> Late,
        int? Epoch = null,
        params MemberInfo[] Awaited
    );

    public static async Task<(Finding? Summary, List<Finding> Problems)> RunAsync(AdminClient admin, CancellationToken cancellation)
    {
        var groups = await admin.Groups.ListAsync();
        var active = groups.Where(group => group.State is not ("Empty" or "Dead")).ToList();
        var suspects = await FindSuspectsAsync(admin, active.ConvertAll(group => group.Group), cancellation);

        var problems = await PartitionChecks.UncheckedAsync(admin, CoordinatorKind.Group);
        foreach (var queue in groups.Where(group => group.Type == "share"))
        {
            if (
                (await admin.Commits.FetchAsync(queue.Group))
                    .Values.Select(offset => offset.Queue?.Obstacle)
                    .FirstOrDefault(text => text?.Length > 0) is
                { } obstacle
            )
                problems.Add(new Finding.MessagesWait($"group {queue.Group}", obstacle));
        }

        foreach (
            var group in await admin.Groups.FindManyAsync([
                .. active.Where(group => group.State == "NotReady").Select(group => group.Group),
            ])
        )
            problems.Add(new Finding.TopologyNotReady(group.Group, [.. (await admin.Cluster.DescribeAsync(group.Subscribed)).Errors.Keys]));

        // A sound rebalance of the newer protocols takes up to three heartbeat intervals.
        var observation = active.Exists(group => group.State is "Assigning" or "Reconciling") ? 2 * Observation : Observation;
        using var notice = admin.Cluster.Waits.Begin(() => suspects.Count > 0 ? $"a second look at {suspects.Count} groups" : null);
        if (suspects.Count > 0)
            await Task.Delay(observation, admin.Cluster.Time, cancellation);
        foreach (var after in await FindSuspectsAsync(admin, suspects.ConvertAll(suspect => suspect.Group), cancellation))
        {
            var coordinator = active.First(group => group.Group == after.Group).Coordinator;
            if (Compare(suspects.First(before => before.Group == after.Group), after, coordinator, observation) is { } problem)
                problems.Add(problem);
        }

        return (new Finding.GroupsCounted(groups.Count, active.Count), problems);
    }

    private static async Task<List<Suspect>> FindSuspectsAsync(AdminClient admin, List<string> names, CancellationToken cancellation)
    {
        var groups = (await admin.Groups.FindManyAsync(names)).ToLookup(group => group.IsRebalancing);
        var suspects = groups[true]
            .Select(group => new Suspect(group.Group, IsRebalancing: true, [], group.Epoch, [.. group.Awaited]))
            .ToList();
        foreach (var (group, lags) in await admin.Lag.MeasureAsync([.. groups[false]], cancellation))
        {
            // A member that reads only new records has no commit until the first one arrives.
            var late = lags.Where(lag => lag.Committed is not null && lag.LagSeconds >= LateSeconds).ToList();
            // The start offset of a queue stays at a record that waits for its retry.
            if (late.Count > 0 && !group.IsQueue)
                suspects.Add(new Suspect(group.Group, IsRebalancing: false, late));
        }

        return [.. suspects.OrderBy(suspect => suspect.Group, StringComparer.Ordinal)];
    }

    private static Finding? Compare(Suspect before, Suspect after, NodeId coordinator, TimeSpan observation)
    {
        if (before.IsRebalancing || after.IsRebalancing)
            return before.IsRebalancing && after.IsRebalancing && before.Epoch == after.Epoch
                ? new Finding.EndlessRebalance(after.Group, observation.TotalSeconds, coordinator, after.Awaited)
                : null;
        var committed = before.Late.ToDictionary(lag => lag.Partition, lag => lag.Committed);
        if (after.Late.Any(lag => !committed.TryGetValue(lag.Partition, out var old) || old != lag.Committed))
            return null;
        return new Finding.GroupStuck(after.Group, after.Late);
    }
}
