using LogCluster.Broker.Tests.Amqp;
using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Broker.Tests.Amqp10;

public sealed class TransactionTargetTests : RabbitUserFixture
{
    [Theory]
    [InlineData("was deleted")]
    [InlineData("refused")]
    public void A_commit_rechecks_the_target_queue_of_a_delayed_send(string reason)
    {
        Expect(201, "admin", "PUT permissions/bank/shop", All);
        Amqp10Transaction transaction = null!;
        Node.Broker.Run(async () =>
        {
            var client = await Node.Broker.OpenAmqp10Async(new("shop", "p", "bank"));
            var dueMs = Node.Broker.ClientTime.GetUtcNow().ToUnixTimeMilliseconds() + 60_000;
            var delay = Described(Descriptor.MessageAnnotations, new Table { ["x-opt-delivery-time"] = dueMs });
            transaction = await Amqp10Transaction.DeclareAsync(client);
            await transaction.SendAsync(await client.SenderAsync("jobs"), "later", delay);
        });

        if (reason == "refused")
            Expect(204, "admin", "PUT permissions/bank/shop", """{"configure":".*","write":"","read":".*"}""");
        else
            Expect(204, "admin", "DELETE queues/bank/jobs");

        Node.Broker.Run(async () => Assert.Matches($"^amqp:transaction:rollback .*jobs.*{reason}", await transaction.DischargeAsync()));
    }
}
