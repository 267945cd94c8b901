using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class SchemaTests(ITestOutputHelper output)
{
    private const int Seeds = 8;

    public static TheoryData<string> Bugs => BugHunt.BugsOf("schemas");

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_registry_bug_is_caught(string bug) => BugHunt.Catch("schemas", bug, output);

    [Fact]
    public void Registrations_that_race_a_fail_over_keep_their_ids_and_are_found_at_once()
    {
        var runs = CleanRuns.Sweep("schemas", Seeds);

        Assert.True(runs.Sum(run => run.RecordsRead) > Seeds * 100);
        CleanRuns.AssertReplays("schemas", 4);
    }
}
