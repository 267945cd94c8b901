using System.CommandLine;
using System.Text;
using LogCluster.Admin;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Positions;
using LogCluster.Admin.Search;
using LogCluster.Admin.Topics;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Groups;

/// <summary><c>logctl offsets reset</c>: moves offsets to a position, by a number of records, or to the offsets in a file.</summary>
internal static class OffsetsResetCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var name = GroupArgument.One();
        var topics = TopicSelection.Option();
        var allTopics = new Option<bool>("--all-topics") { Description = "Every partition with a committed offset." };
        var to = new Option<string?>("--to") { Description = $"The new position: {PositionText.Help}.", HelpName = "WHERE" };
        var key = new Option<string?>("--to-key")
        {
            Description = "The first record with this key. Other partitions stay as they are.",
            HelpName = "KEY",
        };
        var shift = new Option<long?>("--shift")
        {
            Description = "Moves by N records, backwards if negative, within the limits of the log.",
            HelpName = "N",
        };
        var file = new Option<string?>("--file", "-f") { Description = "A file that offsets export wrote.", HelpName = "FILE" };
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "reset",
            "Moves the committed offsets of a group that is stopped or held. Only shows the difference without --execute.",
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
            key,
            shift,
            file,
            execute,
        }.WithChange(common, async context =>
        {
            if (new Option[] { to, key, shift, file }.Count(context.IsGiven) != 1)
                throw new WrongCommandLineException(
                    $"Specify one of --to WHERE, --to-key KEY, --shift N and --file FILE. WHERE is {PositionText.Help}."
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

            if (position is OffsetPosition.Since since)
                await CommandContext.Errors.WriteLineAsync($"--to {context.Get(to)} means {TimeText.ToIso(since.TimestampMs)}, in UTC.");
            // A shift must begin at the last commit of the members.
            if (context.Get(execute))
                await context.Admin.Holds.RequireChangeableAsync(context.Get(name));
            var committed = await context.Admin.Commits.FetchAsync(context.Get(name), isStable: context.Get(execute));
            var partitions = selected.Count > 0 ? await TopicSelection.ResolveAsync(context.Admin, selected) : [.. committed.Keys];
            if (partitions.Count == 0)
                throw new LogctlException($"Group {context.Get(name)} has no committed offsets.");
            var wanted =
                position is not null ? await position.ResolveAsync(context.Admin.Offsets, partitions)
                : context.Get(key) is { } wantedKey ? await FindKeyAsync(context, partitions, wantedKey)
                : await ShiftAsync(context.Admin, partitions, committed, context.Get(shift)!.Value);
            await OffsetPlan.RunAsync(context, execute, context.Get(name), wanted);
        });
    }

    /// <summary>Reads other partitions only if the usual ones do not have the key.</summary>
    private static async Task<SortedDictionary<TopicPartition, long>> FindKeyAsync(
        CommandContext context,
        SortedSet<TopicPartition> partitions,
        string key
    )
    {
        var (filter, found) = (new RecordFilter { Key = Encoding.UTF8.GetBytes(key) }, new SortedDictionary<TopicPartition, long>());
        var topics = (await context.Cluster.DescribeAsync(partitions.Select(id => id.Topic).Distinct(StringComparer.Ordinal)))
            .Topics
            .Values;
        var usual = topics.SelectMany(topic => RecordSearch.PartitionsOf(topic, filter.Key)).ToHashSet();
        using var progress = Progress.Start("records read");
        foreach (var id in partitions.OrderByDescending(usual.Contains).TakeWhile(id => usual.Contains(id) || found.Count == 0))
        {
            var search = await RecordSearch.OpenAsync(context.Admin, [id], filter);
            if (await search.FindAsync(() => progress.Add(1), context.Cancellation).FirstOrDefaultAsync(context.Cancellation) is { } record)
                found[id] = record.Offset;
        }

        return found.Count > 0 ? found : throw new LogctlException($"No record has the key {key}.");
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
/// Shows new offsets of a group beside the old ones, and commits them with <c>--execute</c>. A new group is created by its first offsets.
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
        await CheckGroupAsync(context, execute, group);
        var moves = await new GroupPosition(context.Admin, group, context.Cancellation).PlanAsync(wanted);
        if (context.Get(execute))
            await context.Admin.Commits.CommitAsync(group, wanted);
        Show(context, execute, group, moves);
    }

    /// <summary>Fails while members would overwrite the change. A dry run only says so.</summary>
    public static async Task CheckGroupAsync(CommandContext context, Option<bool> execute, string group)
    {
        var known = await context.Admin.Groups.FindAsync(group);
        if (known is null)
        {
            var others = (await context.Admin.Groups.ListAsync()).Select(other => other.Group);
            await CommandContext.Errors.WriteLineAsync(
                SafeText.Escape($"Group {group} does not exist, so this creates it.{NearestWord.Suggest(group, others)}")
            );
        }
        else if (context.Get(execute))
        {
            await context.Admin.Holds.RequireChangeableAsync(group);
            // An open transaction could still commit other offsets.
            await context.Admin.Commits.FetchAsync(group, isStable: true);
        }
        else if (known.IsActive && await context.Admin.Notes.FetchAsync(group) is var notes and not { IsHeld: true })
        {
            await CommandContext.Errors.WriteLineAsync(
                $"Group {group} is running. Before --execute, "
                    + $"stop its members{(notes is null ? "." : $", or run: logctl groups hold {SafeText.Quote(group)}")}"
            );
        }
    }

    public static void Show(CommandContext context, Option<bool> execute, string group, IEnumerable<OffsetMove> moves)
    {
        using (var rows = context.Rows("group", "topic", "partition", "current", "new", "difference", "action"))
        {
            foreach (var move in moves)
                rows.Write(
                    group,
                    move.Partition.Topic,
                    move.Partition.Partition,
                    move.From,
                    move.To,
                    move.To - move.From,
                    ExecuteOption.Action(context, execute, move.To is null ? "delete" : "commit")
                );
        }

        ExecuteOption.Remind(context, execute);
    }
}
