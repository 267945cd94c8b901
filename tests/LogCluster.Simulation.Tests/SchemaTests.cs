using LogCluster.Simulation.Registrations;

namespace LogCluster.Simulation.Tests;

public sealed class SchemaTests
{
    private const int Seeds = 8;

    [Fact]
    public void Registrations_that_race_a_fail_over_keep_their_ids_and_are_found_at_once()
    {
        var runs = Enumerable.Range(1, Seeds).AsParallel().Select(seed => SchemaScenario.Run(seed)).ToList();

        Assert.Empty(runs.Where(run => run.Violation is not null).Select(run => $"seed {run.Seed}: {run.Violation}"));
        Assert.True(runs.Sum(run => run.RecordsRead) > Seeds * 100);
        Assert.Equal(runs.Single(run => run.Seed == 4).TraceHash, SchemaScenario.Run(4, keepTrace: true).TraceHash);
    }
}
