using LogCluster.Admin.Moves;
using LogCluster.Admin.Moves.Planning;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Moves;

/// <summary>
/// <c>logctl rebalance</c>: balances replicas and leaders across brokers, for use after adding brokers or after uneven partition growth.
/// </summary>
internal static class RebalanceCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var options = new MoveOptions();
        var threshold = Parameter.WithValue<double?>(
            "--threshold",
            "PERCENT",
            "Do nothing unless the busiest broker exceeds the mean by this much, or replicas share a rack unnecessarily."
        );
        var command = new LogctlCommand(
            "rebalance",
            "Spread replicas over racks, and balance replicas, leaders, disk usage and produce traffic. "
                + "It moves as few replicas as possible. If interrupted, rerun it to resume.",
            "logctl rebalance",
            "logctl rebalance --dry-run --partitions",
            "logctl rebalance --execute --throttle 50MB",
            "logctl rebalance --execute --throttle 50MB --threshold 20"
        )
        {
            threshold,
        };
        options.AddTo(command);
        return command.WithChange(common, async context =>
        {
            var settings = options.Read(context);
            if (context.Get(threshold) is not (null or >= 0))
                throw new WrongCommandLineException("--threshold must be a non-negative percentage, such as 20.");
            // Later plans of this run reuse the measurement, so that changing traffic cannot prolong it.
            var traffic = await PartitionTraffic.MeasureAsync(context.Admin);
            var (layout, underWay) = await LayoutReader.ReadAsync(context.Admin);
            layout = layout.WithTraffic(traffic);
            var percent = layout.ImbalancePercent();
            if (percent < context.Get(threshold) && underWay.Count == 0 && RackSpread.FindConcentrated(layout) is [])
            {
                CommandContext.Errors.WriteLine($"The busiest broker is {percent:0} % above the mean, which is below the threshold.");
                return;
            }

            await options.ShowAsync(context, layout, Plan(layout), underWay.Count);
            if (settings.Execute)
                await settings.ExecuteAsync(context, latest => Plan(latest.WithTraffic(traffic)), _ => true);
            ExecuteOption.Remind(context, options.Execute);
        });
    }

    private static IReadOnlyList<ReplicaMove> Plan(ClusterLayout layout) => MovePlanner.Rebalance(layout).RequireTargetsInService(layout);
}
