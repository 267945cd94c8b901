using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Tests;

public sealed class SeedTests
{
    private const int SeedCount = 75;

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
