using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Metadata.Configuration;
using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Queues;
using static LogCluster.Simulation.Amqp.Amqp10Client;

using var cluster = AmqpNodes.Three();
using var connection = await broker.ConnectAsync();

namespace LogCluster.Broker.Tests.Amqp10;

/// <summary>An unavailable queue or subscriber must not affect the others.</summary>
[Trait("Category", "Slow")]
public sealed class FailureIsolationTests
{
    [Fact]
    public void A_commit_waits_for_an_unavailable_queue_before_it_writes_to_any_other()
    {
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
                await connection.BlockAsync("audit-queue");
                await broker.Delay(Amqp10Nodes.Moment);
                Assert.NotNull(await first.DischargeAsync());
                Assert.NotNull(await retry.DischargeAsync());
                Assert.Single(TextRecord.Read(await connection.ReadLogAsync("healthy-queue")));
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
