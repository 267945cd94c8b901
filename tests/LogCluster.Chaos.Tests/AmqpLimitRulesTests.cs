using LogCluster.Chaos.Checks;
using LogCluster.Chaos.Histories;
using LogCluster.Simulation.Amqp.Fates;

namespace LogCluster.Chaos.Tests;

/// <summary>A queue with priorities, dead letters and a TTL of 500 ms has confirmed two messages. The second one is urgent.</summary>
public sealed class AmqpLimitRulesTests
{
    private static readonly QueueDeclaration Queue = new("q")
    {
        HasDeadLetterExchange = true,
        TtlMs = 500,
        PriorityMax = 1,
    };

    [Fact]
    public void A_confirmed_message_must_be_acknowledged_or_become_a_dead_letter()
    {
        Assert.Empty(Check([Consumed(1), .. Dead(0, atMs: 500, "expired")]));
        Assert.EndsWith("is lost", Assert.Single(Check([Consumed(1)])));
    }

    [Theory]
    [InlineData(499, "expired")]
    [InlineData(500, "rejected")]
    [InlineData(500, "maxlen")]
    [InlineData(500, "delivery_limit")]
    public void A_dead_letter_needs_a_true_reason(int atMs, string reason) =>
        Assert.EndsWith($"for the untrue reason {reason}", Assert.Single(Check([Consumed(1), .. Dead(0, atMs, reason)])));

    [Fact]
    public void A_dead_letter_is_in_the_archive_exactly_once()
    {
        var dead = Dead(0, atMs: 500, "expired");
        Assert.EndsWith("was forwarded twice", Assert.Single(Check([Consumed(1), .. dead, dead[1]])));
        Assert.EndsWith("has reached only one of two queues", Assert.Single(Check([Consumed(1), dead[0]])));
    }

    [Fact]
    public void An_urgent_message_comes_first()
    {
        Assert.Empty(Check([Consumed(1, 0)]));
        Assert.EndsWith("with priority 1 came after message 0 with 0", Assert.Single(Check([Consumed(0, 1)])));
    }

    private static AmqpConsumed Consumed(params int[] numbers) =>
        new(
            "q",
            100,
            [.. numbers.Select(number => new AmqpSettled(number, 100, false, 0, Simulation.Amqp.Fates.Outcome.Acknowledged, 110))]
        );

    private static AmqpForwarded[] Dead(int number, long atMs, string reason) =>
        [new("q", new(number, atMs, reason, false), IsArchived: false), new("q", new(number, 9_000, reason, false), IsArchived: true)];

    private static IEnumerable<string> Check(HistoryEvent[] seen)
    {
        HistoryEvent[] events =
        [
            new Trial("written", "by hand", 1, 0, 0, 0),
            new ReplicasInSync(0),
            new AmqpDeclared(Queue),
            new AmqpPublished("q", Number: 0, SentMs: 0, Priority: 0) { ConfirmedMs = 10 },
            new AmqpPublished("q", Number: 1, SentMs: 20, Priority: 1) { ConfirmedMs = 30 },
            .. seen,
            new ClientsStopped(10_000),
        ];
        return Checker.Check(new History(events.Select(one => one.ToLine()))).Select(finding => finding.Text);
    }
}
