using LogCluster.Chaos.Checks;
using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Tests;

/// <summary>Messages 1 and 2 are confirmed. Connection 1 has broken, and the others were closed.</summary>
public sealed class AmqpQueueRulesTests
{
    private static readonly AmqpReceived Both = new("q", Connection: 2, First: 1, Count: 2, IsRedelivered: false, IsSettled: true);
    private static readonly AmqpReceived Again = Both with { Connection = 3, Count = 1, IsRedelivered = true };

    [Fact]
    public void A_confirmed_message_must_be_settled_in_the_end()
    {
        Assert.Empty(Check(Both));
        Assert.Equal(["message 2 of q is lost"], Check(Both with { Count = 1 }));
        Assert.Equal(["message 2 of q is lost"], Check(Both with { IsSettled = false }, Again));
    }

    [Fact]
    public void An_acknowledged_message_may_return_only_after_a_broken_connection()
    {
        Assert.Empty(Check(Both with { Connection = 1 }, Again));
        Assert.Equal(["message 1 of q returned after its acknowledgement and a confirmed close"], Check(Both, Again));
        Assert.Equal(["message 1 of q came twice on one channel"], Check(Both, Again with { Connection = 2 }));
    }

    [Fact]
    public void A_message_that_comes_again_needs_the_flag() =>
        Assert.Equal(
            ["message 1 of q came again without the flag redelivered"],
            Check(Both with { Connection = 1 }, Again with { IsRedelivered = false })
        );

    [Fact]
    public void Only_confirmed_messages_have_an_order()
    {
        Assert.Empty(Check(Both, Both with { First = 0, Count = 1 }));
        Assert.Equal(["message 1 of q came after message 2"], Check(Both with { First = 2, Count = 1 }, Both with { Count = 1 }));
    }

    private static IEnumerable<string> Check(params AmqpReceived[] deliveries)
    {
        HistoryEvent[] events =
        [
            new Trial("written", "by hand", 1, 0, 0, 0),
            new ReplicasInSync(0),
            new AmqpConfirmed("q", First: 1, Count: 2, WaitMs: 0),
            .. deliveries,
            new AmqpDisconnected(1, "reset"),
            new AmqpDisconnected(2, Reason: null),
            new AmqpDisconnected(3, Reason: null),
            new ClientsStopped(0),
        ];
        return Checker.Check(new History(events.Select(one => one.ToLine()))).Select(finding => finding.Text);
    }
}
