using LogCluster.Simulation.Transactions;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class TransactionTests(ITestOutputHelper output)
{
    private const int Seeds = 50;

    public static TheoryData<string> Bugs => BugHunt.BugsOf("transactions");

    [Fact]
    public void Transactions_are_atomic_under_every_fault()
    {
        var runs = CleanRuns.Sweep("transactions", Seeds);

        // A workload that does nothing would violate nothing.
        Assert.True(runs.Sum(run => run.AcknowledgedRecords) > Seeds * 100);
    }

    [Fact]
    public void A_seed_with_transactions_replays_to_the_same_trace() => CleanRuns.AssertReplays("transactions", 17);

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_bug_in_transactions_is_caught(string name) => BugHunt.Catch("transactions", name, output);

    [Theory]
    [InlineData("loaded-groups-differ", "groups: ")]
    [InlineData("loaded-producers-differ", "open transaction of producer")]
    [InlineData("loaded-transactions-differ", "transactions: ")]
    public void The_comparison_of_loaded_and_live_state_names_what_differs(string bug, string named) =>
        Assert.Contains(Enumerable.Range(1, Seeds).Select(seed => TransactionScenario.Run(seed, bug).Violation ?? ""), violation =>
            violation.Contains(named, StringComparison.Ordinal) && violation.Contains("when it is loaded", StringComparison.Ordinal)
        );
}
