using LogCluster.Simulation.Outages;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class OutageTests(ITestOutputHelper output)
{
    public static TheoryData<string> Bugs => [.. OutageScenario.Bugs];

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_bug_in_the_catch_up_after_an_outage_is_caught(string bug) =>
        MistakeHunt.Catch($"outages/{bug}", seed => OutageScenario.Run(seed, bug), output, seed => OutageScenario.Run(seed));
}
