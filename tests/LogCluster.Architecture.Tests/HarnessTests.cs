using System.Text.RegularExpressions;

namespace LogCluster.Architecture.Tests;

/// <summary>Tests wait, find ports and start nodes through tests/LogCluster.Harness, and none of them sleeps and then asserts.</summary>
public sealed partial class HarnessTests
{
    private static readonly string[] Tests = ["tests", "chaos-tests"];

    /// <summary>A delay on a simulated clock, or one that only a cancellation ends, is no sleep.</summary>
    [Fact]
    public void Tests_wait_for_a_condition_instead_of_sleeping() => Assert.Empty(Find(Sleep(), Tests));

    [Fact]
    public void No_assertion_follows_a_pause() => Assert.Empty(Find(PauseThenAssertion(), Tests));

    /// <summary>A limit that a test checks is not a wait timeout, and has a name that says what it limits.</summary>
    [Fact]
    public void Only_the_harness_says_how_long_to_wait() => Assert.Empty(Find(OwnTimeout(), [.. Tests, "bench"]));

    [Fact]
    public void Only_the_harness_watches_processes_and_finds_ports() => Assert.Empty(Find(OwnLauncher(), [.. Tests, "bench"]));

    private static IEnumerable<string> Find(Regex pattern, string[] folders) =>
        from file in folders.SelectMany(Repository.Code)
        where !file.Contains("/LogCluster.Harness/", StringComparison.Ordinal) && Path.GetFileName(file) != $"{nameof(HarnessTests)}.cs"
        let text = File.ReadAllText(file)
        from match in pattern.Matches(text)
        select $"{Path.GetFileName(file)}:{text[..match.Index].Count(letter => letter == '\n') + 1}";

    [GeneratedRegex(
        @"Thread\.Sleep\(|Task\.Delay\((?![^;]*([\w.]*[tT]ime|[cC]lock)[,)])(?!Timeout\.Infinite)",
        RegexOptions.ExplicitCapture
    )]
    private static partial Regex Sleep();

    [GeneratedRegex(@"RealTime\.Pass.*;(\s|//.*)*(await )?Assert\.", RegexOptions.ExplicitCapture)]
    private static partial Regex PauseThenAssertion();

    [GeneratedRegex(@"(const \w+|static readonly TimeSpan) (\w*Patience|DefaultTimeout|LongTimeout) =", RegexOptions.ExplicitCapture)]
    private static partial Regex OwnTimeout();

    [GeneratedRegex(@"BeginOutputReadLine|GetActiveTcpListeners|probe = new TcpListener")]
    private static partial Regex OwnLauncher();
}
