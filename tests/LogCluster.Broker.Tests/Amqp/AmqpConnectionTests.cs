using System.Buffers.Binary;
using LogCluster.Amqp.Wire;
using LogCluster.AmqpComparison.Wire;
using LogCluster.Broker.Tests.Support;
using LogCluster.Simulation.Amqp;

namespace LogCluster.Broker.Tests.Amqp;

public sealed class AmqpConnectionTests
{
    [Fact]
    public void Heartbeats_keep_a_connection_and_their_end_frees_its_messages()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async other =>
        {
            var channel = await broker.OpenAmqpAsync(new(HeartbeatSeconds: 2));
            await channel.FillAsync(await channel.DeclareAsync("jobs"), "held");
            await channel.GetAsync("jobs");
            await broker.Delay(TimeSpan.FromSeconds(30));
            Assert.InRange(channel.Client.HeartbeatCount, 28, 32);
            var silentAt = broker.World.Now;
            channel.Client.AnswersHeartbeats = false;
            await other.ConsumeAsync("jobs");
            Assert.Equal("held", (await other.NextAsync())["body"]);
            Assert.InRange((broker.World.Now - silentAt).TotalSeconds, 3, 6);
            Assert.Equal(0, other.Client.HeartbeatCount);
        });
    }

    /// <summary>The fuzzer uses this client, and reports a response that it cannot decode as a fault of the node.</summary>
    [Fact]
    public void The_test_client_knows_every_method_of_the_node()
    {
        var known = Method.Names.Select(name => (MethodId)BinaryPrimitives.ReadInt32BigEndian(Method.Encode(name)));
        Assert.Equal(Enum.GetValues<MethodId>().Except([MethodId.None]), known.Order());
    }

    [Fact]
    public void The_obsolete_access_request_returns_a_ticket()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
            Assert.Equal("access.request-ok ticket=1", $"{await channel.CallAsync("access.request", "/data")}")
        );
    }

    [Theory]
    [InlineData("09 0001 00000000 CE", 501)] // An unknown type.
    [InlineData("08 0000 00000000 00", 501)] // No end byte.
    [InlineData("01 0001 7FFFFFFF CE", 501)] // Two gigabytes.
    [InlineData("01 0001 00000007 0032000A0000FF CE", 501)] // A name reaches beyond the frame.
    [InlineData("03 0001 00000001 41 CE", 505)] // A body without a publish.
    [InlineData("01 0007 00000004 005A000A CE", 504)] // A channel that is not open.
    public void A_malformed_frame_costs_only_its_connection(string frame, int code)
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async other =>
        {
            await other.FillAsync(await other.DeclareAsync("jobs", autoDelete: true), "held");
            var channel = await broker.OpenAmqpAsync();
            await channel.GetAsync("jobs");
            channel.Client.Send(Convert.FromHexString(frame.Replace(" ", "", StringComparison.Ordinal)));
            Assert.Equal(code, await channel.Client.Control.ReplyAsync().RefusalAsync());
            await other.ConsumeAsync("jobs");
            Assert.Equal("held", (await other.NextAsync())["body"]);
        });
    }

    [Fact]
    public void A_full_temporary_queue_refuses_messages_and_all_memory_comes_back()
    {
        using var broker = AmqpNodes.One();
        broker.Stop();
        broker.Limits = broker.Limits with { MemoryBytes = 64 << 20 };
        broker.Start();
        broker.RunAmqp(async other =>
        {
            var budgets = broker.Node.Budgets!;
            var objectBytes = budgets.AmqpObjects.UsedBytes;
            broker.Machine.Disk.Faults.Full = path => path.Contains("/spill-", StringComparison.Ordinal);
            var channel = await broker.OpenAmqpAsync();
            var (queue, body) = (await channel.DeclareAsync("", exclusive: true), new string('x', 200_000));
            while (await channel.PublishAsync("", queue, body))
                Assert.InRange(budgets.AmqpTemporary.UsedBytes, body.Length, budgets.AmqpTemporary.LimitBytes);
            await channel.FillAsync(await channel.DeclareAsync("", exclusive: true), "another queue has room");
            channel.Send("basic.publish", "", queue);
            channel.Client.Send(AmqpClient.Frame(FrameType.Header, 1, Content.Of(new byte[1 << 20], []).Header));
            await broker.Delay(TimeSpan.FromSeconds(1));
            Assert.True(budgets.AmqpPublishes.UsedBytes >= 1 << 20);
            // The body never comes.
            Assert.Equal(501, await channel.ReplyAsync().RefusalAsync());
            await broker.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal(
                (0, 0, objectBytes),
                (budgets.AmqpPublishes.UsedBytes, budgets.AmqpTemporary.UsedBytes, budgets.AmqpObjects.UsedBytes)
            );
            Assert.Null(other.End);
        });
    }

    [Fact]
    public void A_publisher_is_blocked_while_memory_is_short_and_consumers_go_on()
    {
        using var meters = new NodeMeters();
        using var broker = new TestBroker(meters, AmqpNodes.Listener);
        broker.RunAmqp(async consumer =>
        {
            var publisher = await broker.OpenAmqpAsync(new(HeartbeatSeconds: 1));
            await publisher.FillAsync(await publisher.DeclareAsync("jobs"), "early");
            var budget = broker.Node.Budgets!.AmqpPublishes;
            budget.Charge(budget.LimitBytes);
            var confirm = publisher.PublishAsync("", "jobs", "late");
            Assert.Equal("connection.blocked", (await publisher.Client.Control.NextAsync()).Name);
            await broker.Delay(TimeSpan.FromMinutes(2));
            Assert.Equal(["early"], await consumer.DrainAsync("jobs"));
            Assert.Equal(1, meters.Read("logcluster.amqp.blocked.connections"));
            budget.Release(budget.LimitBytes);
            Assert.True(await confirm);
            Assert.Equal("connection.unblocked", (await publisher.Client.Control.NextAsync()).Name);
            string[] metrics = ["connections", "blocked.connections", "published", "delivered"];
            Assert.Equal([2, 0, 2, 1], metrics.Select(name => meters.Read($"logcluster.amqp.{name}")));
        });
    }

    [Fact]
    public void No_confirm_comes_while_replicas_are_missing()
    {
        using var cluster = AmqpNodes.Three(("min.insync.replicas", "3"));
        cluster.RunAmqp(1, async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("jobs"), "early");
            cluster.Kill(3);
            var confirm = channel.PublishAsync("", "jobs", "late");
            Assert.Equal("connection.blocked", (await channel.Client.Control.NextAsync()).Name);
            await cluster.Delay(TimeSpan.FromSeconds(15));
            Assert.False(confirm.IsCompleted);
            await cluster.Begin(3);
            Assert.True(await confirm);
            Assert.Equal(["early", "late"], await channel.DrainAsync("jobs"));
        });
    }
}
