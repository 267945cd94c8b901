using System.CommandLine;
using LogCluster.Admin.Operations;

namespace LogCluster.Cli.Commands.Common;

/// <summary><c>--execute</c>: applies a change that is otherwise only previewed; see <see cref="Rule"/>.</summary>
internal static class ExecuteOption
{
    public const string Rule = """
        Commands that delete, move or overwrite data only show a preview until you add --execute.
        Commands that create or configure something apply immediately; preview them with --dry-run.
        That includes adding partitions and shortening retention, which cannot be undone.
        """;

    public static Option<bool> Create() =>
        new("--execute") { Description = "Apply the change. Without this option, the command only shows a preview." };

    /// <summary>Returns whether <c>--execute</c> is missing, and if so prints the change that the command would make.</summary>
    public static bool OnlyPreviews(CommandContext context, Option<bool> execute, string change)
    {
        if (context.Get(execute))
            return false;
        CommandContext.Errors.WriteLine(SafeText.Escape($"Would {change}."));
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
            )
        );
        if (!context.Get(execute))
            CommandContext.Errors.WriteLine("Nothing was changed. Use --execute to make the change.");
    }
}
