using LogCluster.Admin.Moves;
using LogCluster.Admin.Moves.Planning;
using LogCluster.Cli.Commands.Common;

namespace LogCluster.Cli.Commands.Moves;

/// <summary>
/// <c>logctl rebalance</c>: balances replicas and leaders across brokers, for use after adding brokers or after uneven partition growth.
/// </summary>
internal static class RebalanceCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var options = new MoveOptions();
        var command = new LogctlCommand(
            "rebalance",
            "Spread replicas over racks, and balance replicas, leaders and disk usage. It moves as few replicas as possible. "
                + "If interrupted, rerun it to resume.",
            "logctl rebalance",
            "logctl rebalance --dry-run --partitions",
            "logctl rebalance --execute --throttle 50MB"
        );
        options.AddTo(command);
        return command.WithChange(common, async context =>
        {
            var settings = options.Read(context);
            var (layout, underWay) = await LayoutReader.ReadAsync(context.Admin);
            options.Show(context, layout, Plan(layout), underWay.Count);
            if (settings.Execute)
                await settings.ExecuteAsync(context, Plan, _ => true);
            ExecuteOption.Remind(context, options.Execute);
        });
    }

    private static IReadOnlyList<ReplicaMove> Plan(ClusterLayout layout) => MovePlanner.Rebalance(layout).RequireTargetsInService(layout);
}
