using System.CommandLine;
using LogCluster.Admin.Groups;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Groups;

/// <summary><c>logctl offsets lag</c>: shows the lag of groups in records and seconds.</summary>
internal static class OffsetsLagCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var groups = GroupArgument.Many();
        var total = new Option<bool>("--total")
        {
            Description =
                "Show one row per group: the total lag in records, and the highest in seconds. "
                + "Partitions without a commit or another known position have their own columns.",
        };
        var topics = TopicSelection.Option();
        var watch = WatchOption.Create();
        return new LogctlCommand(
            "lag",
            "Show consumer lag, highest first: the number of unread records, and the age of the oldest.",
            "logctl offsets lag billing",
            "logctl offsets lag --total --watch 5",
            "logctl offsets lag --topic orders -o jsonl"
        )
        {
            groups,
            topics,
            total,
            watch,
        }.WithAction(common, context =>
        {
            var trend = context.IsGiven(watch) ? new LagTrend() : null;
            return WatchOption.RunAsync(context, watch, () =>
                ShowAsync(context, context.Get(groups), context.Get(topics) ?? [], context.Get(total), trend)
            );
        });
    }

    private static async Task ShowAsync(CommandContext context, string[] names, string[] topics, bool isTotal, LagTrend? trend)
    {
        var selected = topics is []
            ? null
            : await TopicSelection.ResolveAsync(context.Admin, await context.Queues.SelectAsync(TopicSelection.Parse(topics)));
        var (found, gaps) = await context.Admin.Lag.ReportAsync(
            await context.Queues.GroupsAsync(names),
            context.Cancellation,
            selected is null ? null : selected.Contains
        );
        var lags = found
            .OrderByDescending(group =>
                group.Partitions.Any(lag => lag.IsBeyondEnd) ? long.MaxValue : PartitionLag.TotalOf(group.Partitions) ?? long.MaxValue
            )
            .ToList();
        context.ShowAfterOutput(gaps);
        if (isTotal)
            ShowTotals(context, lags, trend);
        else
            ShowPartitions(context, lags, trend);
    }

    /// <summary>Returns the columns for deleted and skipped records. A table shows them only if a group has lost records.</summary>
    private static string[] LossColumns(CommandContext context, List<GroupLag> lags) =>
        context.Format != OutputFormat.Table
        || lags.Exists(group => group.Partitions.Any(lag => lag.MissedCount > 0 || lag.Skipped is not null))
            ? ["missed", "skipped"]
            : [];

    private static IEnumerable<Shown> LossCells(IReadOnlyList<PartitionLag> lags) =>
        new[] { lags.Sum(lag => lag.MissedCount), lags.Sum(lag => lag.Skipped?.Count ?? 0) }.Select(count => new Shown(
            count,
            Tone: count > 0 ? Tone.Bad : Tone.Plain
        ));

    private static void ShowTotals(CommandContext context, List<GroupLag> lags, LagTrend? trend)
    {
        var losses = LossColumns(context, lags);
        using var rows = context.List(
            "No groups.",
            [
                "group",
                "partitions",
                "lag",
                "lagSeconds|behind",
                "lastCommit",
                "partitionsWithoutCommit|no commit",
                "recordsWithoutCommit",
                .. trend is null ? [] : LagTrend.Columns,
                .. losses,
            ]
        );
        foreach (var measured in lags)
        {
            var (group, partitions) = measured;
            var (records, seconds) = TotalLag.Of(partitions);
            var byCommit = partitions.ToLookup(lag => lag.Committed is not null);
            rows.Write([
                group.Group,
                partitions.Count,
                partitions.Any(lag => lag.IsBeyondEnd) ? new Shown(records, $"{records}, and beyond the end", Tone.Bad) : records,
                LagCell.ShowSeconds(seconds),
                LagCell.ShowCommitTime(byCommit[true].Max(lag => measured.Offsets.GetValueOrDefault(lag.Partition).CommittedAtMs)),
                byCommit[false].Count(),
                partitions.Where(lag => !lag.HasPosition).Sum(lag => lag.Records),
                .. trend?.Update(group.Group, [.. partitions.Where(lag => lag.HasPosition || lag.Records is null)], measured.ResetAtMs)
                    ?? [],
                .. LossCells(partitions).Take(losses.Length),
            ]);
        }
    }

    private static void ShowPartitions(CommandContext context, List<GroupLag> lags, LagTrend? trend)
    {
        var losses = LossColumns(context, lags);
        using var rows = context.List(
            lags.Count == 0 ? "No groups." : "No committed offsets.",
            [
                "group",
                "topic",
                "partition",
                "committed",
                "end",
                "lag",
                "lagSeconds|behind",
                "lastCommit",
                .. trend is null ? [] : LagTrend.Columns,
                .. losses,
            ]
        );
        foreach (var measured in lags)
        {
            var (group, partitions) = measured;
            foreach (var lag in partitions)
            {
                rows.Write([
                    group.Group,
                    lag.Partition.Topic,
                    lag.Partition.Partition,
                    lag.Committed,
                    lag.EndOffset,
                    LagCell.ShowRecords(lag),
                    LagCell.ShowSeconds(lag.LagSeconds),
                    LagCell.ShowCommitTime(measured.Offsets.GetValueOrDefault(lag.Partition).CommittedAtMs),
                    .. trend?.Update($"{group.Group} {lag.Partition}", [lag], measured.ResetAtMs) ?? [],
                    .. LossCells([lag]).Take(losses.Length),
                ]);
            }
        }
    }
}
