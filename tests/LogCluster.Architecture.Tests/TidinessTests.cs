using System.Text.RegularExpressions;

namespace LogCluster.Architecture.Tests;

/// <summary>
/// Keeps the repository readable: a README for each project, a fixed top level, and plain English.
/// </summary>
public sealed class TidinessTests
{
    private static readonly string[] TopLevel =
    [
        ".ci",
        ".csharpierignore",
        ".editorconfig",
        ".github",
        ".gitignore",
        "ARCHITECTURE.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "Directory.Build.props",
        "Directory.Build.targets",
        "Directory.Packages.props",
        "LICENSE",
        "LogCluster.sln",
        "Makefile",
        "README.md",
        "bench",
        "chaos-tests",
        "docs",
        "global.json",
        "helm",
        "src",
        "tests",
    ];

    /// <summary>
    /// Phrases of translated English. A space also stands for a line break in a comment. Each phrase is written in two parts, so that this
    /// file does not find itself.
    /// </summary>
    private static readonly string[] TranslatedPhrases =
    [
        "who" + "ever",
        "a" + "new",
        "for " + "ever",
        "as " + "ever",
        "no" + "body [a-z]+",
        "looked at " + "again",
        "told " + "of",
        "is no " + "member",
        "(?:to|for|from|by|costs) " + "who",
        "of " + "before",
        "to be " + "had",
    ];

    /// <summary>Substitutes for standard terms, each with the term to use. No pattern matches its own text.</summary>
    private static readonly (string Pattern, string Preferred)[] NonstandardTerms =
    [
        ("(?:fail[-]over|look[-]up|back[-]off|time[-]out|set[-]up)s?", "the spelling without a hyphen"),
        // A row of "logctl migrate check" has this name, which scripts match.
        (@"plug[-]ins?(?![""`]|\x20{2})", "plugin"),
        ("m[e]nd(?:s|ed|ing)?", "fix"),
        ("planted [m]istakes?", "injected bug"),
        ("(?:records|bytes|messages|requests) a second", "per second"),
        ("(?:Kafka|RabbitMQ)'s clients", "Kafka clients, or RabbitMQ clients"),
        ("times? to live", "TTL"),
        ("the way [b]ack", "rollback"),
        ("node by [n]ode", "rolling upgrade, or one node at a time"),
        ("in the place [o]f", "drop-in replacement, or instead of"),
        ("asks? again", "retry"),
    ];

    /// <summary>Verbs that make "What ..." a sentence without a subject.</summary>
    private const string Verbs =
        "is|are|was|were|has|have|had|can|may|must|will|would|does|happens|"
        + "fails|follows|lies|stands|comes|becomes|tells|keeps|makes|runs|needs|costs";

    /// <summary>Texts that people read.</summary>
    private static readonly string[] TextExtensions =
    [
        ".cs",
        ".md",
        ".kmsg",
        ".txt",
        ".py",
        ".cjs",
        ".mjs",
        ".tsx",
        ".props",
        ".targets",
        "",
    ];

    [Fact]
    public void The_top_level_is_fixed()
    {
        var entries = Directory.EnumerateFileSystemEntries(Repository.Root).Select(Path.GetFileName);
        Assert.Equal(TopLevel, entries.Except(Repository.Ignored).Order(StringComparer.Ordinal));
    }

    /// <summary>A stranger has only the clone. The pattern finds a path in one string, or as a list of its elements.</summary>
    [Fact]
    public void Only_the_entry_of_CI_names_the_folder_beside_the_clone()
    {
        var folder = AcrossLines(
            """\.\.(?:/|["'],\s*["'])shared\b|\bshared(?:/|["'],\s*["'])(?:peers|reference|golden|design|cases)\b""",
            RegexOptions.None
        );
        Assert.Equal([".ci/run"], Repository.Files.Where(file => folder.IsMatch(File.ReadAllText(file))).Select(Repository.Relative));
    }

    /// <summary>An exception of such a method ends the process, whatever unit it belongs to.</summary>
    [Fact]
    public void No_async_method_is_without_a_task() =>
        Assert.DoesNotContain(Repository.Files, file =>
            Repository.Relative(file).StartsWith("src/", StringComparison.Ordinal)
            && Path.GetExtension(file) == ".cs"
            && File.ReadAllText(file).Contains("async void", StringComparison.Ordinal)
        );

    [Fact]
    public void Every_project_says_what_it_is_for() =>
        Assert.All(Repository.SourceProjects, project =>
            Assert.True(File.Exists(Path.Combine(Path.GetDirectoryName(project)!, "README.md")), $"{project} has no README.md beside it")
        );

    [Theory]
    [InlineData("src")]
    [InlineData("tests")]
    [InlineData("bench")]
    [InlineData("chaos-tests")]
    public void No_work_is_left_for_later(string folder)
    {
        // In two parts each, so that this file does not find itself.
        string[] marks = ["TO" + "DO", "FIX" + "ME", "NotImplemented" + "Exception"];
        Assert.All(Repository.Code(folder), file => Assert.DoesNotContain(File.ReadLines(file), line => marks.Any(line.Contains)));
    }

    [Fact]
    public void Texts_are_in_plain_English() => AssertAbsent([.. TranslatedEnglish.Select(pattern => (pattern, "plain English"))]);

    /// <summary>Hyphenated identifiers, such as the names of injected bugs, are exempt.</summary>
    [Fact]
    public void Texts_use_the_standard_terms() =>
        AssertAbsent([
            .. NonstandardTerms.Select(term =>
                (AcrossLines($@"\b(?<![-/]){term.Pattern}\b(?!-)", RegexOptions.IgnoreCase), term.Preferred)
            ),
        ]);

    private static void AssertAbsent((Regex Pattern, string Preferred)[] rules)
    {
        var found = new List<string>();
        foreach (var file in Repository.Files.Where(file => TextExtensions.Contains(Path.GetExtension(file))))
        {
            var name = Repository.Relative(file);
            var text = File.ReadAllText(file);
            found.AddRange(
                from rule in rules
                from match in rule.Pattern.Matches(text)
                select $"{name}:{text.AsSpan(0, match.Index).Count('\n') + 1}: {match.Value} (use {rule.Preferred})"
            );
        }

        Assert.True(found.Count == 0, $"Follow the writing style in CONTRIBUTING.md:\n{string.Join('\n', found)}");
    }

    private static readonly Regex[] TranslatedEnglish =
    [
        AcrossLines($@"\b(?:{string.Join('|', TranslatedPhrases)})\b", RegexOptions.IgnoreCase),
        // Sentences that begin with "Who" or "What" and a verb, except questions.
        AcrossLines($@"\bWh(?:om? [a-z]+|at (?:{Verbs}))\b(?<=(?:[.!|] |[\n>""]|// |- )Wh[^.]+)(?![^.!?]*\?)", RegexOptions.None),
    ];

    private static Regex AcrossLines(string pattern, RegexOptions options) =>
        new(pattern.Replace(" ", @"(?:[ \t]+|[ \t]*\n[ \t]*(?://+|\#)?[ \t]*)", StringComparison.Ordinal), options | RegexOptions.Compiled);

    [Fact]
    public void Every_project_is_in_the_solution()
    {
        var solution = File.ReadAllText(Path.Combine(Repository.Root, "LogCluster.sln"));
        foreach (var folder in new[] { "src", "tests", "bench", "chaos-tests" })
        {
            var projects = Directory.EnumerateFiles(Path.Combine(Repository.Root, folder), "*.csproj", SearchOption.AllDirectories);
            // Only "make frameworks" needs the many packages of this one.
            projects = projects.Where(project => Path.GetFileName(project) != "LogCluster.Frameworks.csproj");
            Assert.All(projects, project => Assert.Contains(Path.GetFileName(project), solution, StringComparison.Ordinal));
        }
    }
}
