namespace LogCluster.Simulation.Tests;

public sealed class GatewayTests
{
    private const int Seeds = 12;

    [Fact]
    public void Transactions_groups_and_queues_keep_their_promises_through_gateways()
    {
        var runs = CleanRuns.Sweep("gateway", Seeds);

        Assert.True(runs.Sum(run => run.AcknowledgedRecords) > Seeds * 10);
    }

    [Fact]
    public void A_seed_replays_exactly() => CleanRuns.AssertReplays("gateway", 2);
}
