using LogCluster.Simulation.Clusters;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class ClockTests(ITestOutputHelper output)
{
    private const int Seeds = 8;

    [Fact]
    public void A_node_that_trusts_its_own_clock_is_caught() => BugHunt.Catch("clocks", ClockScenario.Bug, output);

    [Fact]
    public void A_forward_step_deletes_records_only_if_the_nodes_share_it() => CleanRuns.Sweep("clocks", Seeds);
}
