using LogCluster.Simulation.Consumers;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class ConsumerTests(ITestOutputHelper output)
{
    public static TheoryData<string> Bugs => BugHunt.BugsOf("consumers");

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_bug_is_caught(string name) => BugHunt.Catch("consumers", name, output);

    [Fact]
    public void A_hundred_members_keep_the_promises_under_faults()
    {
        var run = ConsumerScenario.Run(ConsumerScenario.LargeGroupSeed);
        Assert.Null(run.Violation);
        Assert.True(run.AcknowledgedRecords > 100);
    }

    [Fact]
    public void A_seed_replays_exactly()
    {
        CleanRuns.AssertReplays("consumers", 7);
    }
}
