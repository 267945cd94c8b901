using LogCluster.Simulation.Transactions;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class PowerFailureTests(ITestOutputHelper output)
{
    private const int Seeds = 12;

    public static TheoryData<string> Bugs => [.. PowerFailureScenario.Bugs];

    [Fact]
    public void Transactions_and_offsets_of_durable_topics_survive_cluster_wide_power_failures()
    {
        var runs = Enumerable.Range(1, Seeds).AsParallel().Select(seed => PowerFailureScenario.Run(seed)).ToList();

        Assert.Empty(runs.Where(run => run.Violation is not null).Select(run => $"seed {run.Seed}: {run.Violation}"));
        Assert.True(runs.Sum(run => run.AcknowledgedRecords) > Seeds * 50);
    }

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_unflushed_internal_topic_is_caught(string bug) =>
        MistakeHunt.Catch($"power/{bug}", seed => PowerFailureScenario.Run(seed, bug), output, seed => PowerFailureScenario.Run(seed));
}
