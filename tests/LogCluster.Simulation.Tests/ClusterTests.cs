using LogCluster.Simulation.Clusters;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class ClusterTests(ITestOutputHelper output)
{
    private const int Seeds = 25;
    private const int SeedsWithReassignments = 10;
    private const int UnreplicatedSeeds = 10;
    private const int NetworkSeeds = 20;

    public static TheoryData<string> Mistakes => [.. ClusterMistakeList.Names];

    [Fact]
    public void A_cluster_keeps_its_promises_under_every_fault()
    {
        var runs = Enumerable.Range(1, Seeds).AsParallel().Select(seed => ClusterScenario.Run(seed)).ToList();

        Assert.Empty(runs.Where(run => run.Violation is not null).Select(run => $"seed {run.Seed}: {run.Violation}"));
        // A workload that does nothing would violate nothing.
        Assert.True(runs.Sum(run => run.AcknowledgedRecords) > Seeds * 100);
        Assert.True(runs.Sum(run => run.RecordsRead) > Seeds * 100);
    }

    [Fact]
    public void A_cluster_keeps_its_promises_while_partitions_come_go_and_move()
    {
        var runs = Enumerable
            .Range(1, SeedsWithReassignments)
            .AsParallel()
            .Select(seed => ClusterScenario.RunWithReassignments(seed))
            .ToList();

        Assert.Empty(runs.Where(run => run.Violation is not null).Select(run => $"seed {run.Seed}: {run.Violation}"));
        Assert.True(runs.Sum(run => run.AcknowledgedRecords) > SeedsWithReassignments * 100);
    }

    [Fact]
    public void A_broker_that_returns_leads_all_partitions_that_waited_for_it()
    {
        var runs = Enumerable.Range(1, UnreplicatedSeeds).AsParallel().Select(seed => ClusterScenario.RunUnreplicated(seed)).ToList();

        Assert.Empty(runs.Where(run => run.Violation is not null).Select(run => $"seed {run.Seed}: {run.Violation}"));
    }

    [Fact]
    public void Names_and_firewalls_fence_no_healthy_broker_and_stall_no_client()
    {
        var runs = Enumerable.Range(1, NetworkSeeds).AsParallel().Select(seed => NetworkScenario.Run(seed)).ToList();

        Assert.Empty(runs.Where(run => run.Violation is not null).Select(run => $"seed {run.Seed}: {run.Violation}"));
        Assert.Equal(runs.Single(run => run.Seed == 3).TraceHash, NetworkScenario.Run(3).TraceHash);
    }

    [Fact]
    public void A_seed_of_a_cluster_replays_to_the_same_trace() =>
        Assert.Equal(ClusterScenario.Run(17).TraceHash, ClusterScenario.Run(17, keepTrace: true).TraceHash);

    [Theory]
    [MemberData(nameof(Mistakes))]
    public void A_planted_mistake_in_a_cluster_is_caught(string name) =>
        MistakeHunt.Catch(
            $"cluster/{name}",
            seed => ClusterScenario.Run(seed, name),
            output,
            seed => ClusterScenario.RunWithout(seed, name)
        );
}
