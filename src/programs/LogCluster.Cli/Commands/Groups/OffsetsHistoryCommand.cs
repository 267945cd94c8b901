using System.CommandLine;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Positions;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Groups;

/// <summary><c>logctl offsets history</c>: lists a group's offset changes, oldest first.</summary>
internal static class OffsetsHistoryCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var (name, count) = (GroupArgument.One(), CountOption.Create("The last N commits.", 20));
        return new LogctlCommand(
            "history",
            "Show a group's recent offset commits, resets and deletions, with their time, offsets and user.",
            "logctl offsets history billing"
        )
        {
            name,
            count,
        }.WithAction(common, async context =>
        {
            var (changes, hasCommits) = await new OffsetHistory(
                context.Admin,
                await context.Queues.GroupAsync(context.Get(name)),
                context.Cancellation
            ).ReadAsync(context.Get(count));
            if (!hasCommits)
                await CommandContext.Errors.WriteLineAsync(
                    "Showing only resets and deletions. Listing commits requires permission to read __consumer_offsets."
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

/// <summary><c>logctl offsets undo</c>: reverts a group's last offset reset or deletion.</summary>
internal static class OffsetsUndoCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var (name, execute) = (GroupArgument.One(), ExecuteOption.Create());
        var evenIfMoved = new Option<bool>("--even-if-moved") { Description = "Undo even if the group has committed other offsets since." };
        return new LogctlCommand(
            "undo",
            "Undo the last offset reset, offset deletion or group deletion. A second undo reverts the first.",
            "logctl offsets undo billing",
            "logctl offsets undo billing --execute"
        )
        {
            name,
            evenIfMoved,
            execute,
        }.WithChange(common, async context =>
        {
            var undo = new OffsetUndo(context.Admin, await context.Queues.GroupAsync(context.Get(name)));
            var plan = await undo.PlanAsync(expectedTimeMs: null, context.Cancellation);
            if (context.Get(execute) && !context.Get(evenIfMoved) && plan.Offsets.Warnings.Contains(new PlanWarning.MovedSinceChange()))
                throw new LogctlException(
                    $"The group has moved since its last known reset at {TimeText.ToIso(plan.Change.TimeMs)}, so that may be the "
                        + "wrong reset. See: logctl offsets history. To undo it anyway, add --even-if-moved."
                );
            if (context.Get(execute))
                await undo.ApplyAsync(plan);
            OffsetsResetCommand.Show(context, execute, plan.Offsets);
        });
    }
}
