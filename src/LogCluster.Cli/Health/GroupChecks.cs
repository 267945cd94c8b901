using LogCluster.Cli.Client;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Health;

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

    private sealed record Suspect(string Group, bool IsRebalancing, IReadOnlyList<PartitionLag> Late);

    public static async Task<(string Summary, List<string> Problems)> RunAsync(Cluster cluster, CancellationToken cancellation)
    {
        var groups = await cluster.ListGroupsAsync();
        var active = groups.Where(group => group.State is not ("Empty" or "Dead")).ToList();
        var suspects = new List<Suspect>();
        foreach (var group in active)
        {
            if (await SuspectAsync(cluster, group.Group, cancellation) is { } suspect)
                suspects.Add(suspect);
        }

        var problems = await PartitionChecks.UncheckedAsync(cluster, CoordinatorKind.Group);
        if (suspects.Count > 0)
            await Task.Delay(Observation, cancellation);
        foreach (var before in suspects)
        {
            if (await SuspectAsync(cluster, before.Group, cancellation) is { } after && Compare(before, after) is { } problem)
                problems.Add(
                    after.IsRebalancing
                        ? $"{problem}; the log of broker {active.Find(group => group.Group == after.Group)?.Coordinator} names the "
                            + "members that it waits for"
                        : problem
                );
        }

        return ($"{groups.Count} groups, {active.Count} with members", problems);
    }

    private static async Task<Suspect?> SuspectAsync(Cluster cluster, string name, CancellationToken cancellation)
    {
        if (await cluster.FindGroupAsync(name) is not { } group)
            return null;
        if (group.State.EndsWith("Rebalance", StringComparison.Ordinal))
            return new Suspect(name, IsRebalancing: true, []);
        // A member that reads only new records has no commit until the first one arrives.
        var late = (await cluster.LagAsync(group, cancellation))
            .Where(lag => lag.Committed is not null && lag.LagSeconds >= LateSeconds)
            .ToList();
        return late.Count == 0 ? null : new Suspect(name, IsRebalancing: false, late);
    }

    private static string? Compare(Suspect before, Suspect after)
    {
        if (before.IsRebalancing || after.IsRebalancing)
            return before.IsRebalancing && after.IsRebalancing
                ? $"{after.Group} has been rebalancing for more than {Shown.Duration(Observation.TotalSeconds)}"
                : null;
        var committed = before.Late.ToDictionary(lag => lag.Partition, lag => lag.Committed);
        if (after.Late.Any(lag => !committed.TryGetValue(lag.Partition, out var old) || old != lag.Committed))
            return null;
        return $"{after.Group} has members but commits nothing: {after.Late.Sum(lag => lag.Records)} unread records, "
            + $"{Shown.Duration(after.Late.Max(lag => lag.LagSeconds) ?? 0)} behind";
    }
}
