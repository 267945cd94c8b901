using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Broker.Tests.Amqp10;

[Trait("Category", "Slow")]
public sealed class FlowControlTests
{
    [Fact]
    public void Management_responses_that_wait_for_credit_are_charged() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                await channel.DeclareAsync("jobs", new() { ["note"] = new string('x', 50_000) });
                var requests = await client.AttachAsync(Composite(Descriptor.Target, "/management"), name: "pair");
                await client.AttachAsync(Composite(Descriptor.Source, "/management"), name: "pair");
                var usedBytes = broker.Node.Budgets!.AmqpObjects.UsedBytes;

                await requests.SendAsync([
                    .. Composite(Descriptor.Properties, "id", null, "/queues/jobs", "GET").Encoded.Span,
                    .. Described(Descriptor.AmqpValue, null).Encoded.Span,
                ]);
                await broker.Delay(Amqp10Nodes.Moment);

                Assert.InRange(broker.Node.Budgets!.AmqpObjects.UsedBytes - usedBytes, 50_000, 100_000);
            }
        );

    [Fact]
    public void A_drain_delivers_the_backlog_within_its_credit_on_any_node()
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, async channel =>
        {
            await channel.DeclareAsync("jobs");
            foreach (var id in new[] { 1, 2, 3 })
            {
                var link = await (await cluster.OpenAmqp10Async(id)).ReceiverAsync("jobs", credit: 0);
                await channel.FillAsync("jobs", Enumerable.Repeat(new string('x', 100_000), 30));
                var start = cluster.World.Now;
                foreach (var (credit, total) in new[] { (1, 1), (1_000, 30), (1, 30), (0, 30) })
                {
                    await link.FlowAsync(credit, drains: true);
                    Assert.Equal((total, 0), (link.Deliveries.Count, link.Credit));
                }

                Assert.True(cluster.World.Now - start < Amqp10Nodes.Moment);
            }
        });
    }

    [Fact]
    public void A_closed_session_window_withholds_frames_and_the_response_to_a_drain() =>
        Amqp10Nodes.Run(
            async (broker, _, _) =>
            {
                using var client = new Amqp10Client(await broker.OpenChannelAsync(AmqpClient.Port), broker.ClientTime)
                {
                    FrameBytesMax = 512,
                    WindowEnd = 3,
                };
                var body = string.Join(',', Enumerable.Range(0, 30_000));
                await (await (await client.OpenAsync(new())).SenderAsync("jobs")).SendAsync(body);
                var link = await client.ReceiverAsync("jobs", credit: 0);
                var draining = link.FlowAsync(2, drains: true);
                Assert.Null(await link.NextAsync(Amqp10Nodes.Moment));
                Assert.False(draining.IsCompleted);
                Assert.NotEqual(0, broker.Node.Budgets!.AmqpDeliveries.UsedBytes);
                client.WindowEnd = 1_000;
                client.SendFlow();
                await draining;
                Assert.Equal(body, Assert.Single(link.Deliveries).Body);
            }
        );

    [Theory]
    [InlineData(10)]
    [InlineData(1_000_000)]
    public void A_burst_never_waits_for_credit_so_its_commit_cannot_overtake_it(int earlierBytes) =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                var sender = await client.SenderAsync("jobs");
                await sender.SendAsync(new string('x', earlierBytes));
                var transaction = await Amqp10Transaction.DeclareAsync(client);
                Assert.InRange(sender.Credit, 1_000, int.MaxValue);

                // Apache NMS and Proton commit without waiting for their sends.
                var sending = Task.WhenAll(Enumerable.Range(0, 50).Select(n => transaction.SendAsync(sender, $"{n}")));
                Assert.Null(await transaction.DischargeAsync());
                await sending;
                Assert.Equal(51, await channel.CountAsync("jobs"));
            }
        );

    [Theory]
    [InlineData(2_500, 10)]
    [InlineData(300, 100_000)]
    public void A_blocked_publisher_runs_out_of_credit_or_window_while_its_connection_consumes(int count, int bytes) =>
        Amqp10Nodes.Run(
            async (broker, _, channel) =>
            {
                var transfers = broker.Node.Budgets!.AmqpTransfers;
                transfers.Charge(transfers.FreeBytes - (20 << 20));
                var client = await broker.OpenAmqp10Async();
                var (sender, receiver) = (await client.SenderAsync("out"), await client.ReceiverAsync("in", credit: 0));
                await channel.FillAsync("in", "first", "second");
                var budget = broker.Node.Budgets!.AmqpPublishes;
                budget.Charge(budget.LimitBytes + budget.OverdraftBytes);
                Assert.InRange(client.SendWindow, 1_000, int.MaxValue);
                List<Task<Descriptor>> sending = [];
                for (; sending.Count < count; await broker.Delay(TimeSpan.FromMilliseconds(1)))
                    sending.Add(sender.SendAsync(new string('x', bytes)));
                await broker.Delay(Amqp10Nodes.Moment);
                await receiver.FlowAsync(5, drains: true);
                Assert.Equal((0, 0, 2), (bytes > 10 ? client.SendWindow : sender.Credit, client.Outcomes.Count, receiver.Deliveries.Count));
                Assert.InRange(transfers.FreeBytes, 5 << 20, 20 << 20);
                budget.Release(budget.LimitBytes + budget.OverdraftBytes);
                Assert.All(await Task.WhenAll(sending), outcome => Assert.Equal(Descriptor.Accepted, outcome));
            }
        );

    [Fact]
    public void An_orderly_close_stores_presettled_transfers_but_no_aborted_one() =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                var link = await client.SenderAsync("jobs");
                await link.UntilAsync(() => link.Credit > 2);
                link.Transfer(Message("aborted"), isComplete: false);
                client.Send(Descriptor.Transfer, [link.Handle, .. new object?[8], true]);
                link.Transfer(Message("kept"), isSettled: true);
                await client.CloseAsync();
                Assert.Equal(["kept"], await channel.DrainAsync("jobs"));
            }
        );

    [Fact]
    public void A_message_above_the_limit_of_a_presettled_receiver_stays_in_its_queue() =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                var link = await client.AttachAsync(Composite(Descriptor.Source, "jobs"), isPreSettled: true, messageBytesMax: 500);
                await channel.FillAsync("jobs", "small", new('x', 1_000));
                link.Grant(5);
                Assert.Equal("Detach amqp:link:message-size-exceeded", await link.ErrorAsync());
                Assert.Equal(1_000, Assert.Single(await channel.DrainAsync("jobs")).Length);
            }
        );

    [Fact]
    public void Unsettled_deliveries_and_links_are_limited_by_memory() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                var link = await client.ReceiverAsync("jobs", credit: int.MaxValue);
                var budget = broker.Node.Budgets!.AmqpObjects;
                budget.Charge(budget.FreeBytes - 100_000);
                await channel.FillAsync("jobs", Enumerable.Repeat(new string('x', 10_000), 400));
                await broker.Delay(Amqp10Nodes.Moment);
                Assert.InRange(link.Deliveries.Count, 1, 200);
                for (var i = 0; i < 400; i++)
                    link.Settle(await link.NextAsync(), Descriptor.Accepted);
                Assert.Equal(
                    "End amqp:resource-limit-exceeded",
                    await Task.WhenAll(Enumerable.Range(0, 100).Select(_ => client.SenderAsync(null))).ErrorAsync()
                );
            }
        );

    [Theory]
    [InlineData("10000", 20, true)]
    [InlineData("600000", 170, false)]
    [InlineData("0", 170, false)]
    public void A_silent_client_is_closed_after_the_configured_idle_timeout(string timeoutMs, int silentSeconds, bool isClosed) =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                client.AnswersHeartbeats = false;
                await broker.Delay(TimeSpan.FromSeconds(silentSeconds));
                Assert.Equal(isClosed, client.End is not null);
            },
            ("amqp.idle.timeout.ms", timeoutMs)
        );
}
