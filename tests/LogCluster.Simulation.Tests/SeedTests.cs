using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Tests;

public sealed class SeedTests
{
    private const int SeedCount = 75;

    public static TheoryData<string> Scenarios => [.. Scenario.All.Select(scenario => scenario.Name)];

    [Theory]
    [Trait("Category", "Smoke")]
    [MemberData(nameof(Scenarios))]
    public void The_first_seeds_of_a_scenario_pass(string name) =>
        Assert.All([1, 2], seed => Assert.Null(Scenario.Find(name)!.Run(seed, null, false).Violation));

    [Fact]
    public void A_node_keeps_its_promises_under_every_fault()
    {
        var results = Enumerable.Range(1, SeedCount).AsParallel().Select(seed => SingleNodeScenario.Run(seed)).ToList();

        Assert.Empty(results.Where(result => result.Violation is not null).Select(result => $"seed {result.Seed}: {result.Violation}"));
        // A workload that does nothing would violate nothing.
        Assert.True(results.Sum(result => result.AcknowledgedRecords) > SeedCount * 100);
        Assert.True(results.Sum(result => result.RecordsRead) > SeedCount * 100);
    }
}
