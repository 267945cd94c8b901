using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class PowerFailureTests(ITestOutputHelper output)
{
    private const int Seeds = 12;

    public static TheoryData<string> Bugs => BugHunt.BugsOf("power");

    [Fact]
    public void Transactions_and_offsets_of_durable_topics_survive_cluster_wide_power_failures()
    {
        var runs = CleanRuns.Sweep("power", Seeds);

        Assert.True(runs.Sum(run => run.AcknowledgedRecords) > Seeds * 50);
    }

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_unflushed_internal_topic_is_caught(string bug) => BugHunt.Catch("power", bug, output);
}
