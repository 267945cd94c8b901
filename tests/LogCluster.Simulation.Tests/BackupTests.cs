using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class BackupTests(ITestOutputHelper output)
{
    private const int Seeds = 4;

    public static TheoryData<string> Bugs => BugHunt.BugsOf("backup");

    [Fact]
    public void A_destroyed_cluster_comes_back_with_all_that_it_had_acknowledged_before_its_point()
    {
        var runs = CleanRuns.Sweep("backup", Seeds);

        Assert.True(runs.Sum(run => run.RecordsRead) > Seeds * 100);
        CleanRuns.AssertReplays("backup", 2);
    }

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_bug_in_the_backup_is_caught(string name) => BugHunt.Catch("backup", name, output);
}
