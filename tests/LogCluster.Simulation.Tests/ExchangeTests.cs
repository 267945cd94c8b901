using LogCluster.Simulation.Exchanges;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class ExchangeTests(ITestOutputHelper output)
{
    public static TheoryData<string> Mistakes => [.. InjectedExchangeBugs.Names];

    [Theory]
    [MemberData(nameof(Mistakes))]
    public void A_planted_mistake_is_caught(string name) =>
        MistakeHunt.Catch($"exchanges/{name}", seed => ExchangeScenario.Run(seed, name), output, seed => ExchangeScenario.Run(seed));

    [Fact]
    public void A_seed_keeps_the_promises_and_replays_exactly()
    {
        var run = ExchangeScenario.Run(7);
        Assert.Null(run.Violation);
        Assert.True(run.RecordsRead > 50);
        Assert.Equal(run.TraceHash, ExchangeScenario.Run(7, keepTrace: true).TraceHash);
    }
}
