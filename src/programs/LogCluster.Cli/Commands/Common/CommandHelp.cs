using System.CommandLine;
using System.CommandLine.Help;
using System.CommandLine.Invocation;

namespace LogCluster.Cli.Commands.Common;

/// <summary>Extends the standard help with examples and exit codes, and groups the top-level commands under headings.</summary>
internal sealed class CommandHelp(HelpAction standard, IReadOnlyList<CommandSection> sections) : SynchronousCommandLineAction
{
    public override int Invoke(ParseResult parseResult)
    {
        var (command, output) = (parseResult.CommandResult.Command, parseResult.InvocationConfiguration.Output);
        var result = command is RootCommand ? WriteOverview(parseResult, output) : standard.Invoke(parseResult);
        if (command is LogctlCommand { Examples: { Count: > 0 } examples })
            WriteSection(output, "Examples", examples);
        output.WriteLine("Exit codes: 0 success; 1 failure, incomplete result or corruption found; 2 usage error.");
        return result;
    }

    private int WriteOverview(ParseResult parsed, TextWriter output)
    {
        // The library cannot replace a single section, so its last one, the flat command list, is cut off.
        using var text = new StringWriter();
        parsed.InvocationConfiguration.Output = text;
        var result = standard.Invoke(parsed);
        output.Write(text.ToString().Split("Commands:")[0]);
        var width = sections.SelectMany(section => section.Commands).Max(command => command.Name.Length);
        foreach (var (title, commands) in sections)
            WriteSection(output, title, commands.Select(command => $"{command.Name.PadRight(width)}  {SummaryOf(command)}"));
        output.WriteLine(ExecuteOption.Rule);
        output.WriteLine();
        return result;
    }

    private static string SummaryOf(Command command) => $"{command.Description!.Split(". ")[0].TrimEnd('.')}.";

    private static void WriteSection(TextWriter output, string title, IEnumerable<string> lines)
    {
        output.WriteLine($"{title}:");
        foreach (var line in lines)
            output.WriteLine($"  {line}");
        output.WriteLine();
    }
}

/// <summary>The commands that <c>logctl --help</c> lists under one heading.</summary>
internal sealed record CommandSection(string Title, IReadOnlyList<Command> Commands);
