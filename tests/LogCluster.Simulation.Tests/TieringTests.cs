using LogCluster.Simulation.Buckets;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class TieringTests(ITestOutputHelper output)
{
    private const int Seeds = 8;

    public static TheoryData<string> Mistakes => [.. TieringScenario.Mistakes];

    [Fact]
    public void Clients_notice_nothing_of_the_bucket_under_every_fault()
    {
        var runs = Enumerable.Range(1, Seeds).AsParallel().Select(seed => TieringScenario.Run(seed)).ToList();

        Assert.Empty(runs.Where(run => run.Violation is not null).Select(run => $"seed {run.Seed}: {run.Violation}"));
        Assert.True(runs.Sum(run => run.RecordsRead) > Seeds * 100);
        Assert.Equal(runs.Single(run => run.Seed == 4).TraceHash, TieringScenario.Run(4, keepTrace: true).TraceHash);
    }

    [Theory]
    [MemberData(nameof(Mistakes))]
    public void A_planted_mistake_in_tiered_storage_is_caught(string name) =>
        MistakeHunt.Catch(
            $"tiering/{name}",
            seed => TieringScenario.Run(seed, name),
            output,
            seed => TieringScenario.RunWithout(seed, name)
        );
}
