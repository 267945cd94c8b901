using LogCluster.Simulation.Registrations;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class SchemaTests(ITestOutputHelper output)
{
    private const int Seeds = 8;

    public static TheoryData<string> Bugs => [.. SchemaScenario.Bugs];

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_registry_bug_is_caught(string bug) =>
        MistakeHunt.Catch($"schemas/{bug}", seed => SchemaScenario.Run(seed, bug), output, seed => SchemaScenario.Run(seed));

    [Fact]
    public void Registrations_that_race_a_fail_over_keep_their_ids_and_are_found_at_once()
    {
        var runs = Enumerable.Range(1, Seeds).AsParallel().Select(seed => SchemaScenario.Run(seed)).ToList();

        Assert.Empty(runs.Where(run => run.Violation is not null).Select(run => $"seed {run.Seed}: {run.Violation}"));
        Assert.True(runs.Sum(run => run.RecordsRead) > Seeds * 100);
        Assert.Equal(runs.Single(run => run.Seed == 4).TraceHash, SchemaScenario.Run(4, keepTrace: true).TraceHash);
    }
}
