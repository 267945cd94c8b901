using LogCluster.Simulation.Clusters;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class DamageTests(ITestOutputHelper output)
{
    private const int Seeds = 16;

    public static TheoryData<string> Bugs => BugHunt.BugsOf("damage");

    [Theory]
    [MemberData(nameof(Bugs))]
    public void A_node_that_trusts_a_damaged_file_is_caught(string bug) => BugHunt.Catch("damage", bug, output);

    [Fact]
    public void The_damage_of_one_replica_reaches_no_other() => CleanRuns.Sweep("damage", Seeds);

    [Fact]
    public void A_clone_that_votes_is_caught() => BugHunt.Catch("clones", CloneScenario.Bug, output);

    [Fact]
    public void A_cloned_controller_forms_no_second_majority() => CleanRuns.Sweep("clones", Seeds);
}
