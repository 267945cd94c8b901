using LogCluster.Admin.Positions;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Groups;

/// <summary><c>logctl offsets history</c>: one row for each move of an offset, oldest first.</summary>
internal static class OffsetsHistoryCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var (name, count) = (GroupArgument.One(), CountOption.Create("The last N commits.", 20));
        return new LogctlCommand(
            "history",
            "Shows the last commits, resets and deletions of a group: when, from where to where, and by whom.",
            "logctl offsets history billing"
        )
        {
            name,
            count,
        }.WithAction(common, async context =>
        {
            var (changes, hasCommits) = await new OffsetHistory(context.Admin, context.Get(name), context.Cancellation).ReadAsync(
                context.Get(count)
            );
            if (!hasCommits)
                await CommandContext.Errors.WriteLineAsync(
                    "Only resets and deletions: commits need the permission to read __consumer_offsets."
                );
            using var rows = context.List(
                $"No offsets of group {context.Get(name)} are known.",
                "time",
                "event",
                "topic",
                "partition",
                "from",
                "to",
                "by"
            );
            foreach (var change in changes)
            {
                var kind = new Shown(
                    $"{change.Kind}".ToLowerInvariant(),
                    Tone: change.Kind == ChangeKind.Commit ? Tone.Plain : Tone.Warning
                );
                foreach (var move in change.Moves.DefaultIfEmpty())
                    rows.Write(
                        TimeText.ToIso(change.TimeMs),
                        kind,
                        move?.Partition.Topic,
                        move?.Partition.Partition,
                        move?.From,
                        move?.To,
                        change.Caller
                    );
            }
        });
    }
}

/// <summary><c>logctl offsets undo</c></summary>
internal static class OffsetsUndoCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var (name, execute) = (GroupArgument.One(), ExecuteOption.Create());
        return new LogctlCommand(
            "undo",
            "Takes back the last reset or deletion of offsets, or of the whole group. A second undo takes back the first.",
            "logctl offsets undo billing",
            "logctl offsets undo billing --execute"
        )
        {
            name,
            execute,
        }.WithChange(common, async context =>
        {
            var group = context.Get(name);
            var history = new OffsetHistory(context.Admin, group, context.Cancellation);
            var change = await history.FindUndoableAsync();
            await CommandContext.Errors.WriteLineAsync(
                SafeText.Escape(
                    $"This takes back the {$"{change.Kind}".ToLowerInvariant()} of "
                        + $"{TimeText.ToIso(change.TimeMs)}{(change.Caller is null ? "" : $" by {change.Caller}")}."
                )
            );
            await OffsetPlan.CheckGroupAsync(context, execute, group);
            var current = await context.Admin.Commits.FetchAsync(group);
            if (context.Get(execute))
                await history.UndoAsync(change);
            OffsetPlan.Show(
                context,
                execute,
                group,
                change.Moves.Select(move => new OffsetMove(
                    move.Partition,
                    current.TryGetValue(move.Partition, out var now) ? now.Offset : null,
                    move.From
                ))
            );
        });
    }
}
