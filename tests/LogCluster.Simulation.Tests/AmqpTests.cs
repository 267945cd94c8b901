using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class AmqpTests(ITestOutputHelper output)
{
    public static TheoryData<string> Bugs => BugHunt.BugsOf("amqp");

    public static TheoryData<string> BugsOfLimits => BugHunt.BugsOf("amqp-limits");

    public static TheoryData<string> TransactionBugs => BugHunt.BugsOf("amqp-transactions");

    [Theory]
    [MemberData(nameof(Bugs))]
    public void An_injected_bug_is_caught(string name) => BugHunt.Catch("amqp", name, output);

    [Theory]
    [MemberData(nameof(BugsOfLimits))]
    public void An_injected_bug_in_the_end_of_a_message_is_caught(string name) => BugHunt.Catch("amqp-limits", name, output);

    public static TheoryData<string> BugsOfDefaults => BugHunt.BugsOf("amqp-defaults");

    [Theory]
    [MemberData(nameof(BugsOfDefaults))]
    public void A_default_that_discards_a_message_is_caught(string name) => BugHunt.Catch("amqp-defaults", name, output);

    public static TheoryData<string> BugsOfCursors => BugHunt.BugsOf("amqp-selectors");

    [Theory]
    [MemberData(nameof(BugsOfCursors))]
    public void An_injected_bug_in_selectors_or_groups_is_caught(string name) => BugHunt.Catch("amqp-selectors", name, output);

    [Theory]
    [MemberData(nameof(TransactionBugs))]
    public void An_injected_transaction_bug_is_caught(string name) => BugHunt.Catch("amqp-transactions", name, output);

    [Fact]
    public void A_seed_keeps_the_promises_and_replays_exactly()
    {
        var run = CleanRuns.Of("amqp", 7);
        Assert.Null(run.Violation);
        Assert.True(run.RecordsRead > 50);
        CleanRuns.AssertReplays("amqp", 7);
    }
}
