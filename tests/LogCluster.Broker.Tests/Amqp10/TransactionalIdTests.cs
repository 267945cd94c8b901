using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Protocol;
using LogCluster.Simulation.Amqp;

namespace LogCluster.Broker.Tests.Amqp10;

public sealed class TransactionalIdTests
{
    [Fact]
    public void The_transactional_ids_of_former_starts_expire_and_an_expired_id_is_reused()
    {
        using var broker = AmqpNodes.One(
            ("transaction.state.log.num.partitions", "1"),
            ("transactional.id.expiration.ms", "120000"),
            ("transaction.remove.expired.transaction.cleanup.interval.ms", "10000")
        );
        for (var start = 0; start < 3; start++)
        {
            broker.Kill();
            broker.Start();
            broker.Run(() => CommitAsync(broker));
        }

        broker.Run(async connection =>
        {
            Assert.Equal(3, await CountIdsAsync(connection));
            await broker.Delay(TimeSpan.FromMinutes(3));
            Assert.Equal(0, await CountIdsAsync(connection));
            await CommitAsync(broker);
            Assert.Equal(1, await CountIdsAsync(connection));
        });
        broker.Kill();
        broker.Start();
        broker.RunAmqp(async channel => Assert.Equal(4, (await channel.DrainAsync("out")).Count));
        broker.Run(async connection => Assert.Equal(1, await CountIdsAsync(connection)));
    }

    private static async Task<int> CountIdsAsync(TestConnection connection) =>
        (await connection.CallAsync(new ListTransactionsRequest(), 0)).TransactionStates.Count;

    /// <summary>Sends to two queues, because a single write needs no transactional id.</summary>
    private static async Task CommitAsync(TestBroker broker)
    {
        var client = await broker.OpenAmqp10Async();
        var transaction = await Amqp10Transaction.DeclareAsync(client);
        foreach (var queue in new[] { "out", "audit" })
            await transaction.SendAsync(await client.SenderAsync(queue), "order");
        Assert.Null(await transaction.DischargeAsync());
    }
}
