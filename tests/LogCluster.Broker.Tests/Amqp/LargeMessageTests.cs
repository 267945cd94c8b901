using System.Text;
using System.Text.Json.Nodes;
using LogCluster.Amqp.Management;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Simulation.Net;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>Tests pooled bodies and pipelined writes. Released memory is poisoned, so an early release changes a body.</summary>
[Trait("Category", "Slow")]
public sealed class LargeMessageTests
{
    private const string ReplyQueue = "amq.rabbitmq.reply-to";

    [Theory]
    [InlineData(1, 70_000)]
    [InlineData(2, 300_000)]
    [InlineData(3, 2_200_000)]
    public void Bodies_survive_fan_out_requeues_and_dead_lettering_and_are_released(int node, int bytes)
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(node, async channel =>
        {
            var (publisher, bodies) = (await cluster.OpenAmqpAsync(1), Bodies(2, bytes));
            await channel.DeclareAsync("dead");
            await channel.DeclareAsync(
                "jobs",
                new()
                {
                    ["x-queue-type"] = "quorum",
                    ["x-dead-letter-exchange"] = "",
                    ["x-dead-letter-routing-key"] = "dead",
                }
            );
            await channel.DeclareAsync("temporary", exclusive: true);
            await channel.DeclareAsync("unread", exclusive: true);
            foreach (var queue in new[] { "jobs", "temporary", "unread" })
                await channel.BindAsync(queue, "amq.fanout");
            await channel.ConsumeAsync("jobs", prefetch: 1);
            await Task.WhenAll(bodies.Select(body => publisher.PublishAsync("amq.fanout", "", body)));
            for (var i = 0; i < 2 * bodies.Count; i++)
            {
                var delivery = await channel.NextAsync();
                Assert.Contains(Encoding.UTF8.GetString(delivery.Content!.Body), bodies);
                channel.Reject(delivery, requeue: !delivery.Has("redelivered"));
            }

            await cluster.Delay(TimeSpan.FromSeconds(2));
            Assert.Equal(bodies, await channel.DrainAsync("dead"));
            Assert.Equal(bodies, await channel.DrainAsync("temporary"));
            await channel.CallAsync("queue.delete", "unread");
            await ExpectReleasedAsync(cluster, 1, 2, 3);
        });
    }

    [Fact]
    public void Returned_rewritten_and_rejected_publishes_release_their_bodies()
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, async channel =>
        {
            var (body, server) = (Bodies(1, 200_000)[0], await cluster.OpenAmqpAsync(2));
            await channel.PublishAsync("", "nowhere", body, mandatory: true);
            Assert.Equal(body, Encoding.UTF8.GetString((await channel.NextAsync()).Content!.Body));
            await channel.ConsumeAsync(ReplyQueue, noAck: true);
            await channel.PublishAsync("", await channel.DeclareAsync("calls"), body, new() { ["reply-to"] = ReplyQueue });
            var call = (await server.GetAsync("calls"))!;
            await server.PublishAsync("", call["reply-to"], Encoding.UTF8.GetString(call.Content!.Body));
            Assert.Equal(body, Encoding.UTF8.GetString((await channel.NextAsync()).Content!.Body));
            Assert.Equal(404, await channel.PublishAsync("missing", "", body).RefusalAsync());
            await ExpectReleasedAsync(cluster, 1, 2, 3);
        });
    }

    [Fact]
    public void Large_batches_do_not_wait_for_each_others_replication()
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("scans"), "first");
            cluster.World.Links.Quality = new(DelayMsMin: 50, DelayMsMax: 50, LossPercent: 0);
            var started = cluster.World.Now;
            await channel.FillAsync("scans", Bodies(10, 150_000));
            Assert.InRange((cluster.World.Now - started).TotalMilliseconds, 0, 10 * 2 * 50);
        });
    }

    [Theory]
    [InlineData(50)]
    [InlineData(90)]
    [InlineData(130)]
    public void A_failover_neither_duplicates_nor_reorders_pipelined_batches(int killAfterMs)
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, async first =>
        {
            await first.DeclareAsync("scans");
            var leader = cluster.Image.FindTopic("scans-queue")!.Partitions[0].Leader.Value;
            var (channel, bodies) = (await cluster.OpenAmqpAsync((leader % 3) + 1), Bodies(16, 150_000));
            await channel.FillAsync("scans", bodies[0]);
            cluster.World.Links.Quality = new(DelayMsMin: 20, DelayMsMax: 20, LossPercent: 0);
            var filling = channel.FillAsync("scans", bodies[1..]);
            await cluster.Delay(TimeSpan.FromMilliseconds(killAfterMs));
            cluster.Kill(leader);
            await filling;
            Assert.Equal(bodies, await channel.DrainAsync("scans"));
            await ExpectReleasedAsync(cluster, (leader % 3) + 1);
        });
    }

    [Fact]
    public void Pipelined_batches_are_not_duplicated_when_their_leader_trims_them_and_restarts()
    {
        using var cluster = AmqpNodes.Three(("amqp.keep.ms", "0"));
        var (links, bodies) = (cluster.World.Links, Bodies(4, 150_000));
        cluster.RunAmqp(1, channel => channel.DeclareAsync("scans"));
        var topic = cluster.Image.FindTopic("scans-queue")!;
        var leader = topic.Partitions[0].Leader.Value;
        var frontend = Enumerable.Range(1, 3).First(id => id != leader && id != cluster.ActiveController());
        int[] others = [.. Enumerable.Range(1, 3).Except([frontend])];
        cluster.RunAmqp(frontend, async channel =>
        {
            await channel.FillAsync("scans", bodies[0]);

            // Three batches are committed, but the frontend receives no response and cannot retry.
            links.Block($"node{leader}", $"node{frontend}");
            links.Firewall = (from, to) =>
                from == $"node{frontend}" && to.Port == TestCluster.BrokerPort ? FirewallAction.Drop : FirewallAction.Accept;
            _ = channel.FillAsync("scans", bodies[1..]);
            await cluster.Delay(TimeSpan.FromSeconds(90));
            Assert.Equal(bodies, await (await cluster.OpenAmqpAsync(leader)).DrainAsync("scans"));
            await cluster.Delay(TimeSpan.FromSeconds(5));
        });
        foreach (var id in others)
        {
            // The frontend's replica must not catch up and take over during the stops.
            links.Block($"node{id}", $"node{frontend}");
            var replica = cluster.Node(id).Replicas!.Partitions.Find(topic.Id, 0)!;
            var wallClockMs = cluster.ClientTime.GetUtcNow().ToUnixTimeMilliseconds();
            replica.Log.Roll(wallClockMs);
            replica.DeleteOldSegments(wallClockMs);
            Assert.Equal(0, replica.Log.SizeBytes);
            cluster.Stop(id);
        }

        links.OpenAll();
        Task[] starts = [.. others.Select(cluster.Begin)];
        cluster.Run(() => Task.WhenAll(starts));
        links.Firewall = (_, _) => FirewallAction.Accept;
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(30)));
        cluster.RunAmqp(frontend, async channel =>
        {
            await channel.FillAsync("scans", "last");
            Assert.Equal(["last"], await channel.DrainAsync("scans"));
        });
    }

    [Fact]
    public void Idle_buffers_are_reported_in_their_budget_until_they_are_trimmed()
    {
        using var meters = new NodeMeters();
        using var broker = new TestBroker(meters, AmqpNodes.Listener);
        broker.RunAmqp(async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("scans"), Bodies(1, 300_000));
            Assert.InRange(meters.Read("logcluster.budget.taken", "idle message buffers"), 300_000, 1_000_000);
            await broker.Delay(TimeSpan.FromSeconds(35));
            Assert.Equal(0, meters.Read("logcluster.budget.taken", "idle message buffers"));
        });
    }

    [Theory]
    [InlineData("auto")]
    [InlineData("base64")]
    public void A_management_get_charges_its_message_and_requeues_it_if_the_response_fails(string encoding)
    {
        using var node = new MessageBroker(AmqpNodes.Listener);
        var (broker, body) = (node.Broker, string.Concat(Enumerable.Repeat("€\"a", 300_000)));
        broker.RunAmqp(async channel => await channel.FillAsync(await channel.DeclareAsync("scans"), body));
        var options = Encoding.UTF8.GetBytes($$"""{"count":1,"ackmode":"ack_requeue_false","encoding":"{{encoding}}"}""");
        var failed = Get(async _ =>
        {
            await broker.Delay(TimeSpan.FromSeconds(1));
            Assert.InRange(node.Meters.Read("logcluster.budget.taken", "AMQP deliveries"), 1_000_000, 2_000_000);
            throw new IOException("The client has disconnected.");
        });
        Assert.Equal(503, failed.Status);

        var parts = new List<byte[]>();
        var rest = Get(part =>
        {
            parts.Add(part.ToArray());
            return broker.Delay(TimeSpan.FromMilliseconds(1));
        });
        Assert.All(parts, part => Assert.InRange(part.Length, 0, 64 << 10));
        Assert.Equal("]", Encoding.UTF8.GetString(rest.Body.Span));
        var payload = $"{JsonNode.Parse([.. parts.SelectMany(part => part), .. rest.Body.Span])![0]!["payload"]}";
        Assert.Equal(body, encoding == "auto" ? payload : Encoding.UTF8.GetString(Convert.FromBase64String(payload)));
        broker.RunAmqp(async channel => Assert.Empty(await channel.DrainAsync("scans")));
        Assert.Equal(0, node.Meters.Read("logcluster.budget.taken", "AMQP deliveries"));
        Assert.Equal(0, broker.Node.Budgets!.Bodies.LeasedBytes);

        ManagementResponse Get(Func<ReadOnlyMemory<byte>, Task> send)
        {
            var request = new ManagementRequest(Caller.Anonymous(""), "POST", "queues/%2F/scans/get")
            {
                ReadBodyAsync = () => Task.FromResult<ReadOnlyMemory<byte>>(options),
                SendPartAsync = send,
            };
            var response = ManagementResponse.Missing;
            broker.Run(() => broker.Machine.Run(async () => response = await broker.Node.ManageAmqpAsync(request)));
            return response;
        }
    }

    [Fact]
    public void A_pipelined_batch_cannot_start_the_sequence_of_an_unknown_producer()
    {
        using var node = new MessageBroker();
        var topic = node.Create("scans");
        Assert.Equal(ErrorCode.UnknownProducerId, Produce(sequence: 6, isPipelined: true));
        Assert.Equal(ErrorCode.None, Produce(sequence: 5, isPipelined: false));
        Assert.Equal(ErrorCode.None, Produce(sequence: 6, isPipelined: true));

        ErrorCode Produce(int sequence, bool isPipelined)
        {
            var request = Requests.Produce(13, "scans", topic, Batches.Idempotent(producerId: 7, epoch: 0, sequence, "page"));
            request.IsPipelined = isPipelined;
            return node.Call(request, 13).Only().ErrorCode;
        }
    }

    /// <summary>Covers the code that needs the deferred values of a batch. With 40 queues, some batches go through the journal.</summary>
    [Theory]
    [InlineData(1, "compression.type", "lz4")]
    [InlineData(1, "message.timestamp.type", "LogAppendTime")]
    [InlineData(40, "compression.type", "producer")]
    public void Bodies_that_are_not_copied_into_their_batches_survive_a_power_failure(int queueCount, string key, string value)
    {
        using var node = new MessageBroker(AmqpNodes.Listener);
        List<string> bodies = [.. Bodies(2, 70_000), "small"];
        var queues = Enumerable.Range(0, queueCount).Select(i => $"scans{i}").ToList();
        node.Broker.RunAmqp(async channel =>
        {
            foreach (var queue in queues)
                await channel.BindAsync(await channel.DeclareAsync(queue), "amq.fanout");
        });
        node.Configure(ConfigResource.TopicType, "scans0-queue", (key, value));
        node.Wait(1);
        node.Broker.RunAmqp(channel => Task.WhenAll(bodies.Select(body => channel.PublishAsync("amq.fanout", "", body))));
        node.Broker.Kill(powerLoss: true);
        node.Broker.Start();
        node.Broker.RunAmqp(async channel =>
        {
            foreach (var queue in queues)
                Assert.Equal(bodies, await channel.DrainAsync(queue));
        });
    }

    private static List<string> Bodies(int count, int bytes) =>
        [.. Enumerable.Range(0, count).Select(seed => new Random(seed).GetHexString(bytes))];

    private static async Task ExpectReleasedAsync(TestCluster cluster, params int[] nodes)
    {
        await cluster.Delay(TimeSpan.FromSeconds(2));
        Assert.All(nodes, node => Assert.Equal(0, cluster.Node(node).Budgets!.Bodies.LeasedBytes));
    }
}
