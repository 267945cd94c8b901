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
using LogCluster.Cli.Commands.State;
using LogCluster.Cli.Commands.Topics;
using LogCluster.Cli.Commands.Transactions;
using LogCluster.Cli.Commands.Typing;
using LogCluster.Cli.Output;
using LogCluster.Storage.Disk;

namespace LogCluster.Cli;

/// <summary>
/// Parses the command line, runs the command and returns the exit code. Neither a wrong command line nor an error of a broker shows a stack
/// trace.
/// </summary>
internal static class Logctl
{
    public static async Task<int> Main(string[] args)
    {
        FilePermissions.CloseNewFiles();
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
            await Console.Error.WriteLineAsync(
                $"logctl failed with an internal error. Please report this bug: {e.Message} ({e.GetType().Name})"
            );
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
                    ? $"{TypedWords.PathOf(command)} does not accept the argument {parsed.UnmatchedTokens[0]}."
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

    /// <summary>Returns an error message that names the missing subcommand or argument; null for other parse errors.</summary>
    private static string? MissingArgument(ParseResult parsed)
    {
        var command = parsed.CommandResult.Command;
        if (command.Subcommands.Count > 0 && parsed.UnmatchedTokens.Count == 0)
            return $"{TypedWords.PathOf(command)}: "
                + $"add one of {string.Join(", ", command.Subcommands.Select(subcommand => subcommand.Name))}.";
        var missing = command.Arguments.FirstOrDefault(argument =>
            argument.Arity.MinimumNumberOfValues > 0 && parsed.GetResult(argument) is null or { Tokens.Count: 0 }
        );
        return missing is null || parsed.UnmatchedTokens.Count > 0 ? null : $"{TypedWords.PathOf(command)}: specify the {missing.Name}.";
    }
}

/// <summary>Builds the tree of all commands, which parses the command line.</summary>
internal static class CommandTree
{
    public static RootCommand Create()
    {
        var common = new CommonOptions();
        var root = new RootCommand("Administer LogCluster or any Kafka-compatible cluster.");
        common.AddTo(root);
        CommandSection[] sections =
        [
            new(
                "Topics and records",
                [
                    TopicsCommand.Create(common),
                    ProduceCommand.Create(common),
                    ConsumeCommand.Create(common),
                    SearchCommand.Create(common),
                    TraceCommand.Create(common),
                    SchemasCommand.Create(common),
                    TransactionsCommand.Create(common),
                ]
            ),
            new("Consumer groups", [GroupsCommand.Create(common), OffsetsCommand.Create(common), BacklogCommand.Create(common)]),
            new(
                "Queues and exchanges",
                [
                    QueuesCommand.Create(common),
                    DeadLettersCommand.Create(common),
                    ExchangesCommand.Create(common),
                    AmqpCommand.Create(common),
                ]
            ),
            new(
                "Cluster management",
                [
                    ClusterCommand.Create(common),
                    ConfigCommand.Create(common),
                    PartitionsCommand.Create(common),
                    RebalanceCommand.Create(common),
                    RehearseCommand.Create(common),
                    ClientsCommand.Create(common),
                    QuorumCommand.Create(common),
                ]
            ),
            new("Configuration as code", StateCommands.Create(common)),
            new(
                "Backup and migration",
                [BackupCommand.Create(common), RestoreCommand.Create(common), StandbyCommands.Create(common), MigrateCommand.Create(common)]
            ),
            new(
                "Security",
                [
                    UsersCommand.Create(common),
                    AclsCommand.Create(common),
                    QuotasCommand.Create(common),
                    TenantsCommand.Create(common),
                    SecurityCommand.Create(common),
                ]
            ),
            new(
                "Monitoring and troubleshooting",
                [
                    HealthCommand.Create(common),
                    ConsoleCommand.Create(common),
                    LogCommand.Create(common),
                    BenchCommand.Create(common),
                    DebugCommand.Create(common),
                ]
            ),
            new("Client setup", [ContextCommand.Create(common), CompletionCommand.Create(common)]),
        ];
        foreach (var command in sections.SelectMany(section => section.Commands))
            root.Subcommands.Add(command);
        new NameCompletion(common).AddTo(root);
        foreach (var help in root.Options.OfType<HelpOption>())
        {
            help.Action = new CommandHelp((HelpAction)help.Action!, sections);
            // Names for another system; here they would only appear in completions.
            help.Aliases.Remove("/h");
            help.Aliases.Remove("/?");
        }

        return root;
    }
}
