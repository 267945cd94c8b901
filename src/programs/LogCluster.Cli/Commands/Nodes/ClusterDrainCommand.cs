using LogCluster.Admin;
using LogCluster.Admin.Moves;
using LogCluster.Admin.Moves.Planning;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Commands.Moves;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Nodes;

/// <summary>
/// <c>logctl cluster drain</c>: moves all partitions off nodes that will leave, and refuses if that would lose records or the majority of
/// controllers.
/// </summary>
internal static class ClusterDrainCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var nodes = new NodeSelection("The ids of the nodes that will leave the cluster.");
        var options = new MoveOptions();
        var command = new LogctlCommand(
            "drain",
            "Move all partitions off these nodes to decommission them. If interrupted, rerun it to resume.",
            "logctl cluster drain 4 5",
            "logctl cluster drain 4 5 --execute --throttle 50MB",
            "logctl cluster drain 4- --execute --wait 2h"
        );
        nodes.AddTo(command);
        options.AddTo(command);
        return command.WithChange(common, async context =>
        {
            var settings = options.Read(context);
            var leaving = await nodes.ResolveAsync(context, mustExist: true);
            if (leaving.Count == 0)
                return;
            await CheckControllersAsync(context.Admin, leaving);
            var (layout, underWay) = await LayoutReader.ReadAsync(context.Admin);
            await options.ShowAsync(context, layout, Plan(layout, leaving), underWay.Count);
            if (settings.Execute)
            {
                await settings.ExecuteAsync(context, latest => Plan(latest, leaving), move => move.Removing.Any(leaving.Contains));
                CommandContext.Errors.WriteLine(
                    $"Done. Stop the drained nodes, and then run: logctl cluster forget {string.Join(' ', leaving)} --execute"
                );
            }

            ExecuteOption.Remind(context, options.Execute);
        });
    }

    private static IReadOnlyList<ReplicaMove> Plan(ClusterLayout layout, IReadOnlySet<int> leaving) =>
        MovePlanner.FaultOfDrain(layout, leaving) is { } fault
            ? throw new LogctlException(fault)
            : MovePlanner.Drain(layout, leaving).RequireTargetsInService(layout);

    /// <summary>
    /// Checks that the remaining controllers form a majority of all voters, because leaving nodes remain voters until they stop.
    /// </summary>
    private static async Task CheckControllersAsync(AdminClient admin, IReadOnlySet<int> leaving)
    {
        var voters = (await admin.Cluster.Quorum.TryDescribeAsync())?.Partition.CurrentVoters ?? [];
        var stayingCount = voters.Count(voter => !leaving.Contains(voter.ReplicaId));
        if (stayingCount < voters.Count && stayingCount <= voters.Count / 2)
            throw new LogctlException(
                $"Only {stayingCount} of {voters.Count} controllers would remain, which is not a majority. "
                    + "Drain, stop and forget fewer nodes at a time."
            );
    }
}
