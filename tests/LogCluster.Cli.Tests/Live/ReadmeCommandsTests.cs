using System.Text.RegularExpressions;
using LogCluster.Cli.Tests.Support;
using LogCluster.Interop.Processes;

namespace LogCluster.Cli.Tests.Live;

/// <summary>Types every command of the README that begins with logctl, from the first to the last.</summary>
public sealed partial class ReadmeCommandsTests(LiveBroker live) : IClassFixture<LiveBroker>
{
    /// <summary>On a busy machine, the Ctrl-C that ends <c>--follow</c> may come before the program has its handler.</summary>
    private const int InterruptedDuringStart = 130;

    [Fact]
    public async Task Each_of_them_is_understood()
    {
        (await live.Logctl.RunAsync("topics create before")).Succeeded();
        (await live.Logctl.RunAsync("offsets commit billing --offset before:0=0 --execute")).Succeeded();
        using var directory = new TemporaryDirectory();
        var logctl = new Logctl(live.Broker.Bootstrap)
            .In(directory.Path)
            .With("XDG_CONFIG_HOME", directory.Path)
            .With("LOGCLUSTER_CONTEXT", "");
        var lines = Commands()
            .Matches(await File.ReadAllTextAsync(Path.Combine(Repository.Root, "README.md")))
            .Select(match => match.Value.Trim())
            .Distinct()
            .ToList();
        Assert.True(lines.Count > 15, string.Join('\n', lines));
        foreach (var line in lines)
        {
            // The names that the reader replaces.
            var typed = line.Replace("GROUP", "billing", StringComparison.Ordinal)
                .Replace("TOPIC", "orders", StringComparison.Ordinal)
                .Replace("DIRECTORY", live.Broker.DataDirectory, StringComparison.Ordinal)
                .Replace("10m", "5s", StringComparison.Ordinal)
                .Replace("2m", "5s", StringComparison.Ordinal);
            var result = await logctl.RunInShellAsync(typed);
            // The text names some commands without their arguments.
            var isIncomplete =
                result.ExitCode == 2
                && (
                    result.Errors.Contains(": name the ", StringComparison.Ordinal)
                    || result.Errors.Contains("is required", StringComparison.Ordinal)
                );
            var isCutShort = result.ExitCode == InterruptedDuringStart && Logctl.RunsUntilInterrupted(typed);
            Assert.True(result.ExitCode is 0 or 1 || isCutShort || isIncomplete, $"{typed}: exit code {result.ExitCode}\n{result.Errors}");
            Assert.DoesNotContain("a defect of this program", result.Errors, StringComparison.Ordinal);
        }
    }

    /// <summary>The lines of examples without their comments, and the commands in the text.</summary>
    [GeneratedRegex(@"(?<=\n {4})(echo [^\n]*\| )?logctl [^\n#]+|(?<=`)logctl [a-z][^`]*(?=`)", RegexOptions.ExplicitCapture)]
    private static partial Regex Commands();
}
