using LogCluster.Broker.Tests.Support;
using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Broker.Tests.Amqp10;

public sealed class BadInputTests
{
    private static readonly Dictionary<string, (string Error, Action<Amqp10Client, Amqp10Link> Send)> Faults = new()
    {
        ["oversized frame"] = ("Close amqp:connection:framing-error", (client, _) => client.SendRaw([1, 0, 0, 0, 2, 0, 0, 0])),
        ["zero bytes"] = ("Close amqp:decode-error", (client, _) => client.SendRaw([0, 1, 0, 8, 2, 0, 0, 0, .. new byte[1 << 16]])),
        ["second open"] = ("Close amqp:illegal-state", (client, _) => client.Send(Descriptor.Open, "again")),
        ["unknown channel"] = ("Close amqp:illegal-state", (client, _) => client.SendFrame(Descriptor.End, [], [], channel: 9)),
        ["silence"] = ("Close amqp:resource-limit-exceeded", (client, _) => client.AnswersHeartbeats = false),
        ["stalled delivery"] = ("Close amqp:connection:framing-error", (_, link) => link.Transfer(new byte[500_000], isComplete: false)),
        ["handle in use"] = ("End amqp:session:handle-in-use", (client, link) =>
            client.Send(Descriptor.Attach, "other", link.Handle, true)
        ),
        ["unknown handle"] = ("End amqp:session:unattached-handle", (client, _) => client.Send(Descriptor.Transfer, 99, 0)),
        ["missing field"] = ("End amqp:invalid-field", (client, _) => client.Send(Descriptor.Flow)),
        ["no delivery id"] = ("Detach amqp:invalid-field", (client, link) => client.Send(Descriptor.Transfer, link.Handle)),
        ["oversized message"] = ("Detach amqp:link:message-size-exceeded", (_, link) => link.Transfer(new byte[17 << 20])),
        ["malformed presettled message"] = ("Detach amqp:decode-error", (_, link) => link.Transfer([1, 2, 3], isSettled: true)),
    };

    public static TheoryData<string> FaultNames => [.. Faults.Keys];

    [Theory]
    [MemberData(nameof(FaultNames))]
    public void A_fault_closes_only_its_own_scope(string fault) =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                var link = await client.SenderAsync("jobs");
                await link.UntilAsync(() => link.Credit > 0);
                Faults[fault].Send(client, link);
                Assert.Equal(Faults[fault].Error, await link.ErrorAsync());
                client.Dispose();
                await broker.Delay(Amqp10Nodes.Moment);
                Assert.Equal(0, broker.Node.Budgets!.AmqpTransfers.UsedBytes);
            }
        );

    [Fact]
    public void A_sender_that_ignores_its_credit_is_detached() =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                var link = await client.SenderAsync("jobs");
                var budget = broker.Node.Budgets!.AmqpPublishes;
                budget.Charge(2 * budget.LimitBytes);
                for (var i = 0; i < 2_100; i++)
                    link.Transfer(Message("flood"));
                await broker.Delay(Amqp10Nodes.Moment);
                budget.Release(2 * budget.LimitBytes);
                Assert.Equal("Detach amqp:link:transfer-limit-exceeded", await link.ErrorAsync());
            }
        );

    [Fact]
    public void A_stream_filter_is_rejected_rather_than_ignored() =>
        Amqp10Nodes.Run(
            async (_, client, _) =>
            {
                var source = Composite(
                    Descriptor.Source,
                    ["jobs", .. new object?[6], new Table { ["rabbitmq:stream-offset-spec"] = "first" }]
                );
                Assert.Equal("Detach amqp:not-implemented", await client.AttachAsync(source).ErrorAsync());
            }
        );

    [Fact]
    public void Random_performatives_cause_no_failure_and_leak_no_memory() =>
        Amqp10Nodes.Run(
            async (broker, first, _) =>
            {
                await first.SenderAsync("jobs.DLQ");
                await first.SenderAsync("jobs");
                var budgets = broker.Node.Budgets!;
                var (objectBytes, random) = (budgets.AmqpObjects.UsedBytes, new Random(1));
                for (var round = 0; round < 400; round++)
                {
                    using var client = await broker.OpenAmqp10Async();
                    await (await client.SenderAsync("jobs")).SendAsync("job");
                    await client.ReceiverAsync("jobs", credit: 2);
                    for (var i = 0; i < 12; i++, await broker.Delay(TimeSpan.FromMilliseconds(random.Next(3))))
                        SendRandom(client, random);
                }

                await broker.Delay(TimeSpan.FromSeconds(10));
                Assert.Equal(
                    (objectBytes, 0, 0),
                    (budgets.AmqpObjects.UsedBytes, budgets.AmqpTransfers.UsedBytes, budgets.AmqpPublishes.UsedBytes)
                );
            }
        );

    private static void SendRandom(Amqp10Client client, Random random)
    {
        object?[] terminus = [Any("jobs", "/management", "/queues/none", null), null, null, null, random.Next(4) == 0];
        var outcome = Composite(Descriptor.Received + (byte)random.Next(5), Flag(), Flag(), new Table { ["x-opt-n"] = 1 });
        (Descriptor Kind, object?[] Fields) frame = random.Next(20) switch
        {
            0 => (Descriptor.Open + (byte)random.Next(9), [null, 0, 10, 10]),
            1 => (Descriptor.Detach, [random.Next(3), Flag()]),
            < 6 => (
                Descriptor.Attach,
                ["pair", random.Next(2, 6), Flag(), 2, 0, Composite(Descriptor.Source, terminus), Composite(Descriptor.Target, terminus)]
            ),
            < 10 => (Descriptor.Flow, [0, random.Next(5), 0, 0, random.Next(2), 0, random.Next(5), null, Flag(), Flag()]),
            < 14 => (Descriptor.Disposition, [true, random.Next(2), random.Next(1, 5), Flag(), outcome]),
            _ => (Descriptor.Transfer, [Any(0, 0, 0, 2), 7, null, 0, Flag(), Flag()]),
        };
        if (random.Next(8) == 0)
            frame.Fields[random.Next(frame.Fields.Length)] = Any(null, -1, -1L, "text", true, outcome);
        client.SendFrame(frame.Kind, frame.Fields, frame.Kind == Descriptor.Transfer ? Message("job") : []);

        bool Flag() => random.Next(2) == 0;
        object? Any(params object?[] values) => values[random.Next(values.Length)];
    }
}
