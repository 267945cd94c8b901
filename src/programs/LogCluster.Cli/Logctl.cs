using System.CommandLine;
using System.CommandLine.Help;
using System.CommandLine.Invocation;
using LogCluster.Admin.Connections;
using LogCluster.Cli.Commands.Backups;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Commands.Diagnosis;
using LogCluster.Cli.Commands.Files;
using LogCluster.Cli.Commands.Groups;
using LogCluster.Cli.Commands.Messages;
using LogCluster.Cli.Commands.Moves;
using LogCluster.Cli.Commands.Nodes;
using LogCluster.Cli.Commands.Queues;
using LogCluster.Cli.Commands.Security;
using LogCluster.Cli.Commands.Settings;
using LogCluster.Cli.Commands.Topics;
using LogCluster.Cli.Commands.Transactions;
using LogCluster.Cli.Commands.Typing;
using LogCluster.Cli.Output;

namespace LogCluster.Cli;

/// <summary>
/// Parses the command line, runs the command and returns the exit code. Neither a wrong command line nor an error of a broker shows a stack
/// trace.
/// </summary>
internal static class Logctl
{
    public static async Task<int> Main(string[] args)
    {
        try
        {
            var root = CommandTree.Create();
            var words = TypedWords.Translate(root, args);
            // '@' starts a time here, not the name of a response file.
            var parsed = root.Parse(words, new ParserConfiguration { ResponseFileTokenReplacer = null });
            if (parsed.Action is null or ParseErrorAction || parsed.Errors.Count == 0)
                TypedWords.CheckArguments(parsed, words);
            return await RunAsync(parsed);
        }
        catch (WrongCommandLineException e)
        {
            await Console.Error.WriteLineAsync(e.Message);
            return ExitCode.WrongCommandLine;
        }
        catch (Exception e)
        {
            await Console.Error.WriteLineAsync($"logctl has failed, which is a defect of this program: {e.Message} ({e.GetType().Name})");
            return ExitCode.Failed;
        }
    }

    private static async Task<int> RunAsync(ParseResult parsed)
    {
        // Help, version and completion work even if the rest of the command line is wrong.
        if (parsed.Errors.Count > 0 && parsed.Action is null or ParseErrorAction)
        {
            var command = parsed.CommandResult.Command;
            // For a word too many, the parser also reports other errors, which add nothing.
            var extra =
                parsed.UnmatchedTokens.Count > 0
                    ? $"{TypedWords.PathOf(command)} does not take the word {parsed.UnmatchedTokens[0]}."
                    : null;
            await Console.Error.WriteLineAsync(
                (MissingArgument(parsed) ?? extra ?? WrongValue.Describe(parsed.Errors[0]) ?? parsed.Errors[0].Message)
                    + TypedWords.TryHelp(command)
            );
            return ExitCode.WrongCommandLine;
        }

        try
        {
            using var interruption = new Interruption();
            // On another thread, because some commands never wait.
            var running = Task.Run(() =>
                parsed.InvokeAsync(
                    new InvocationConfiguration { EnableDefaultExceptionHandler = false, ProcessTerminationTimeout = null },
                    interruption.Token
                )
            );
            return await Task.WhenAny(running, interruption.Overdue) == running ? await running : throw new OperationCanceledException();
        }
        catch (Exception e) when (e is AdminException or IOException or UnauthorizedAccessException or InvalidDataException)
        {
            await Console.Error.WriteLineAsync(Advice.Explain(e));
            return e is AdminException { Fault: AdminFault.InvalidInput } ? ExitCode.WrongCommandLine : ExitCode.Failed;
        }
        catch (OperationCanceledException)
        {
            await Console.Error.WriteLineAsync("Interrupted.");
            return ExitCode.Failed;
        }
    }

    /// <summary>Says what to add, if only a command or an argument is missing; otherwise null.</summary>
    private static string? MissingArgument(ParseResult parsed)
    {
        var command = parsed.CommandResult.Command;
        if (command.Subcommands.Count > 0 && parsed.UnmatchedTokens.Count == 0)
            return $"{TypedWords.PathOf(command)}: "
                + $"add one of {string.Join(", ", command.Subcommands.Select(subcommand => subcommand.Name))}.";
        var missing = command.Arguments.FirstOrDefault(argument =>
            argument.Arity.MinimumNumberOfValues > 0 && parsed.GetResult(argument) is null or { Tokens.Count: 0 }
        );
        return missing is null || parsed.UnmatchedTokens.Count > 0 ? null : $"{TypedWords.PathOf(command)}: name the {missing.Name}.";
    }
}

/// <summary>Builds the tree of all commands, which parses the command line.</summary>
internal static class CommandTree
{
    public static RootCommand Create()
    {
        var common = new CommonOptions();
        var root = new RootCommand("Administers LogCluster, or any cluster that speaks Apache Kafka's protocol.");
        common.AddTo(root);
        root.Subcommands.Add(TopicsCommand.Create(common));
        root.Subcommands.Add(PartitionsCommand.Create(common));
        root.Subcommands.Add(ProduceCommand.Create(common));
        root.Subcommands.Add(ConsumeCommand.Create(common));
        root.Subcommands.Add(SearchCommand.Create(common));
        root.Subcommands.Add(TraceCommand.Create(common));
        root.Subcommands.Add(GroupsCommand.Create(common));
        root.Subcommands.Add(OffsetsCommand.Create(common));
        root.Subcommands.Add(BacklogCommand.Create(common));
        root.Subcommands.Add(QueuesCommand.Create(common));
        root.Subcommands.Add(DeadLettersCommand.Create(common));
        root.Subcommands.Add(ExchangesCommand.Create(common));
        root.Subcommands.Add(AmqpCommand.Create(common));
        root.Subcommands.Add(SchemasCommand.Create(common));
        root.Subcommands.Add(TransactionsCommand.Create(common));
        root.Subcommands.Add(HealthCommand.Create(common));
        root.Subcommands.Add(ConsoleCommand.Create(common));
        root.Subcommands.Add(ClusterCommand.Create(common));
        root.Subcommands.Add(BackupCommand.Create(common));
        root.Subcommands.Add(RestoreCommand.Create(common));
        root.Subcommands.Add(MigrateCommand.Create(common));
        root.Subcommands.Add(RebalanceCommand.Create(common));
        root.Subcommands.Add(QuorumCommand.Create(common));
        root.Subcommands.Add(ConfigCommand.Create(common));
        root.Subcommands.Add(UsersCommand.Create(common));
        root.Subcommands.Add(QuotasCommand.Create(common));
        root.Subcommands.Add(TenantsCommand.Create(common));
        root.Subcommands.Add(SecurityCommand.Create(common));
        root.Subcommands.Add(AclsCommand.Create(common));
        root.Subcommands.Add(LogCommand.Create(common));
        root.Subcommands.Add(BenchCommand.Create(common));
        root.Subcommands.Add(DebugCommand.Create(common));
        root.Subcommands.Add(ContextCommand.Create(common));
        root.Subcommands.Add(CompletionCommand.Create(common));
        new NameCompletion(common).AddTo(root);
        foreach (var help in root.Options.OfType<HelpOption>())
        {
            help.Action = new ExamplesHelp((HelpAction)help.Action!);
            // Names for another system; here they would only appear in completions.
            help.Aliases.Remove("/h");
            help.Aliases.Remove("/?");
        }

        return root;
    }
}
