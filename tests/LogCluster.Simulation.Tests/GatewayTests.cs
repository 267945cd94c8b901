using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Tests;

public sealed class GatewayTests
{
    private const int Seeds = 12;

    [Fact]
    public void Transactions_groups_and_queues_keep_their_promises_through_gateways()
    {
        var runs = Enumerable.Range(1, Seeds).AsParallel().Select(seed => GatewayScenario.Run(seed)).ToList();

        Assert.Empty(runs.Where(run => run.Violation is not null).Select(run => $"seed {run.Seed}: {run.Violation}"));
        Assert.True(runs.Sum(run => run.AcknowledgedRecords) > Seeds * 10);
    }

    [Fact]
    public void A_seed_replays_exactly() => Assert.Equal(GatewayScenario.Run(2).TraceHash, GatewayScenario.Run(2).TraceHash);
}
