using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class StandbyTests(ITestOutputHelper output)
{
    private const int Seeds = 2;

    public static TheoryData<string> Bugs => BugHunt.BugsOf("standby");

    [Fact]
    public void Switchovers_failovers_and_failbacks_keep_their_guarantees_under_faults()
    {
        var runs = CleanRuns.Sweep("standby", Seeds);

        Assert.True(runs.Sum(run => run.RecordsRead) > Seeds * 100);
        CleanRuns.AssertReplays("standby", 1);
    }

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_bug_in_the_standby_is_caught(string name) => BugHunt.Catch("standby", name, output);
}
