using System.Text.RegularExpressions;
using System.Xml.Linq;

namespace LogCluster.Architecture.Tests;

/// <summary>The version in Directory.Build.props is the tag of the image, so all that name the image must follow it.</summary>
public sealed partial class VersionTests
{
    private static readonly string Version = XDocument.Parse(Read("Directory.Build.props")).Descendants("Version").Single().Value;

    [Fact]
    public void The_chart_runs_the_image_of_this_version() =>
        Assert.Contains($"appVersion: \"{Version}\"", Read("helm/logcluster/Chart.yaml"), StringComparison.Ordinal);

    [Fact]
    public void The_readme_the_changelog_and_untagged_builds_have_this_version()
    {
        Assert.Contains($"This is version {Version}", Read("README.md"), StringComparison.Ordinal);
        Assert.Contains($"## {Version}", Read("CHANGELOG.md"), StringComparison.Ordinal);
        var untagged = XDocument.Parse(Read("src/Versioned.props")).Descendants("MinVerMinimumMajorMinor").Single().Value;
        Assert.StartsWith($"{untagged}.", Version, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("docs/getting-started/containers.md")]
    [InlineData("docs/examples/compose/one-node.yaml")]
    [InlineData("docs/examples/compose/three-nodes.yaml")]
    [InlineData("docs/examples/compose/secured.yaml")]
    public void Examples_run_the_image_of_this_version(string file) =>
        Assert.Equal([Version], Tag().Matches(Read(file)).Select(tag => tag.Groups["version"].Value).Distinct(StringComparer.Ordinal));

    private static string Read(string file) => File.ReadAllText(Path.Combine(Repository.Root, file));

    [GeneratedRegex(@"logcluster[:-]([\d.]+-(compat|rabbitmq)-)?(?<version>\d[\d.]+(-(?!image)[\w.]+)?)", RegexOptions.ExplicitCapture)]
    private static partial Regex Tag();
}
