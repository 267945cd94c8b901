using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class AmqpTests(ITestOutputHelper output)
{
    public static TheoryData<string> Mistakes => MistakeHunt.BugsOf("amqp");

    public static TheoryData<string> MistakesOfLimits => MistakeHunt.BugsOf("amqp-limits");

    public static TheoryData<string> TransactionBugs => MistakeHunt.BugsOf("amqp-transactions");

    [Theory]
    [MemberData(nameof(Mistakes))]
    public void A_planted_mistake_is_caught(string name) => MistakeHunt.Catch("amqp", name, output);

    [Theory]
    [MemberData(nameof(MistakesOfLimits))]
    public void A_planted_mistake_in_the_end_of_a_message_is_caught(string name) => MistakeHunt.Catch("amqp-limits", name, output);

    public static TheoryData<string> BugsOfCursors => MistakeHunt.BugsOf("amqp-selectors");

    [Theory]
    [MemberData(nameof(BugsOfCursors))]
    public void An_injected_bug_in_selectors_or_groups_is_caught(string name) => MistakeHunt.Catch("amqp-selectors", name, output);

    [Theory]
    [MemberData(nameof(TransactionBugs))]
    public void An_injected_transaction_bug_is_caught(string name) => MistakeHunt.Catch("amqp-transactions", name, output);

    [Fact]
    public void A_seed_keeps_the_promises_and_replays_exactly()
    {
        var run = CleanRuns.Of("amqp", 7);
        Assert.Null(run.Violation);
        Assert.True(run.RecordsRead > 50);
        CleanRuns.AssertReplays("amqp", 7);
    }
}
