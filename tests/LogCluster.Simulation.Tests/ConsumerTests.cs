using LogCluster.Simulation.Consumers;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class ConsumerTests(ITestOutputHelper output)
{
    public static TheoryData<string> Mistakes => [.. InjectedMemberBugs.Names];

    [Theory]
    [MemberData(nameof(Mistakes))]
    public void A_planted_mistake_is_caught(string name) =>
        MistakeHunt.Catch($"consumers/{name}", seed => ConsumerScenario.Run(seed, name), output, seed => ConsumerScenario.Run(seed));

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
        Assert.Equal(ConsumerScenario.Run(7).TraceHash, ConsumerScenario.Run(7, keepTrace: true).TraceHash);
    }
}
