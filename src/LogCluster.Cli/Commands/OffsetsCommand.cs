using System.CommandLine;
using LogCluster.Cli.Client;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands;

/// <summary><c>logctl offsets</c></summary>
internal static class OffsetsCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new(
            "offsets",
            "Shows and changes the committed offsets and the lag of groups.",
            "logctl offsets lag billing --watch",
            "logctl offsets reset billing --topic orders --to 2h",
            "logctl offsets export billing > billing.csv"
        )
        {
            OffsetsListCommand.Create(common),
            OffsetsDescribeCommand.Create(common),
            OffsetsLagCommand.Create(common),
            OffsetsCommitCommand.Create(common),
            OffsetsResetCommand.Create(common),
            OffsetsExportCommand.Create(common),
            OffsetsImportCommand.Create(common),
            OffsetsDeleteCommand.Create(common),
        };
}

/// <summary><c>logctl offsets list</c>: one row for each committed offset.</summary>
internal static class OffsetsListCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var groups = new Argument<string[]>("group")
        {
            Description = "Names of the groups. Default: all groups.",
            Arity = ArgumentArity.ZeroOrMore,
            DefaultValueFactory = _ => [],
        };
        var topics = TopicSelection.Option();
        return new LogctlCommand(
            "list",
            "Lists committed offsets.",
            "logctl offsets list",
            "logctl offsets list billing --topic orders -o csv"
        )
        {
            groups,
            topics,
        }.WithAction(common, async context =>
        {
            var selected = TopicSelection.Parse(context.Get(topics) ?? []);
            var found = new List<(string Group, SortedDictionary<TopicPartition, GroupOffset> Offsets)>();
            foreach (var group in await context.Cluster.NamedOrAllGroupsAsync(context.Get(groups)))
                found.Add((group, await context.Cluster.OffsetsOfAsync(await context.Cluster.ShowGroupAsync(group, context.Cancellation))));

            using var rows = context.List("No committed offsets.", "group", "topic", "partition", "offset");
            foreach (var (group, offsets) in found)
            {
                foreach (var (partition, committed) in offsets)
                {
                    if (TopicSelection.Contains(selected, partition))
                        rows.Write(group, partition.Topic, partition.Partition, committed.Offset);
                }
            }
        });
    }
}

/// <summary><c>logctl offsets describe</c>: committed offsets with their metadata, and the member that owns each partition.</summary>
internal static class OffsetsDescribeCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var name = new Argument<string>("group") { Description = "Name of the group." };
        var watch = WatchOption.Create();
        return new LogctlCommand("describe", "Describes the committed offsets of a group.", "logctl offsets describe billing")
        {
            name,
            watch,
        }.WithAction(common, context => WatchOption.RunAsync(context, watch, async () =>
            {
                var group = await context.Cluster.ShowGroupAsync(context.Get(name), context.Cancellation);
                var offsets = await context.Cluster.OffsetsOfAsync(group);
                using var rows = context.List(
                    "No committed offsets.",
                    "group",
                    "state",
                    "topic",
                    "partition",
                    "offset",
                    "leaderEpoch",
                    "metadata",
                    "member"
                );
                foreach (var (partition, committed) in offsets)
                {
                    rows.Write(
                        group.Group,
                        group.State,
                        partition.Topic,
                        partition.Partition,
                        committed.Offset,
                        committed.LeaderEpoch,
                        committed.Metadata,
                        group.Members.FirstOrDefault(member => member.Partitions?.Contains(partition) == true)?.MemberId
                    );
                }
            }));
    }
}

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
        var lags = new List<(string Group, IReadOnlyList<PartitionLag> Partitions)>();
        foreach (var name in await context.Cluster.NamedOrAllGroupsAsync(names))
            lags.Add(
                (
                    name,
                    await context.Cluster.LagAsync(await context.Cluster.ShowGroupAsync(name, context.Cancellation), context.Cancellation)
                )
            );
        if (isTotal)
            ShowTotals(context, lags, trend);
        else
            ShowPartitions(context, lags, trend);
    }

    private static void ShowTotals(
        CommandContext context,
        List<(string Group, IReadOnlyList<PartitionLag> Partitions)> lags,
        LagTrend? trend
    )
    {
        using var rows = context.List(
            "No groups.",
            ["group", "partitions", "lag", "lagSeconds|behind", .. trend is null ? [] : LagTrend.Columns]
        );
        foreach (var (group, partitions) in lags)
        {
            // The lag of a partition without a leader is unknown.
            var records = partitions.Any(lag => lag.Records is null) ? null : partitions.Sum(lag => lag.Records);
            rows.Write([
                group,
                partitions.Count,
                records,
                PartitionLag.ShowSeconds(partitions.Max(lag => lag.LagSeconds)),
                .. trend?.Update(group, records, partitions.Sum(lag => lag.EndOffset)) ?? [],
            ]);
        }
    }

    private static void ShowPartitions(
        CommandContext context,
        List<(string Group, IReadOnlyList<PartitionLag> Partitions)> lags,
        LagTrend? trend
    )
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
                    group,
                    lag.Partition.Topic,
                    lag.Partition.Partition,
                    lag.Committed,
                    lag.EndOffset,
                    lag.Records,
                    PartitionLag.ShowSeconds(lag.LagSeconds),
                    .. trend?.Update($"{group} {lag.Partition}", lag.Records, lag.EndOffset) ?? [],
                ]);
            }
        }
    }
}

/// <summary>
/// <c>logctl offsets delete</c>: deletes the committed offsets of a group for some topics. Fails while the group has members.
/// </summary>
internal static class OffsetsDeleteCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var name = new Argument<string>("group") { Description = "Name of the group." };
        var topics = TopicSelection.Option();
        topics.Required = true;
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "delete",
            "Deletes committed offsets of a group.",
            "logctl offsets delete billing --topic orders --execute",
            "logctl offsets delete billing --topic orders:0,1"
        )
        {
            name,
            topics,
            execute,
        }.WithChange(common, async context =>
        {
            var selected = TopicSelection.Parse(context.Get(topics) ?? []);
            var group = await context.Cluster.DescribeGroupAsync(context.Get(name));
            group.RequireInactive();
            var offsets = (await context.Cluster.FetchOffsetsAsync(group.Group))
                .Where(entry => TopicSelection.Contains(selected, entry.Key))
                .ToList();
            if (offsets.Count == 0)
                throw new LogctlException($"Group {group.Group} has no committed offsets for these topics.");
            if (context.Get(execute))
                await context.Cluster.DeleteOffsetsAsync(group.Group, [.. offsets.Select(entry => entry.Key)]);
            using (var rows = context.Rows("group", "topic", "partition", "offset", "action"))
            {
                foreach (var (partition, committed) in offsets)
                    rows.Write(
                        group.Group,
                        partition.Topic,
                        partition.Partition,
                        committed.Offset,
                        ExecuteOption.Action(context, execute, "delete")
                    );
            }

            ExecuteOption.Remind(context, execute);
        });
    }
}
