using System.CommandLine;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Common;

/// <summary><c>--watch [DURATION]</c>: repeats the output of a command until Ctrl-C.</summary>
internal static class WatchOption
{
    private const int DefaultSeconds = 2;

    public static Option<TimeSpan?> Create() =>
        new("--watch", "-w")
        {
            Description = $"Refresh the output at this interval until Ctrl-C. Default: {DefaultSeconds}s.",
            HelpName = "DURATION",
            Arity = ArgumentArity.ZeroOrOne,
            CustomParser = result =>
                result.Tokens.Count == 0
                    ? TimeSpan.FromSeconds(DefaultSeconds)
                    : TypedDuration.ParseUpTo(TimeSpan.FromDays(1), "--watch", result),
        };

    public static async Task RunAsync(CommandContext context, Option<TimeSpan?> watch, Func<Task> show)
    {
        var interval = context.IsGiven(watch) ? context.Get(watch) : null;
        for (var isFirst = true; ; isFirst = false)
        {
            if (interval is not null && !Console.IsOutputRedirected)
                await context.Output.WriteAsync("\u001b[2J\u001b[H");
            try
            {
                await show();
            }
            catch (Exception e) when (!isFirst && e is AdminException or IOException)
            {
                // A watch is most useful while brokers fail.
                CommandContext.Errors.WriteLine(Advice.Explain(e));
            }

            await context.Output.FlushAsync();
            if (interval is null)
                return;
            context.ReportGaps();
            try
            {
                await Task.Delay(interval.Value, context.Cancellation);
            }
            catch (OperationCanceledException)
            {
                // Ctrl-C is the normal end of a watch.
                return;
            }
        }
    }
}

/// <summary><c>--wait DURATION</c>: lets a command retry while brokers start.</summary>
internal static class WaitOption
{
    /// <summary>Parses the duration. A number without a unit means seconds.</summary>
    public static TimeSpan Parse(string text) =>
        TypedDuration.TryParse(text) ?? throw new WrongCommandLineException($"--wait {text}: use a duration such as 90s or 5m.");

    /// <summary>Retries a change while no broker responds, or while <paramref name="passes"/> classifies its error as transient.</summary>
    public static async Task<T> RetryAsync<T>(RetryDelay delay, Func<Task<T>> change, Func<AdminException, bool> passes)
    {
        for (var isFirst = true; ; isFirst = false)
        {
            try
            {
                return await change();
            }
            catch (Exception e) when (e is IOException or NoBrokerException || (e is AdminException fault && passes(fault)))
            {
                if (delay.IsOver)
                    throw;
                await delay.WaitAsync();
                if (isFirst)
                    CommandContext.Errors.WriteLine($"Waiting for brokers. {e.Message}");
            }
        }
    }
}

/// <summary><c>--execute</c>: applies a change that is otherwise only previewed; see <see cref="Rule"/>.</summary>
internal static class ExecuteOption
{
    public const string Rule = """
        Commands that delete, move or overwrite data only show a preview until you add --execute.
        Commands that create or configure something apply immediately; preview them with --dry-run.
        That includes adding partitions and shortening retention, which cannot be undone.
        For compatibility with scripts, acls delete, context delete, exchanges unbind and cluster forget also run
        without --execute, but then ask for confirmation on a terminal.
        """;

    public static Option<bool> Create() =>
        new("--execute") { Description = "Apply the change. Without this option, the command only shows a preview." };

    /// <summary>
    /// Prompts the user to confirm a change. Throws <see cref="LogctlException"/> if the user declines. Never prompts if a standard stream
    /// is redirected.
    /// </summary>
    public static void ConfirmOnTerminal(string description)
    {
        if (Console.IsInputRedirected || Console.IsOutputRedirected || Console.IsErrorRedirected)
            return;
        CommandContext.Errors.Write($"{description.Split(". ")[0].TrimEnd('.')}? This takes effect immediately. [y/N] ");
        if (Console.ReadLine()?.Trim().ToUpperInvariant() is not ("Y" or "YES"))
            throw new LogctlException("Nothing was changed. Use --dry-run for a preview, or --execute to skip this prompt.");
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
