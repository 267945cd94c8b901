using System.CommandLine;
using LogCluster.Admin.Connections;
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
