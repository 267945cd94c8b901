using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class QueueTests(ITestOutputHelper output)
{
    public static TheoryData<string> Bugs => BugHunt.BugsOf("queues");

    public static TheoryData<string> BugsOfDefaults => BugHunt.BugsOf("share-defaults");

    [Theory]
    [MemberData(nameof(BugsOfDefaults))]
    public void A_default_that_discards_a_job_is_caught(string name) => BugHunt.Catch("share-defaults", name, output);

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_bug_is_caught(string name) => BugHunt.Catch("queues", name, output);

    [Fact]
    public void A_seed_keeps_the_promises_and_replays_exactly()
    {
        var run = CleanRuns.Of("queues", 7);
        Assert.Null(run.Violation);
        Assert.True(run.RecordsRead > 50);
        CleanRuns.AssertReplays("queues", 7);
    }
}
