using LogCluster.Simulation.Buckets;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class TieringTests(ITestOutputHelper output)
{
    private const int Seeds = 8;

    public static TheoryData<string> Mistakes => MistakeHunt.BugsOf("tiering");

    [Fact]
    public void Clients_notice_nothing_of_the_bucket_under_every_fault()
    {
        var runs = CleanRuns.Sweep("tiering", Seeds);

        Assert.True(runs.Sum(run => run.RecordsRead) > Seeds * 100);
        CleanRuns.AssertReplays("tiering", 4);
    }

    [Theory]
    [MemberData(nameof(Mistakes))]
    public void A_planted_mistake_in_tiered_storage_is_caught(string name) =>
        MistakeHunt.Catch("tiering", name, output, seed => TieringScenario.RunWithout(seed, name));
}
