using System.CommandLine;
using LogCluster.Admin.Groups;
using LogCluster.Cli.Commands.Common;

namespace LogCluster.Cli.Commands.Groups;

/// <summary><c>logctl offsets lag</c>: the lag of groups in records and seconds.</summary>
internal static class OffsetsLagCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var groups = new Argument<string[]>("group")
        {
            Description = "Names of the groups. Default: all groups.",
            Arity = ArgumentArity.ZeroOrMore,
            DefaultValueFactory = _ => [],
        };
        var total = new Option<bool>("--total")
        {
            Description = "One row for each group: the total lag in records, and the highest in seconds.",
        };
        var watch = WatchOption.Create();
        return new LogctlCommand(
            "lag",
            "Shows the lag of groups: the number of unread records, and the time since the first of them was written.",
            "logctl offsets lag billing",
            "logctl offsets lag --total --watch 5",
            "logctl offsets lag billing -o jsonl"
        )
        {
            groups,
            total,
            watch,
        }.WithAction(common, context =>
        {
            var trend = context.IsGiven(watch) ? new LagTrend() : null;
            return WatchOption.RunAsync(context, watch, () => ShowAsync(context, context.Get(groups), context.Get(total), trend));
        });
    }

    private static async Task ShowAsync(CommandContext context, string[] names, bool isTotal, LagTrend? trend)
    {
        var (lags, gaps) = await context.Admin.Lag.ReportAsync(names, context.Cancellation);
        context.ShowAfterOutput(gaps);
        if (isTotal)
            ShowTotals(context, lags, trend);
        else
            ShowPartitions(context, lags, trend);
    }

    private static void ShowTotals(CommandContext context, IReadOnlyList<GroupLag> lags, LagTrend? trend)
    {
        using var rows = context.List(
            "No groups.",
            ["group", "partitions", "lag", "lagSeconds|behind", .. trend is null ? [] : LagTrend.Columns]
        );
        foreach (var (group, partitions) in lags)
        {
            var records = PartitionLag.TotalOf(partitions);
            rows.Write([
                group.Group,
                partitions.Count,
                records,
                LagCell.ShowSeconds(partitions.Max(lag => lag.LagSeconds)),
                .. trend?.Update(group.Group, records, partitions.Sum(lag => lag.EndOffset)) ?? [],
            ]);
        }
    }

    private static void ShowPartitions(CommandContext context, IReadOnlyList<GroupLag> lags, LagTrend? trend)
    {
        using var rows = context.List(
            lags.Count == 0 ? "No groups." : "No committed offsets.",
            ["group", "topic", "partition", "committed", "end", "lag", "lagSeconds|behind", .. trend is null ? [] : LagTrend.Columns]
        );
        foreach (var (group, partitions) in lags)
        {
            foreach (var lag in partitions)
            {
                rows.Write([
                    group.Group,
                    lag.Partition.Topic,
                    lag.Partition.Partition,
                    lag.Committed,
                    lag.EndOffset,
                    lag.Records,
                    LagCell.ShowSeconds(lag.LagSeconds),
                    .. trend?.Update($"{group.Group} {lag.Partition}", lag.Records, lag.EndOffset) ?? [],
                ]);
            }
        }
    }
}
