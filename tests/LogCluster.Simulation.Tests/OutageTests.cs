using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class OutageTests(ITestOutputHelper output)
{
    public static TheoryData<string> Bugs => BugHunt.BugsOf("outages");

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_bug_in_the_catch_up_after_an_outage_is_caught(string bug) => BugHunt.Catch("outages", bug, output);
}
