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

    public static TheoryData<string> PositionBugs => BugHunt.BugsOf("positions");

    [Fact]
    public void No_default_consumer_skips_a_record_that_the_log_still_contains() => CleanRuns.Sweep("positions", 12);

    [Theory]
    [MemberData(nameof(PositionBugs))]
    public void A_coordinator_that_returns_a_wrong_position_is_caught(string bug) => BugHunt.Catch("positions", bug, output);

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_bug_in_groups_is_caught(string name) => BugHunt.Catch("groups", name, output);
}
