using System.CommandLine;
using LogCluster.Admin;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Topics;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Groups;

/// <summary><c>logctl offsets reset</c>: moves offsets to a position, by a number of records, or to the offsets in a file.</summary>
internal static class OffsetsResetCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var name = new Argument<string>("group") { Description = "Name of the group." };
        var topics = TopicSelection.Option();
        var allTopics = new Option<bool>("--all-topics") { Description = "Every partition with a committed offset." };
        var to = new Option<string?>("--to") { Description = $"The new position: {TypedPosition.Help}.", HelpName = "WHERE" };
        var shift = new Option<long?>("--shift")
        {
            Description = "Moves by N records, backwards if negative, within the limits of the log.",
            HelpName = "N",
        };
        var file = new Option<string?>("--file", "-f") { Description = "A file that offsets export wrote.", HelpName = "FILE" };
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "reset",
            "Moves the committed offsets of a group without members. Only shows the difference without --execute.",
            "logctl offsets reset billing --topic orders --to earliest",
            "logctl offsets reset billing --all-topics --to 2026-01-31T12:00:00Z --execute",
            "logctl offsets reset billing --topic orders:0,1 --to 2h",
            "logctl offsets reset billing --all-topics --shift -100",
            "logctl offsets reset billing --file billing.csv --execute"
        )
        {
            name,
            topics,
            allTopics,
            to,
            shift,
            file,
            execute,
        }.WithChange(common, async context =>
        {
            if (
                new[] { context.Get(to) is not null, context.Get(shift) is not null, context.Get(file) is not null }.Count(given => given)
                != 1
            )
                throw new WrongCommandLineException(
                    $"Specify one of --to WHERE, --shift N and --file FILE. WHERE is {TypedPosition.Help}."
                );
            var position = context.Get(to) is { } where ? TypedPosition.Parse("--to", where) : null;
            var selected = TopicSelection.Parse(context.Get(topics) ?? []);
            var hasSelection = selected.Count > 0 || context.Get(allTopics);
            if (hasSelection && context.Get(file) is not null)
                throw new WrongCommandLineException("The --file has the partitions: omit --topic and --all-topics.");
            if ((!hasSelection && context.Get(file) is null) || (selected.Count > 0 && context.Get(allTopics)))
                throw new WrongCommandLineException("Specify the partitions: --topic orders, --topic orders:0,1 or --all-topics.");
            if (context.Get(file) is { } path)
            {
                await OffsetPlan.RunAsync(context, execute, context.Get(name), OffsetAssignments.ReadFile(path));
                return;
            }

            await OffsetPlan.RequireInactiveAsync(context.Admin, context.Get(name));
            var committed = await context.Admin.Commits.FetchAsync(context.Get(name), isStable: true);
            var partitions = selected.Count > 0 ? await TopicSelection.ResolveAsync(context.Admin, selected) : [.. committed.Keys];
            if (partitions.Count == 0)
                throw new LogctlException($"Group {context.Get(name)} has no committed offsets.");
            var wanted = position is not null
                ? await position.ResolveAsync(context.Admin.Offsets, partitions)
                : await ShiftAsync(context.Admin, partitions, committed, context.Get(shift)!.Value);
            await OffsetPlan.RunAsync(context, execute, context.Get(name), wanted);
        });
    }

    private static async Task<SortedDictionary<TopicPartition, long>> ShiftAsync(
        AdminClient admin,
        SortedSet<TopicPartition> partitions,
        SortedDictionary<TopicPartition, GroupOffset> committed,
        long by
    )
    {
        if (partitions.FirstOrDefault(partition => !committed.ContainsKey(partition)) is { Topic: not null } missing)
            throw new LogctlException($"The group has no committed offset for {missing} that could be shifted.");
        var starts = await admin.Offsets.FindAsync(partitions, OffsetClient.Earliest);
        var ends = await admin.Offsets.FindAsync(partitions, OffsetClient.Latest);
        return new(
            partitions.ToDictionary(
                partition => partition,
                partition => Math.Clamp(committed[partition].Offset + by, starts[partition].Offset, ends[partition].Offset)
            )
        );
    }
}

/// <summary>
/// Shows new offsets of a group beside the old ones, and commits them with <c>--execute</c>. Fails while the group has members. A new group
/// is created by its first offsets.
/// </summary>
internal static class OffsetPlan
{
    public static async Task RunAsync(
        CommandContext context,
        Option<bool> execute,
        string group,
        IReadOnlyDictionary<TopicPartition, long> wanted
    )
    {
        await RequireInactiveAsync(context.Admin, group);
        var committed = await context.Admin.Commits.FetchAsync(group, isStable: true);
        await CheckBoundsAsync(context.Admin, wanted);
        if (context.Get(execute))
            await context.Admin.Commits.CommitAsync(group, wanted);
        using (var rows = context.Rows("group", "topic", "partition", "current", "new", "difference", "action"))
        {
            foreach (var (partition, offset) in wanted.OrderBy(entry => entry.Key))
            {
                long? current = committed.TryGetValue(partition, out var known) ? known.Offset : null;
                rows.Write(
                    group,
                    partition.Topic,
                    partition.Partition,
                    current,
                    offset,
                    offset - current,
                    ExecuteOption.Action(context, execute, "commit")
                );
            }
        }

        ExecuteOption.Remind(context, execute);
    }

    public static async Task RequireInactiveAsync(AdminClient admin, string group)
    {
        if (await admin.Groups.FindAsync(group) is { } known)
            known.RequireInactive();
    }

    /// <summary>Rejects offsets outside of the log: members would fall back to their reset policy, which is hardly the intention.</summary>
    private static async Task CheckBoundsAsync(AdminClient admin, IReadOnlyDictionary<TopicPartition, long> wanted)
    {
        var starts = await admin.Offsets.FindAsync(wanted.Keys, OffsetClient.Earliest);
        var ends = await admin.Offsets.FindAsync(wanted.Keys, OffsetClient.Latest);
        foreach (var (partition, offset) in wanted)
        {
            if (offset < starts[partition].Offset || offset > ends[partition].Offset)
                throw new LogctlException(
                    $"Offset {offset} is outside of {partition}, whose log is from {starts[partition].Offset} to {ends[partition].Offset}."
                );
        }
    }
}
