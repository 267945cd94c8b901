using LogCluster.Simulation.Clusters;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class ClusterTests(ITestOutputHelper output)
{
    private const int Seeds = 25;
    private const int SeedsWithReassignments = 10;
    private const int UnreplicatedSeeds = 10;
    private const int ExpansionSeeds = 10;
    private const int NetworkSeeds = 20;

    public static TheoryData<string> Bugs => BugHunt.BugsOf("cluster");

    [Fact]
    public void A_cluster_keeps_its_promises_under_every_fault()
    {
        var runs = CleanRuns.Sweep("cluster", Seeds);

        // A workload that does nothing would violate nothing.
        Assert.True(runs.Sum(run => run.AcknowledgedRecords) > Seeds * 100);
        Assert.True(runs.Sum(run => run.RecordsRead) > Seeds * 100);
    }

    [Fact]
    public void A_cluster_keeps_its_promises_while_partitions_come_go_and_move()
    {
        var runs = CleanRuns.Sweep("reassignments", SeedsWithReassignments);

        Assert.True(runs.Sum(run => run.AcknowledgedRecords) > SeedsWithReassignments * 100);
    }

    [Fact]
    public void A_broker_that_returns_leads_all_partitions_that_waited_for_it() => CleanRuns.Sweep("unreplicated", UnreplicatedSeeds);

    [Fact]
    public void Topics_of_a_single_node_gain_replicas_when_brokers_join() => CleanRuns.Sweep("expansion", ExpansionSeeds);

    [Fact]
    public void Names_and_firewalls_fence_no_healthy_broker_and_stall_no_client()
    {
        CleanRuns.Sweep("network", NetworkSeeds);
        CleanRuns.AssertReplays("network", 3);
    }

    [Fact]
    public void A_seed_of_a_cluster_replays_to_the_same_trace() => CleanRuns.AssertReplays("cluster", 17);

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_bug_in_a_cluster_is_caught(string name) =>
        BugHunt.Catch("cluster", name, output, seed => ClusterScenario.RunWithout(seed, name));
}
