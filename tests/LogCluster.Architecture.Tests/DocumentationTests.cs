using System.Text.RegularExpressions;

namespace LogCluster.Architecture.Tests;

/// <summary>The documentation names only types, members and files that exist, so a rename must include it.</summary>
public sealed partial class DocumentationTests
{
    /// <summary>Builds and runs create the files below these folders.</summary>
    private static readonly string[] CreatedFolders = ["artifacts/", "data/"];

    /// <summary>The names from JMS, Spring and ActiveMQ that the guides quote.</summary>
    private static readonly string[] JavaNames =
    [
        "ActiveMQ.DLQ",
        "ActiveMQConnectionFactory",
        "BlobMessage",
        "Consumer.A.VirtualTopic.T",
        "JMSRedelivered",
        "JMSXDeliveryCount",
        "JmsConnectionFactory",
        "JmsPoolConnectionFactory",
        "JmsTemplate",
        "QueueBrowser",
        "TransactionRolledBackException",
        "VirtualTopic.T",
    ];

    /// <summary>The names in each source file.</summary>
    private static readonly Lazy<List<HashSet<string>>> Sources = new(() =>
        [.. Repository.Files.Where(file => Path.GetExtension(file) is ".cs" or ".kmsg").Select(NamesIn)]
    );

    /// <summary>A line for each file of the repository.</summary>
    private static readonly Lazy<string> Paths = new(() =>
        string.Concat(Repository.Files.Select(file => $"/{Repository.Relative(file)}\n"))
    );

    public static TheoryData<string> Documents =>
        [
            "README.md",
            "ARCHITECTURE.md",
            "CONTRIBUTING.md",
            .. Repository.Files.Select(Repository.Relative).Where(file => Guide().IsMatch(file)),
            .. Repository
                .Files.Select(Repository.Relative)
                .Where(file =>
                    file.EndsWith("/README.md", StringComparison.Ordinal) && file.Split('/')[0] is "src" or "tests" or "chaos-tests"
                ),
        ];

    [Theory]
    [MemberData(nameof(Documents))]
    public void Types_and_members_in_backticks_exist(string document)
    {
        var missing = CodeSpans(document)
            .Except(JavaNames, StringComparer.Ordinal)
            .Where(span => Name().IsMatch(span) && !IsInSources(span) && !IsFile(span));
        Assert.True(!missing.Any(), $"{document} names what no source file has: {string.Join(", ", missing)}");
    }

    [Theory]
    [MemberData(nameof(Documents))]
    public void Paths_in_backticks_exist(string document)
    {
        var missing = CodeSpans(document)
            .Where(span => RelativePath().IsMatch(span) && !CreatedFolders.Any(span.StartsWith) && !IsFile(span));
        Assert.True(!missing.Any(), $"{document} names files that do not exist: {string.Join(", ", missing)}");
    }

    private static string Read(string document) => File.ReadAllText(Path.Combine(Repository.Root, document));

    private static IEnumerable<string> CodeSpans(string document) =>
        CodeSpan()
            .Matches(Read(document))
            .Select(span => span.Groups["code"].Value)
            .Where(span => !Placeholder().IsMatch(span))
            .Distinct(StringComparer.Ordinal);

    /// <summary>Leaves comments out, because they may still have an old name.</summary>
    private static HashSet<string> NamesIn(string file) =>
        File.ReadLines(file)
            .Where(line => !line.TrimStart().StartsWith('#'))
            .SelectMany(line => Word().Matches(line.Split("//")[0]))
            .Select(word => word.Value)
            .ToHashSet(StringComparer.Ordinal);

    /// <summary>True if one source file has all parts of the name, such as a type and its member.</summary>
    private static bool IsInSources(string name)
    {
        var parts = Word().Matches(name.Split('(', '<')[0]).Select(part => part.Value).ToList();
        return Sources.Value.Exists(words => parts.TrueForAll(words.Contains));
    }

    /// <summary>A path may begin at any folder, and leave out the extension and the prefix "LogCluster.".</summary>
    private static bool IsFile(string path) =>
        "/.".Any(before => "/.\n".Any(after => Paths.Value.Contains($"{before}{path.TrimEnd('/')}{after}", StringComparison.Ordinal)));

    [GeneratedRegex(@"(?<!`)`(?<code>[^`\n]+)`(?!`)", RegexOptions.ExplicitCapture)]
    private static partial Regex CodeSpan();

    /// <summary>Matches all pages except generated references, and guides that quote JAAS or ACL names.</summary>
    [GeneratedRegex(@"^docs/(?!reference/(?!errors)|security/(authentication|quotas|users)).*\.md$", RegexOptions.ExplicitCapture)]
    private static partial Regex Guide();

    /// <summary>Stands for a name that the reader chooses, as in <c>NAMEHandler</c>.</summary>
    [GeneratedRegex(@"\b(NAME|KIND|ID/)", RegexOptions.ExplicitCapture)]
    private static partial Regex Placeholder();

    /// <summary>A name in PascalCase, perhaps with members, type arguments or arguments.</summary>
    [GeneratedRegex(@"^(?=.*[a-z])[A-Z]\w*(\.[A-Z]\w*)*(<.*>)?(\(.*\))?$", RegexOptions.ExplicitCapture)]
    private static partial Regex Name();

    [GeneratedRegex(@"^\w[\w.-]*/[\w./-]*$|^[\w-]+\.md$")]
    private static partial Regex RelativePath();

    [GeneratedRegex(@"\b[A-Z]\w*")]
    private static partial Regex Word();
}
