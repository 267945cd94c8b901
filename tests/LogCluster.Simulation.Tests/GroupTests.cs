using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class GroupTests(ITestOutputHelper output)
{
    private const int Seeds = 100;

    public static TheoryData<string> Bugs => BugHunt.BugsOf("groups");

    [Fact]
    public void Groups_keep_their_promises_through_crashes_and_power_losses()
    {
        var runs = CleanRuns.Sweep("groups", Seeds);

        Assert.True(runs.Sum(run => run.AcknowledgedRecords) > Seeds);
    }

    [Fact]
    public void A_seed_with_groups_replays_to_the_same_trace() => CleanRuns.AssertReplays("groups", 17);

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_bug_in_groups_is_caught(string name) => BugHunt.Catch("groups", name, output);
}
