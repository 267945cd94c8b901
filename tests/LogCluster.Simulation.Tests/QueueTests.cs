using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class QueueTests(ITestOutputHelper output)
{
    public static TheoryData<string> Mistakes => MistakeHunt.BugsOf("queues");

    [Theory]
    [MemberData(nameof(Mistakes))]
    public void A_planted_mistake_is_caught(string name) => MistakeHunt.Catch("queues", name, output);

    [Fact]
    public void A_seed_keeps_the_promises_and_replays_exactly()
    {
        var run = CleanRuns.Of("queues", 7);
        Assert.Null(run.Violation);
        Assert.True(run.RecordsRead > 50);
        CleanRuns.AssertReplays("queues", 7);
    }
}
