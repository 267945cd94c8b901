using System.CommandLine;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Common;

/// <summary><c>--execute</c>: applies a change that is otherwise only previewed; see <see cref="Rule"/>.</summary>
internal static class ExecuteOption
{
    public const string Rule = """
        Commands that delete, move or overwrite data only show a preview until you add --execute.
        Commands that create or configure something apply immediately; preview them with --dry-run.
        If a new retention limit or queue policy would delete data, the command fails until you add --execute.
        """;

    public static Option<bool> Create() =>
        new("--execute") { Description = "Apply the change. Without this option, the command only shows a preview." };

    /// <summary>Creates the option for a command that applies immediately unless its plan deletes data.</summary>
    public static Option<bool> CreateForDeletions() => new("--execute") { Description = "Required if the change deletes existing data." };

    /// <summary>Returns whether a command with <see cref="CreateForDeletions"/> may apply a plan that has these warnings.</summary>
    public static bool Applies(CommandContext context, Option<bool> execute, IEnumerable<PlanWarning> warnings) =>
        !context.IsDryRun && (context.Get(execute) || !warnings.Any(warning => warning.DeletesData));

    /// <summary>
    /// Prints the warnings and the last line of a command with <see cref="CreateForDeletions"/>. It fails if only <c>--execute</c> was
    /// missing, because a script would take exit code 0 for an applied change.
    /// </summary>
    public static void Conclude(CommandContext context, Option<bool> execute, IReadOnlyList<PlanWarning> warnings)
    {
        context.Warn(warnings);
        if (Applies(context, execute, warnings))
            return;
        if (!context.IsDryRun)
            throw new LogctlException(ReminderOf(context));
        if (warnings.Any(warning => warning.DeletesData))
            CommandContext.Errors.WriteLine(ReminderOf(context));
        else
            LogctlCommand.NoteDryRun();
    }

    /// <summary>Returns whether <c>--execute</c> is missing, and if so prints the change that the command would make.</summary>
    public static bool OnlyPreviews(CommandContext context, Option<bool> execute, string change)
    {
        if (context.Get(execute))
            return false;
        context.Preview(change);
        Remind(context, execute);
        return true;
    }

    public static string Action(CommandContext context, Option<bool> execute, string verb) => context.Get(execute) ? verb : $"would {verb}";

    /// <summary>
    /// Prints the warnings of a change. A preview shows all warnings and a reminder to add <c>--execute</c>; an executed change shows only
    /// side effects.
    /// </summary>
    public static void Remind(CommandContext context, Option<bool> execute, params IEnumerable<PlanWarning> warnings)
    {
        context.Warn(
            warnings.Where(warning =>
                !context.Get(execute)
                || warning
                    is PlanWarning.GroupCreated
                        or PlanWarning.GroupOvertaken
                        or PlanWarning.GroupMoved
                        or PlanWarning.ChangeUndone
                        or PlanWarning.FinishedRecordsForgotten
                        or PlanWarning.OriginsFromHeaders
                        or PlanWarning.TopicOfQueue
                        or PlanWarning.RouteLosesOwner
                        or PlanWarning.RedrivenLettersOmitted
                        or PlanWarning.FewerReplicas
                        or PlanWarning.VoterRunning
            )
        );
        if (!context.Get(execute))
            CommandContext.Errors.WriteLine(ReminderOf(context));
    }

    private static string ReminderOf(CommandContext context) =>
        SafeText.Escape(
            $"Nothing was changed. Use --execute to make the change{(context.ClusterName is { } name ? $" in cluster {name}" : "")}."
        );
}
