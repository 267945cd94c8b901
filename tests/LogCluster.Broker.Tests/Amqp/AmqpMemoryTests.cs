using System.Text;
using LogCluster.Broker.Tests.Amqp10;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Simulation.Amqp;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>The simulated network makes no sender wait by default, so these tests use up the budgets themselves.</summary>
public sealed class AmqpMemoryTests
{
    private const string ReplyQueue = "amq.rabbitmq.reply-to";
    private const string DroppedReplies = "logcluster.amqp.dropped.replies";

    private static readonly TimeSpan Moment = TimeSpan.FromSeconds(2);
    private static readonly string Large = new('x', 300_000);

    [Fact]
    public void A_close_is_confirmed_in_both_protocols_after_a_long_wait_for_response_memory() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                var budget = broker.Node.Budgets!.ClientResponses;
                budget.Charge(budget.LimitBytes);

                Task[] closes = [client.CloseAsync(), channel.Client.CloseAsync()];
                await broker.Delay(5 * Moment);

                Assert.All(closes, close => Assert.False(close.IsCompleted));
                budget.Release(budget.LimitBytes);
                await Task.WhenAll(closes);
            }
        );

    /// <summary>Memory returns just before a multiple of the close timeout, and the socket then accepts the frames slowly.</summary>
    [Theory]
    [InlineData(2.8)]
    [InlineData(5.8)]
    [InlineData(200)]
    public void The_close_timeout_starts_when_the_last_frames_have_memory(double waitSeconds) =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                var channel = await broker.OpenAmqpAsync(new(HeartbeatSeconds: 2));
                var budget = broker.Node.Budgets!.ClientResponses;
                budget.Charge(budget.LimitBytes);
                Task[] closes = [client.CloseAsync(), channel.Client.CloseAsync()];
                await broker.Delay(TimeSpan.FromSeconds(waitSeconds));

                var writable = Task.Delay(TimeSpan.FromSeconds(1), broker.Machine.Time);
                broker.World.Links.Backpressure = _ => writable;
                budget.Release(budget.LimitBytes);

                await Task.WhenAll(closes);
                Assert.DoesNotContain(broker.Log, line => $"{line}".Contains("missed heartbeats", StringComparison.Ordinal));
            }
        );

    [Fact]
    public void Large_deliveries_wait_for_memory_in_their_queue_while_small_ones_flow()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async other =>
        {
            await other.FillAsync(await other.DeclareAsync("scans"), Large, Large, Large);
            await other.FillAsync(await other.DeclareAsync("jobs"), "small");
            var budget = broker.Node.Budgets!.AmqpDeliveries;
            budget.Charge(budget.LimitBytes + budget.OverdraftBytes);
            var first = await broker.OpenAmqpAsync();
            AmqpChannel[] workers = [first, await first.Client.OpenAsync()];
            foreach (var worker in workers)
                await worker.ConsumeAsync("scans", prefetch: 1);
            var getting = (await broker.OpenAmqpAsync()).GetAsync("scans");
            await broker.Delay(Moment);
            Assert.Equal(3, await other.CountAsync("scans"));
            await other.ConsumeAsync("jobs");
            Assert.Equal("small", (await other.NextAsync())["body"]);
            budget.Release(budget.LimitBytes + budget.OverdraftBytes);
            foreach (var delivery in new[] { await workers[0].NextAsync(), await workers[1].NextAsync(), (await getting)! })
                Assert.Equal((Large.Length, false), (delivery.Content!.Body.Length, delivery.Has("redelivered")));
            await broker.Delay(Moment);
            Assert.Equal(0, budget.UsedBytes);
        });
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void A_worker_keeps_its_turn_for_memory_while_the_queue_leader_is_slow(int node)
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(node, async worker =>
        {
            await worker.FillAsync(await worker.DeclareAsync("scans"), Large);
            var budget = cluster.Node(node).Budgets!.AmqpDeliveries;
            var allBytes = budget.LimitBytes + budget.OverdraftBytes;
            budget.Charge(allBytes);
            await worker.ConsumeAsync("scans", prefetch: 1);
            await cluster.Delay(Moment);
            var nextInLine = budget.AcquireAsync(allBytes);
            cluster.World.Links.Quality = new(DelayMsMin: 150, DelayMsMax: 150, LossPercent: 0);
            budget.Release(allBytes);
            Assert.Equal(Large.Length, (await worker.NextAsync()).Content!.Body.Length);
            await nextInLine;
        });
    }

    /// <summary>The second message is in flight while the worker's node drops the first, and reserves memory for a new epoch.</summary>
    [Fact]
    public void A_report_of_an_earlier_epoch_does_not_use_up_a_workers_reservation()
    {
        using var cluster = AmqpNodes.Three(("default.replication.factor", "1"), ("min.insync.replicas", "1"));
        cluster.Run(1, connection => connection.CreateTopicAsync("scans"));
        cluster.RunAmqp(1, async admin =>
        {
            await admin.DeclareAsync("scans", new() { ["x-topic"] = "scans" });
            var leader = cluster.Image.Topics["scans"].Partitions[0].Leader.Value;
            var (publisher, worker) = (await cluster.OpenAmqpAsync(leader), await cluster.OpenAmqpAsync((leader % 3) + 1));
            await worker.ConsumeAsync("scans", prefetch: 10);
            await publisher.FillAsync("scans", "small");
            await worker.NextAsync();
            var budget = cluster.Node((leader % 3) + 1).Budgets!.AmqpDeliveries;
            var allBytes = budget.LimitBytes + budget.OverdraftBytes;
            budget.Charge(allBytes);
            cluster.World.Links.Quality = new(DelayMsMin: 150, DelayMsMax: 150, LossPercent: 0);
            var first = publisher.FillAsync("scans", Large);
            await cluster.Delay(TimeSpan.FromMilliseconds(100));
            var second = publisher.FillAsync("scans", Large);
            while (budget.AwaitedBytes == 0)
                await cluster.Delay(TimeSpan.FromMilliseconds(10));

            var nextInLine = budget.AcquireAsync(allBytes).AsTask();
            budget.Release(allBytes);

            Assert.Equal(Large.Length, (await worker.NextAsync()).Content!.Body.Length);
            await Task.WhenAll(first, second, nextInLine);
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_busy_worker_yields_the_memory_of_a_large_delivery_if_the_disk_has_room(bool hasRoom)
    {
        using var broker = AmqpNodes.One();
        var body = string.Join(',', Enumerable.Range(0, 500_000));
        broker.RunAmqp(async busy =>
        {
            await busy.FillAsync(await busy.DeclareAsync("scans"), body, Large);
            var reads = new TaskCompletionSource();
            broker.World.Links.Backpressure = bytes => bytes > body.Length ? reads.Task : Task.CompletedTask;
            var getting = busy.GetAsync("scans");
            await broker.Delay(Moment);
            broker.Machine.Disk.Faults.Full = path => !hasRoom && path.Contains("spill", StringComparison.Ordinal);
            var budget = broker.Node.Budgets!.AmqpDeliveries;
            var othersBytes = budget.FreeBytes;
            budget.Charge(othersBytes);

            var other = (await broker.OpenAmqpAsync()).GetAsync("scans");
            await broker.Delay(2 * Moment);
            Assert.Equal(hasRoom, other.IsCompleted);

            reads.SetResult();
            Assert.Equal(body, Encoding.UTF8.GetString((await getting)!.Content!.Body));
            Assert.Equal(Large.Length, (await other)!.Content!.Body.Length);
            await broker.Delay(Moment);
            Assert.Equal(othersBytes, budget.UsedBytes);
            Assert.DoesNotContain(broker.Machine.Disk.ListFiles("/data"), file => file.Contains("spill", StringComparison.Ordinal));
        });
    }

    [Fact]
    public void A_client_that_leaves_while_it_waits_for_memory_leaves_nothing_in_the_budget()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async worker =>
        {
            await worker.FillAsync(await worker.DeclareAsync("scans"), Large);
            var budget = broker.Node.Budgets!.AmqpDeliveries;
            budget.Charge(budget.LimitBytes + budget.OverdraftBytes);
            await worker.ConsumeAsync("scans");
            await broker.Delay(Moment);
            Assert.True(budget.IsExhausted);
            worker.Client.Dispose();
            await broker.Delay(Moment);
            Assert.Equal((budget.LimitBytes + budget.OverdraftBytes, false), (budget.UsedBytes, budget.IsExhausted));
        });
    }

    [Fact]
    public void The_copies_of_a_large_message_wait_for_memory_while_small_ones_flow()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareExchangeAsync("all", "fanout");
            foreach (var queue in (string[])["a", "b"])
                await channel.BindAsync(await channel.DeclareAsync(queue), "all");
            var budget = broker.Node.Budgets!.AmqpBatches;
            budget.Charge(budget.LimitBytes);
            var confirm = channel.PublishAsync("all", "", Large);
            await broker.Delay(Moment);
            var other = await broker.OpenAmqpAsync();
            await other.FillAsync(await other.DeclareAsync("jobs"), "small");
            Assert.False(confirm.IsCompleted);
            budget.Release(budget.LimitBytes);
            Assert.True(await confirm);
            Assert.Equal(0, budget.UsedBytes + budget.Spare!.UsedBytes);
        });
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Large_dead_letters_wait_for_memory_unread(bool areTemporary)
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            string[] targets = ["a", "b", "c"];
            await channel.DeclareExchangeAsync("dead", "fanout");
            foreach (var target in targets)
                await channel.BindAsync(await channel.DeclareAsync(target, exclusive: areTemporary), "dead");
            await channel.FillAsync(await channel.DeclareAsync("scans", new() { ["x-dead-letter-exchange"] = "dead" }), Large);
            var budget = broker.Node.Budgets!.AmqpBatches;
            budget.Charge(budget.LimitBytes);
            channel.Reject((await channel.GetAsync("scans"))!, requeue: false);
            await broker.Delay(Moment);
            Assert.Equal(0, await channel.CountAsync("a"));
            Assert.InRange(broker.Node.Budgets!.Queues.UsedBytes, 0, Large.Length);
            budget.Release(budget.LimitBytes);
            await broker.Delay(Moment);
            foreach (var target in targets)
                Assert.Equal(Large.Length, (await channel.GetAsync(target))!.Content!.Body.Length);
            Assert.Equal(0, budget.UsedBytes);
        });
    }

    [Fact]
    public void A_node_starts_with_large_dead_letters_on_their_way_and_sends_each_once()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("dead");
            broker.Machine.Disk.Faults.Full = path => path.Contains("/dead-queue-0/", StringComparison.Ordinal);
            foreach (var queue in (string[])["a", "b", "c"])
                await channel.FillAsync(await channel.DeclareAsync(queue, AmqpDeadLetterTests.Into("dead", ("x-message-ttl", 1))), Large);
            await broker.Delay(Moment);
        });
        broker.Kill(powerLoss: false);
        broker.Start();
        broker.RunAmqp(async channel =>
        {
            await broker.Delay(5 * Moment);
            Assert.InRange(broker.Node.Budgets!.Queues.UsedBytes, 0, Large.Length);
            broker.Machine.Disk.Faults.Full = null;
            await broker.Delay(10 * Moment);
            Assert.Equal(3, await channel.CountAsync("dead"));
        });
        broker.Failures.Clear();
    }

    [Fact]
    public void Replies_keep_their_order_and_forged_addresses_get_no_copy()
    {
        using var meters = new NodeMeters();
        using var broker = new TestBroker(meters, AmqpNodes.Listener);
        broker.RunAmqp(async server =>
        {
            var client = await broker.OpenAmqpAsync();
            var address = await AskAsync(client, server);
            var forged = Enumerable.Range(0, 20).Select(seed => $"{address[..address.LastIndexOf('.')]}.{Uuid.Random(new Random(seed))}");
            var headers = new Table { ["CC"] = forged.Append(address).ToArray<object>() };
            _ = server.PublishAsync("", forged.First(), "first", new() { ["headers"] = headers });
            await server.FillAsync(address, "second");
            Assert.Equal(("first", "second"), ((await client.NextAsync())["body"], (await client.NextAsync())["body"]));
            Assert.Equal((20, 0), (meters.Read(DroppedReplies), broker.Node.Budgets!.AmqpPublishes.UsedBytes));
        });
    }

    [Fact]
    public void Replies_wait_within_the_share_then_slow_their_sender_and_then_close_their_receiver()
    {
        using var meters = new NodeMeters();
        using var broker = new TestBroker(meters, AmqpNodes.Listener);
        broker.RunAmqp(async server =>
        {
            var client = await broker.OpenAmqpAsync();
            var address = await AskAsync(client, server);
            var (output, buffer) = (broker.Node.Budgets!.AmqpDeliveries, broker.Node.Budgets!.AmqpTemporary);
            output.Charge(output.LimitBytes);
            await server.FillAsync(address, Large, "second");
            Assert.Null(await client.NextAsync(10 * Moment));
            output.Release(output.LimitBytes);
            Assert.Equal(Large.Length, (await client.NextAsync()).Content!.Body.Length);
            Assert.Equal("second", (await client.NextAsync())["body"]);

            output.Charge(output.LimitBytes);
            await server.FillAsync(address, Large);
            buffer.Charge(buffer.LimitBytes);
            var confirm = server.PublishAsync("", address, "slowed");
            await broker.Delay(Moment);
            Assert.False(confirm.IsCompleted);
            Assert.Equal(506, await client.ReplyAsync().RefusalAsync());
            Assert.True(await confirm);
            Assert.Equal((2, buffer.LimitBytes), (meters.Read(DroppedReplies), buffer.UsedBytes));
        });
    }

    /// <summary>Returns the reply address of the client, as the server sees it.</summary>
    private static async Task<string> AskAsync(AmqpChannel client, AmqpChannel server)
    {
        await client.ConsumeAsync(ReplyQueue, noAck: true);
        await client.PublishAsync("", await server.DeclareAsync("rpc"), "", new() { ["reply-to"] = ReplyQueue });
        return (await server.GetAsync("rpc", noAck: true))!["reply-to"];
    }
}
