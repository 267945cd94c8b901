using LogCluster.Simulation.RocketMq;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class RocketMqTests(ITestOutputHelper output)
{
    public static TheoryData<string> Bugs => BugHunt.BugsOf("rocketmq");

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_bug_is_caught(string name) => BugHunt.Catch("rocketmq", name, output);

    [Fact]
    public void A_seed_meets_the_guarantees_and_replays_exactly()
    {
        var result = CleanRuns.Of("rocketmq", 1);
        Assert.Null(result.Violation);
        Assert.Equal(result.TraceHash, RocketMqScenario.Run(1).TraceHash);
    }
}
