using LogCluster.Simulation.Amqp;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

public sealed class AmqpTests(ITestOutputHelper output)
{
    public static TheoryData<string> Mistakes => [.. AmqpScenario.Mistakes];

    public static TheoryData<string> MistakesOfLimits => [.. LimitScenario.Mistakes];

    public static TheoryData<string> TransactionBugs => [.. BankScenario.Bugs];

    [Theory]
    [MemberData(nameof(Mistakes))]
    public void A_planted_mistake_is_caught(string name) =>
        MistakeHunt.Catch($"amqp/{name}", seed => AmqpScenario.Run(seed, name), output, seed => AmqpScenario.Run(seed));

    [Theory]
    [MemberData(nameof(MistakesOfLimits))]
    public void A_planted_mistake_in_the_end_of_a_message_is_caught(string name) =>
        MistakeHunt.Catch($"amqp-limits/{name}", seed => LimitScenario.Run(seed, name), output, seed => LimitScenario.Run(seed));

    public static TheoryData<string> BugsOfCursors => [.. SelectorScenario.Mistakes];

    [Theory]
    [MemberData(nameof(BugsOfCursors))]
    public void An_injected_bug_in_selectors_or_groups_is_caught(string name) =>
        MistakeHunt.Catch($"amqp-selectors/{name}", seed => SelectorScenario.Run(seed, name), output, seed => SelectorScenario.Run(seed));

    [Theory]
    [MemberData(nameof(TransactionBugs))]
    public void An_injected_transaction_bug_is_caught(string name) =>
        MistakeHunt.Catch($"amqp-transactions/{name}", seed => BankScenario.Run(seed, name), output, seed => BankScenario.Run(seed));

    [Fact]
    public void A_seed_keeps_the_promises_and_replays_exactly()
    {
        var run = AmqpScenario.Run(7);
        Assert.Null(run.Violation);
        Assert.True(run.RecordsRead > 50);
        Assert.Equal(run.TraceHash, AmqpScenario.Run(7, keepTrace: true).TraceHash);
    }
}
