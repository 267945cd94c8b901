using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Documents;

/// <summary>Generates the reference of logctl from the help of each command.</summary>
public sealed class ReferencePageTests
{
    [Fact]
    public async Task The_page_of_commands_is_current()
    {
        var root = await HelpAsync("");
        List<string> blocks =
        [
            "# logctl",
            "`--help` after a command prints its part of this page. The options and exit codes of this first part apply to all commands.",
            string.Join(", ", CommandsIn(root).Select(name => $"[{name}](#logctl-{name})")),
            ReferencePage.Verbatim(string.Join("\n\n", root.Select(section => string.Join('\n', section)))),
        ];
        var common = Section(root, "Options:").Select(FirstColumn).ToHashSet(StringComparer.Ordinal);
        foreach (var name in CommandsIn(root))
            await DescribeAsync(name, common, blocks);
        ReferencePage.Check("logctl.md", blocks);
    }

    private static async Task DescribeAsync(string command, HashSet<string> commonOptions, List<string> blocks)
    {
        var help = await HelpAsync(command);
        var own = help.Where(section => section[0] != "Description:" && !section[0].StartsWith("Exit codes:", StringComparison.Ordinal))
            .Select(section => string.Join('\n', section.Where(line => !commonOptions.Contains(FirstColumn(line)))))
            .Where(section => section != "Options:");
        // The parent may list an alias first, so the heading comes from the usage line.
        var words = Section(help, "Usage:").First().Split(' ')[..(command.Split(' ').Length + 1)];
        blocks.Add($"{new string('#', words.Length)} {string.Join(' ', words)}");
        blocks.Add(string.Join('\n', Section(help, "Description:")));
        blocks.Add(ReferencePage.Verbatim(string.Join("\n\n", own)));
        foreach (var name in CommandsIn(help))
            await DescribeAsync($"{command} {name}", commonOptions, blocks);
    }

    /// <summary>The lines of each section, beginning with its title.</summary>
    private static async Task<string[][]> HelpAsync(string command)
    {
        var text = (await new Logctl().RunAsync($"{command} --help")).Succeeded().Output;
        return
        [
            .. text.Split("\n\n", StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
                .Select(section => section.Split('\n')),
        ];
    }

    private static IEnumerable<string> Section(string[][] help, string title) =>
        help.Where(section => section[0] == title).SelectMany(section => section.Skip(1)).Select(line => line.Trim());

    private static IEnumerable<string> CommandsIn(string[][] help) =>
        help.Select(section => section[0])
            .Where(title => title.EndsWith(':'))
            .Except(["Description:", "Usage:", "Arguments:", "Options:", "Examples:"], StringComparer.Ordinal)
            .SelectMany(title => Section(help, title))
            .Select(line => line.Split(' ', ',')[0]);

    private static string FirstColumn(string line) => line.Trim().Split("  ")[0];
}
