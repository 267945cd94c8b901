using System.Text.RegularExpressions;

namespace LogCluster.Cli.Tests.Documents;

/// <summary>The examples in the README and in the pages of docs/.</summary>
internal static partial class UserPages
{
    private static readonly string Text = string.Join(
        '\n',
        Directory
            .GetFiles(Path.Combine(Repository.Root, "docs"), "*.md", SearchOption.AllDirectories)
            .Where(file => !Excluded().IsMatch(Path.GetRelativePath(Repository.Root, file)))
            .OrderBy(file => Path.GetFileName(file), StringComparer.Ordinal)
            .Prepend(Path.Combine(Repository.Root, "README.md"))
            .Select(File.ReadAllText)
    );

    /// <summary>Every line of the shell blocks, without its comment, in the order of the pages.</summary>
    public static IReadOnlyList<string> Examples { get; } =
    [
        .. Blocks("sh")
            .SelectMany(block => block.Split('\n', StringSplitOptions.RemoveEmptyEntries))
            .Select(line => line.Split(" # ")[0].Trim()),
    ];

    /// <summary>The examples, and then the commands that sentences and tables mention. Each command comes once.</summary>
    public static IReadOnlyList<string> Commands { get; } =
    [
        .. Examples
            .Concat(Mention().Matches(Text).Select(match => string.Join(' ', match.Value.Split('\n', StringSplitOptions.TrimEntries))))
            .Distinct(StringComparer.Ordinal),
    ];

    public static IEnumerable<string> Blocks(string language) =>
        Text.Split($"```{language}\n").Skip(1).Select(rest => rest.Split("```")[0]);

    [GeneratedRegex(@"(?<=`)(logctl|logcluster|kcat|curl|make|helm|kubectl|sudo|journalctl)\s[^`]+(?=`)", RegexOptions.ExplicitCapture)]
    private static partial Regex Mention();

    /// <summary>Matches examples, generated references, and the guides whose examples require certificates or ACLs.</summary>
    [GeneratedRegex(
        @"^docs/(examples/|reference/(?!errors)|security/(authentication|authorization|users)\.md)",
        RegexOptions.ExplicitCapture
    )]
    private static partial Regex Excluded();
}
