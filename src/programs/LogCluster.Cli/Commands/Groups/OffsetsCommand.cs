using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;

namespace LogCluster.Cli.Commands.Groups;

/// <summary><c>logctl offsets</c>: shows and changes the committed offsets of groups.</summary>
internal static class OffsetsCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new(
            "offsets",
            "Show consumer lag, and manage committed offsets.",
            "logctl offsets lag billing --watch",
            "logctl offsets reset billing --topic orders --to 2h",
            "logctl offsets export billing > billing.csv"
        )
        {
            OffsetsListCommand.Create(common),
            OffsetsDescribeCommand.Create(common),
            OffsetsLagCommand.Create(common),
            OffsetsPeekCommand.Create(common),
            OffsetsHistoryCommand.Create(common),
            OffsetsCommitCommand.Create(common),
            OffsetsResetCommand.Create(common),
            OffsetsSkipCommand.Create(common),
            OffsetsUndoCommand.Create(common),
            OffsetsExportCommand.Create(common),
            OffsetsImportCommand.Create(common),
            OffsetsDeleteCommand.Create(common),
        };
}

/// <summary><c>logctl offsets list</c>: prints one row for each committed offset.</summary>
internal static class OffsetsListCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var groups = GroupArgument.Many();
        var topics = TopicSelection.Option();
        return new LogctlCommand(
            "list",
            "List committed offsets.",
            "logctl offsets list",
            "logctl offsets list billing --topic orders -o csv"
        )
        {
            groups,
            topics,
        }.WithAction(common, async context =>
        {
            var selected = await context.Queues.SelectAsync(TopicSelection.Parse(context.Get(topics) ?? []));
            var described = await context.Admin.Groups.DescribeManyAsync(
                await context.Queues.GroupsAsync(context.Get(groups)),
                context.Cancellation
            );
            var found = described.Select(group => group.Group).Zip(await context.Admin.Commits.OfAsync(described));

            using var rows = context.List("No committed offsets.", "group", "topic", "partition", "offset");
            foreach (var (group, offsets) in found)
            {
                foreach (var (partition, committed) in offsets)
                {
                    if (TopicSelection.Contains(selected, partition))
                        rows.Write(group, partition.Topic, partition.Partition, committed.KnownOffset);
                }
            }
        });
    }
}

/// <summary><c>logctl offsets describe</c>: shows committed offsets with their metadata, and the member that owns each partition.</summary>
internal static class OffsetsDescribeCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var name = GroupArgument.One();
        var watch = WatchOption.Create();
        return new LogctlCommand("describe", "Describe the committed offsets of a group.", "logctl offsets describe billing")
        {
            name,
            watch,
        }.WithAction(common, context => WatchOption.RunAsync(context, watch, async () =>
            {
                var group = (
                    await context.Admin.Groups.DescribeManyAsync([await context.Queues.GroupAsync(context.Get(name))], context.Cancellation)
                )[0];
                var offsets = (await context.Admin.Commits.OfAsync([group]))[0];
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
                        committed.KnownOffset,
                        committed.LeaderEpoch,
                        committed.Metadata,
                        group.Members.FirstOrDefault(member => member.Partitions?.Contains(partition) == true)?.MemberId
                    );
                }
            }));
    }
}

/// <summary>
/// <c>logctl offsets delete</c>: deletes the committed offsets of a group for some topics. Fails while the group has members.
/// </summary>
internal static class OffsetsDeleteCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var name = GroupArgument.One();
        var topics = TopicSelection.Option();
        topics.Required = true;
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "delete",
            "Delete committed offsets of a group.",
            "logctl offsets delete billing --topic orders --execute",
            "logctl offsets delete billing --topic orders:0,1"
        )
        {
            name,
            topics,
            execute,
        }.WithChange(common, async context =>
        {
            var selected = await context.Queues.SelectAsync(TopicSelection.Parse(context.Get(topics) ?? []));
            var deletion = new OffsetDeletion(context.Admin, await context.Queues.GroupAsync(context.Get(name)));
            var plan = await deletion.PlanAsync(id => TopicSelection.Contains(selected, id));
            if (context.Get(execute))
                await deletion.ApplyAsync(plan);
            using (var rows = context.Rows("group", "topic", "partition", "offset", "action"))
            {
                foreach (var (id, offset, _, _, _, _) in plan.Moves)
                    rows.Write(plan.Group, id.Topic, id.Partition, offset, ExecuteOption.Action(context, execute, "delete"));
            }

            ExecuteOption.Remind(context, execute, plan.Warnings);
        });
    }
}
