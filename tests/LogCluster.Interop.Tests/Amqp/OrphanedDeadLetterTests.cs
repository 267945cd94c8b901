using Amqp;
using Amqp.Framing;
using Amqp.Types;

namespace LogCluster.Interop.Amqp;

public sealed class OrphanedDeadLetterTests(AmqpFixture node) : IClassFixture<AmqpFixture>
{
    [Fact]
    public async Task Health_warns_of_the_dead_letters_of_a_deleted_subscription()
    {
        const string Warning = "amq.sub.shop.audit.DLQ has 1 dead letter of a deleted subscription";
        var address = new Address($"amqp://guest:guest@{new Uri(node.Uri).Authority}");
        var connection = await Connection.Factory.CreateAsync(address, new Open { ContainerId = "shop" });
        var session = new Session(connection);
        var source = new Source
        {
            Address = "prices",
            Durable = 2,
            ExpiryPolicy = new Symbol("never"),
            Capabilities = [new Symbol("topic")],
        };
        var attached = new TaskCompletionSource();
        var subscriber = new ReceiverLink(session, "audit", source, (_, _) => attached.SetResult());
        await attached.Task;
        await new SenderLink(session, "sender", "/exchanges/amq.topic/prices").SendAsync(new("poison"));
        subscriber.Reject(await subscriber.ReceiveAsync());
        await Wait.UntilAsync(async () => (await OutputAsync("queues list")).Contains("audit.DLQ", StringComparison.Ordinal));
        await Wait.UntilAsync(async () => (await OutputAsync("health")).Contains("audit.DLQ has 1 message", StringComparison.Ordinal));
        Assert.DoesNotContain(Warning, await OutputAsync("health"));

        await subscriber.CloseAsync();
        await connection.CloseAsync();

        await Wait.UntilAsync(async () => (await OutputAsync("health")).Contains(Warning, StringComparison.Ordinal));
    }

    private async Task<string> OutputAsync(string command) =>
        (await new Tool(Executables.Logctl, ["-b", node.Bootstrap, .. command.Split(' ')]).TryAsync()).Output;
}
