using LogCluster.Simulation.Queues;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class QueueTests(ITestOutputHelper output)
{
    public static TheoryData<string> Mistakes => [.. InjectedQueueBugs.Names];

    [Theory]
    [MemberData(nameof(Mistakes))]
    public void A_planted_mistake_is_caught(string name) =>
        MistakeHunt.Catch($"queues/{name}", seed => QueueScenario.Run(seed, name), output, seed => QueueScenario.Run(seed));

    [Fact]
    public void A_seed_keeps_the_promises_and_replays_exactly()
    {
        var run = QueueScenario.Run(7);
        Assert.Null(run.Violation);
        Assert.True(run.RecordsRead > 50);
        Assert.Equal(run.TraceHash, QueueScenario.Run(7, keepTrace: true).TraceHash);
    }
}
