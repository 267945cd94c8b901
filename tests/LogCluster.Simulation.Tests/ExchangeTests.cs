using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class ExchangeTests(ITestOutputHelper output)
{
    public static TheoryData<string> Bugs => BugHunt.BugsOf("exchanges");

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_bug_is_caught(string name) => BugHunt.Catch("exchanges", name, output);

    [Fact]
    public void A_seed_keeps_the_promises_and_replays_exactly()
    {
        var run = CleanRuns.Of("exchanges", 7);
        Assert.Null(run.Violation);
        Assert.True(run.RecordsRead > 50);
        CleanRuns.AssertReplays("exchanges", 7);
    }
}
