using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class DurabilityTests(ITestOutputHelper output)
{
    private const int Seeds = 25;

    public static TheoryData<string> Bugs => BugHunt.BugsOf("durability");

    [Fact]
    public void No_acknowledged_record_is_lost_and_no_damaged_one_is_served()
    {
        var runs = CleanRuns.Sweep("durability", Seeds);

        // A workload that does nothing would violate nothing.
        Assert.True(runs.Sum(run => run.AcknowledgedRecords) > Seeds * 100);
    }

    [Fact]
    public void A_seed_with_compaction_replays_to_the_same_trace() => CleanRuns.AssertReplays("durability", 17);

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_bug_in_the_journal_or_in_compaction_is_caught(string name) => BugHunt.Catch("durability", name, output);
}
