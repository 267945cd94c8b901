using LogCluster.Simulation.Buckets;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class TieringTests(ITestOutputHelper output)
{
    private const int Seeds = 8;

    public static TheoryData<string> Bugs => BugHunt.BugsOf("tiering");

    [Fact]
    public void Clients_notice_nothing_of_the_bucket_under_every_fault()
    {
        var runs = CleanRuns.Sweep("tiering", Seeds);

        Assert.True(runs.Sum(run => run.RecordsRead) > Seeds * 100);
        CleanRuns.AssertReplays("tiering", 4);
    }

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_bug_in_tiered_storage_is_caught(string name) =>
        BugHunt.Catch("tiering", name, output, seed => TieringScenario.RunWithout(seed, name));
}
