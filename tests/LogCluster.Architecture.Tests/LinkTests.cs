using System.Text.RegularExpressions;

namespace LogCluster.Architecture.Tests;

/// <summary>Follows the links between all documents. Links to the web are left alone, because tests stay on this machine.</summary>
public sealed partial class LinkTests
{
    private static readonly string[] Documents = [.. Repository.Files.Where(file => Path.GetExtension(file) == ".md")];

    [Fact]
    public void Links_lead_to_files_and_headings() => Assert.All(Documents, document => Assert.All(LinksOf(document), link =>
            {
                Assert.True(Path.Exists(link.Target), "the file does not exist");
                if (link.Anchor.Length > 0)
                    Assert.Contains(link.Anchor, AnchorsOf(link.Target), StringComparer.Ordinal);
            }));

    [Fact]
    public void Each_page_is_in_an_index()
    {
        var pages = Documents
            .Where(file => Repository.Relative(file).StartsWith("docs/", StringComparison.Ordinal))
            .ToLookup(file => Path.GetFileName(file) == "README.md");
        Assert.Empty(pages[false].Except(pages[true].SelectMany(LinksOf).Select(link => link.Target), StringComparer.Ordinal));
    }

    private static IEnumerable<(string Target, string Anchor)> LinksOf(string document) =>
        from link in Link().Matches(ProseOf(document))
        let target = link.Groups["target"].Value
        select (target.Length == 0 ? document : Path.GetFullPath(target, Path.GetDirectoryName(document)!), link.Groups["anchor"].Value);

    /// <summary>As GitHub makes them: in lower case, without punctuation, and with hyphens for spaces.</summary>
    private static IEnumerable<string> AnchorsOf(string document) =>
        from line in ProseOf(document).Split('\n')
        where line.StartsWith('#')
        let title = line.TrimStart('#').Trim().ToLowerInvariant().Replace(' ', '-')
        select string.Concat(title.Where(letter => char.IsLetterOrDigit(letter) || letter is '-' or '_'));

    private static string ProseOf(string document) =>
        string.Concat(File.ReadAllText(document).Split("```").Where((_, index) => index % 2 == 0));

    [GeneratedRegex(@"\]\((?!https?:)(?<target>[^)#]*)(#(?<anchor>[^)]*))?\)", RegexOptions.ExplicitCapture)]
    private static partial Regex Link();
}
