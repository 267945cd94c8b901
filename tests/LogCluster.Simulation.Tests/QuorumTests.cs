using LogCluster.Simulation.Quorum;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class QuorumTests(ITestOutputHelper output)
{
    private const int Seeds = 400;

    public static TheoryData<string> Bugs => BugHunt.BugsOf("quorum");

    [Fact]
    public void A_quorum_keeps_its_promises_under_every_fault()
    {
        var runs = CleanRuns.Sweep("quorum", Seeds);

        Assert.All(runs, run => Assert.True(run.AcknowledgedRecords > 0));
    }

    [Fact]
    public void A_seed_of_a_quorum_replays_to_the_same_trace()
    {
        var (first, second) = (QuorumScenario.Run(4711, keepTrace: true), QuorumScenario.Run(4711, keepTrace: true));

        Assert.Equal(first.Trace, second.Trace);
        Assert.Equal(first.TraceHash, second.TraceHash);
    }

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_bug_in_a_quorum_is_caught(string name) => BugHunt.Catch("quorum", name, output);

    /// <summary>It takes four elections in a certain order, so it is the first to escape when the faults become tamer.</summary>
    [Fact]
    public void A_commit_of_an_older_epoch_by_count_is_caught_within_200_seeds() =>
        Assert.Contains(Enumerable.Range(1, 200), seed =>
            QuorumScenario.Run(seed, "commits-an-older-epoch-by-count").Violation is not null
        );
}
