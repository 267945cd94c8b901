using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Documents;

/// <summary>The manual pages of the installation packages, which a script derives from the help output.</summary>
public sealed class ManualPageTests
{
    private const string CommandHeading = "## logctl ";

    [Fact, Trait("Category", "Slow")]
    public async Task Every_command_has_a_manual_page()
    {
        using var directory = new TemporaryDirectory();
        var script = Path.Combine(Repository.Root, "src/packaging/man-pages");
        var reference = await File.ReadAllLinesAsync(Path.Combine(Repository.Root, "docs/reference/logctl.md"));
        var expected = reference
            .Where(line => line.StartsWith(CommandHeading, StringComparison.Ordinal))
            .Select(line => $"logctl-{line[CommandHeading.Length..]}.1")
            .Concat(["logcluster.1", "logctl.1"]);

        await new Tool(script, Executables.Server, Executables.Logctl, directory.Path) { TimeLimit = TimeSpan.FromMinutes(10) }.RunAsync();

        var pages = Directory.GetFiles(directory.Path).Select(Path.GetFileName);
        Assert.Equal(expected.Order(StringComparer.Ordinal), pages.Order(StringComparer.Ordinal));
    }
}
