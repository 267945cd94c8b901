using LogCluster.Simulation.Backups;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class BackupTests(ITestOutputHelper output)
{
    private const int Seeds = 4;

    public static TheoryData<string> Mistakes => [.. BackupScenario.Mistakes];

    [Fact]
    public void A_destroyed_cluster_comes_back_with_all_that_it_had_acknowledged_before_its_point()
    {
        var runs = Enumerable.Range(1, Seeds).AsParallel().Select(seed => BackupScenario.Run(seed)).ToList();

        Assert.Empty(runs.Where(run => run.Violation is not null).Select(run => $"seed {run.Seed}: {run.Violation}"));
        Assert.True(runs.Sum(run => run.RecordsRead) > Seeds * 100);
        Assert.Equal(runs.Single(run => run.Seed == 2).TraceHash, BackupScenario.Run(2, keepTrace: true).TraceHash);
    }

    [Theory]
    [MemberData(nameof(Mistakes))]
    public void A_planted_mistake_in_the_backup_is_caught(string name) =>
        MistakeHunt.Catch($"backup/{name}", seed => BackupScenario.Run(seed, name), output, seed => BackupScenario.Run(seed));
}
