using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Queues;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Broker.Tests.Amqp10;

/// <summary>An unavailable queue or subscriber must not affect the others.</summary>
[Trait("Category", "Slow")]
public sealed class FailureIsolationTests
{
    [Fact]
    public void A_commit_waits_for_an_unavailable_queue_before_it_writes_to_any_other()
    {
        using var cluster = AmqpNodes.Three();
        cluster.Run(1, async connection =>
        {
            var client = await cluster.OpenAmqp10Async(1);
            await Task.WhenAll(client.SenderAsync("healthy"), client.SenderAsync("audit"));
            var transaction = await BeginAsync(client);
            Assert.Null(await transaction.DischargeAsync());
            await connection.ConfigureTopicAsync("audit-queue", "min.insync.replicas", "3");
        });
        cluster.Stop(3);
        Task<string?> commit = null!;
        cluster.RunAmqp(1, async channel =>
        {
            commit = (await BeginAsync(await cluster.OpenAmqp10Async(1))).DischargeAsync();
            await cluster.Delay(Amqp10Nodes.Moment);
            await channel.FillAsync("healthy", "probe");
            Assert.Equal(["sent", "probe"], await channel.DrainAsync("healthy"));
        });
        cluster.Start(3);
        cluster.Run(async () => Assert.Null(await commit));
    }

    [Fact]
    public void A_retried_commit_tries_the_failed_queue_first() =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                var (first, retry) = (await BeginAsync(client), await BeginAsync(client));
                using var connection = await broker.ConnectAsync();
                await connection.BlockAsync("audit-queue");
                await broker.Delay(Amqp10Nodes.Moment);
                Assert.NotNull(await first.DischargeAsync());
                Assert.NotNull(await retry.DischargeAsync());
                Assert.Single(TextRecord.Read(await connection.ReadLogAsync("healthy-queue")));
            }
        );

    [Theory]
    [InlineData("pause")]
    [InlineData("kill")]
    [InlineData("stall")]
    public void Topic_sends_are_accepted_once_while_the_node_of_a_subscriber_fails(string fault)
    {
        using var cluster = AmqpNodes.Three(("broker.session.timeout.ms", "30000"));
        Amqp10Link sender = null!,
            near = null!,
            far = null!;
        cluster.Run(async () =>
        {
            var client = await cluster.OpenAmqp10Async(1);
            near = await client.ReceiverAsync("topic://prices");
            far = await (await cluster.OpenAmqp10Async(3)).ReceiverAsync("topic://prices");
            sender = await client.SenderAsync("prices");
            await sender.SendAsync("0");
        });
        if (fault == "kill")
            cluster.Kill(3);
        else
            cluster.Machine(3).Pause(TimeSpan.FromSeconds(fault == "pause" ? 60 : 12));
        cluster.Run(async () =>
        {
            Assert.Equal(Descriptor.Accepted, await sender.SendAsync("1"));
            Assert.Equal(["0", "1"], await near.TakeAsync());
            if (fault == "stall")
                Assert.Equal(["0", "1"], await far.TakeAsync());
        });
    }

    [Fact]
    public void A_stalled_subscriber_spills_its_backlog_and_retains_priorities() =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                var subscriber = await client.ReceiverAsync("topic://prices", credit: 0);
                var memory = broker.Node.Budgets!.AmqpTemporary;
                memory.Charge(memory.FreeBytes - 500_000);
                var sender = await client.SenderAsync("prices");
                await sender.SendNumbersAsync(5_000);
                await sender.SendAsync("-1", Composite(Descriptor.Header, true, 9));

                subscriber.Grant(5_001);
                for (var n = -1; n < 5_000; n++)
                {
                    var delivery = await subscriber.NextAsync();
                    Assert.Equal($"{n}", delivery.Body);
                    subscriber.Settle(delivery, Descriptor.Accepted);
                }
            }
        );

    private static async Task<Amqp10Transaction> BeginAsync(Amqp10Client client)
    {
        var transaction = await Amqp10Transaction.DeclareAsync(client);
        await transaction.SendAsync(await client.SenderAsync("healthy"), "sent");
        await transaction.SendAsync(await client.SenderAsync("audit"), "sent");
        return transaction;
    }
}
