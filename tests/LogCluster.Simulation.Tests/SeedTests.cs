using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Tests;

public sealed class SeedTests
{
    private const int SeedCount = 75;

    public static TheoryData<string> Scenarios => [.. Scenario.All.Select(scenario => scenario.Name)];

    [Theory]
    [MemberData(nameof(Scenarios))]
    public void The_first_seeds_of_a_scenario_pass(string name) => CleanRuns.Sweep(name, seedCount: 2);

    [Theory]
    [Trait("Category", "Smoke")]
    [InlineData("cluster")]
    [InlineData("groups")]
    [InlineData("quorum")]
    [InlineData("transactions")]
    public void The_first_seed_of_a_core_scenario_passes(string name) => CleanRuns.Sweep(name, seedCount: 1);

    [Fact]
    public void A_node_keeps_its_promises_under_every_fault()
    {
        var results = CleanRuns.Sweep("node", SeedCount);

        // A workload that does nothing would violate nothing.
        Assert.True(results.Sum(result => result.AcknowledgedRecords) > SeedCount * 100);
        Assert.True(results.Sum(result => result.RecordsRead) > SeedCount * 100);
    }
}
