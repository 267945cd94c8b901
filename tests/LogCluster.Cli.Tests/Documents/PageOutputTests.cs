using System.Text.RegularExpressions;

namespace LogCluster.Cli.Tests.Documents;

/// <summary>
/// Types the commands in the <c>console</c> blocks of each page, on a new cluster, and compares what they print with the page.
/// LOGCLUSTER_UPDATE_SNAPSHOTS=1 writes the output into the page instead, unless the page has shortened it with three dots.
/// </summary>
public sealed partial class PageOutputTests
{
    private const string MovePage = "docs/migrate/from-kafka.md";

    public static TheoryData<string> Pages =>
        [
            .. Directory
                .GetFiles(Path.Combine(Repository.Root, "docs"), "*.md", SearchOption.AllDirectories)
                .Append(Path.Combine(Repository.Root, "README.md"))
                .Where(file => PageStep.AllOf(File.ReadAllText(file)).Exists(step => !step.NeedsKubernetes))
                .Select(file => Path.GetRelativePath(Repository.Root, file))
                .Where(page => page != MovePage)
                .Order(StringComparer.Ordinal),
        ];

    [Theory]
    [MemberData(nameof(Pages))]
    public Task The_commands_print_what_the_page_shows(string page) => FollowAsync(page, "logcluster");

    [KafkaToolsFact]
    [Trait("Category", "Long")]
    public Task The_move_from_Kafka_goes_as_its_page_shows() => FollowAsync(MovePage, "kafka");

    [Theory]
    [InlineData("lag  3  0.2 s ago", "lag 3 12 s ago", true)]
    [InlineData("3 9kzDjzGF2dhAoYijn-_RSA", "3 B-zDjzGF2dhAoYijn-_RSA", true)]
    [InlineData("lag 3", "lag 4", false)]
    [InlineData("", "No broker responds.", false)]
    [InlineData("a\n...\nd", "a\nb\nc\nd", true)]
    [InlineData("a\n...\nd", "a\nb\nc", false)]
    public void Only_values_that_vary_may_differ(string shown, string printed, bool isSame) =>
        Assert.Equal(isSame, new PageStep("", shown).Shows(printed, masksNumbers: false));

    private static async Task FollowAsync(string page, string service)
    {
        var path = Path.Combine(Repository.Root, page);
        var text = await File.ReadAllTextAsync(path);
        var hosts = Machines().Match(text) is { Success: true } named ? named.Value.Split(' ') : [PageCluster.LoneHost];
        using var cluster = new PageCluster(hosts, [.. Setting().Matches(text).Select(setting => setting.Value)]);
        await cluster.StartAsync(service);
        var updated = text;
        foreach (var step in PageStep.AllOf(text).Where(step => !step.NeedsKubernetes))
        {
            var (line, shown) = step;
            var printed = await cluster.RunAsync(line);
            if (IsShown(printed))
                continue;
            if (Environment.GetEnvironmentVariable("LOGCLUSTER_UPDATE_SNAPSHOTS") == "1" && !step.IsShortened)
            {
                updated = updated[..^(text.Length - step.ShownAt)] + printed + text[(step.ShownAt + shown.Length)..];
                await File.WriteAllTextAsync(path, updated);
                continue;
            }

            // A reader is slower than this test, so the cluster may take a moment to get there.
            await Wait.ForAsync(() => cluster.RunAsync(line), IsShown, goal: $"{line} to print\n{shown}It first printed\n{printed}");

            bool IsShown(string output) => step.Shows(output, masksNumbers: cluster.Members.Length > 1);
        }
    }

    [GeneratedRegex("(?<=<!-- machines: ).+(?= -->)")]
    private static partial Regex Machines();

    [GeneratedRegex("(?<=<!-- setting: ).+(?= -->)")]
    private static partial Regex Setting();
}
