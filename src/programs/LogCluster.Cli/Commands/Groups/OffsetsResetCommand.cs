using System.CommandLine;
using LogCluster.Admin.Operations;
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
        var to = Parameter.WithValue<string?>("--to", "WHERE", $"The new position: {PositionText.Help}.");
        var key = Parameter.WithValue<string?>(
            "--to-key",
            "KEY",
            "Reset to the first record with this key. Other partitions are unchanged."
        );
        var shift = Parameter.WithValue<long?>(
            "--shift",
            "N",
            "Shift by N records (backwards if negative), within the log's offset range."
        );
        var file = Parameter.WithValue<string?>("--file", "FILE", OffsetsFile.Help);
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "reset",
            "Reset the committed offsets of a stopped or paused group, to replay or skip records.",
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
                throw new WrongCommandLineException("--file already specifies the partitions: omit --topic and --all-topics.");
            if ((!hasSelection && context.Get(file) is null) || (selected.Count > 0 && context.Get(allTopics)))
                throw new WrongCommandLineException("Specify the partitions: --topic orders, --topic orders:0,1 or --all-topics.");
            if (position is OffsetPosition.Since since)
                await CommandContext.Errors.WriteLineAsync($"--to {context.Get(to)} means {TimeText.ToIso(since.TimestampMs)}.");
            var offsets = context.Get(file) is { } path ? OffsetsFile.Read(path, context.Get(name)) : null;
            var partitions =
                selected.Count > 0 ? await TopicSelection.ResolveAsync(context.Admin, await context.Queues.SelectAsync(selected)) : [];
            var group = offsets is null
                ? await context.Queues.GroupForAsync(context.Get(name), partitions.Select(id => id.Topic))
                : context.Get(name);
            await RunAsync(context, execute, group, reset => offsets is not null ? reset.PlanAsync(offsets)
                : position is not null ? reset.PlanAsync(partitions, position)
                : context.Get(key) is { } wantedKey ? PlanToKeyAsync(reset, partitions, wantedKey, context.Cancellation)
                : reset.PlanShiftAsync(partitions, context.Get(shift)!.Value));
        });
    }

    /// <summary>Plans a reset, applies it with <c>--execute</c>, and shows it.</summary>
    public static async Task RunAsync(
        CommandContext context,
        Option<bool> execute,
        string group,
        Func<OffsetReset, Task<OffsetPlan>> makePlan
    )
    {
        var reset = new OffsetReset(context.Admin, group);
        var plan = await makePlan(reset);
        if (context.Get(execute))
            await reset.ApplyAsync(plan);
        Show(context, execute, plan);
    }

    /// <summary>Shows the new offsets beside the old ones.</summary>
    public static void Show(CommandContext context, Option<bool> execute, OffsetPlan plan)
    {
        using (var rows = context.Rows("group", "topic", "partition", "current", "new", "difference", "action"))
        {
            foreach (var move in plan.Moves)
                rows.Write(
                    plan.Group,
                    move.Partition.Topic,
                    move.Partition.Partition,
                    move.From,
                    move.To,
                    move.To - move.From,
                    ExecuteOption.Action(context, execute, move.To is null ? "delete" : "commit")
                );
        }

        ExecuteOption.Remind(context, execute, plan.Warnings);
    }

    private static async Task<OffsetPlan> PlanToKeyAsync(
        OffsetReset reset,
        SortedSet<TopicPartition> partitions,
        string key,
        CancellationToken cancellation
    )
    {
        using var progress = Progress.Start("records read");
        return await reset.PlanToKeyAsync(partitions, key, () => progress.Add(1), cancellation);
    }
}
