using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Groups;
using LogCluster.Storage.Disk;

namespace LogCluster.Broker.Tests.Amqp;

public sealed class AmqpRestartTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Bindings_and_unread_messages_survive_but_temporary_queues_do_not(bool losesPower)
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("mine", exclusive: true);
            await channel.DeclareAsync("jobs");
            await channel.BindAsync("jobs", "amq.fanout");
            await channel.FillAsync("jobs", "done", "held", "unread");
            channel.Ack((await channel.GetAsync("jobs"))!);
            await channel.CloseAsync();
            Assert.NotNull(await (await channel.Client.OpenAsync()).GetAsync("jobs"));
        });
        if (losesPower)
            broker.Kill(powerLoss: true);
        else
            broker.Stop();
        broker.Start();
        broker.RunAmqp(async channel =>
        {
            Assert.True(await channel.PublishAsync("amq.fanout", "", "new"));
            Assert.Equal(["held", "unread", "new"], await channel.DrainAsync("jobs"));
            await broker.Delay(TimeSpan.FromSeconds(3));
            Assert.Equal(404, await channel.CountAsync("mine").RefusalAsync());
        });
    }

    [Fact]
    public void A_power_failure_does_not_revive_the_group_of_a_deleted_queue()
    {
        using var broker = AmqpNodes.One();
        // Each power failure discards a random part of the unflushed data.
        for (var failure = 0; failure < 5; failure++)
        {
            broker.RunAmqp(async channel =>
            {
                await channel.DeclareAsync("jobs");
                Assert.Equal(1, await CountGroupsAsync());
                await channel.CallAsync("queue.delete", "jobs");
                Assert.Equal(0, await CountGroupsAsync());
            });
            broker.Kill(powerLoss: true);
            broker.Start();
            broker.Run(async () => Assert.Equal(0, await CountGroupsAsync()));
        }

        async Task<int> CountGroupsAsync()
        {
            await broker.Delay(TimeSpan.FromSeconds(3));
            using var connection = await broker.ConnectAsync();
            var listed = await connection.CallAsync(new ListGroupsRequest(), version: 5);
            Assert.Equal(ErrorCode.None, listed.ErrorCode);
            return listed.Groups.Count;
        }
    }

    [Fact]
    public void A_new_leader_delivers_as_soon_as_all_channels_have_claimed_their_messages()
    {
        using var cluster = AmqpNodes.Three();
        var (staying, dying) = (cluster.ActiveController(), (cluster.ActiveController() % 3) + 1);
        cluster.RunAmqp(staying, async channel =>
        {
            var queue = await channel.DeclareAsync("q");
            while (LeaderOf(queue) != dying)
                queue = await channel.DeclareAsync($"{queue}q");
            await channel.FillAsync(queue, "held", "next");
            var holder = await cluster.OpenAmqpAsync(6 - staying - dying);
            Assert.NotNull(await holder.GetAsync(queue));
            await cluster.Delay(TimeSpan.FromSeconds(2));

            cluster.Kill(dying);
            while (LeaderOf(queue) == dying)
                await cluster.Delay(TimeSpan.FromMilliseconds(1));
            var electedAt = cluster.World.Now;

            Assert.Equal(["next"], await channel.DrainAsync(queue));
            Assert.InRange((cluster.World.Now - electedAt).TotalMilliseconds, 0, 450);
        });

        int LeaderOf(string queue) => cluster.Image.FindTopic($"{queue}-queue")!.Partitions[0].Leader.Value;
    }

    [Fact]
    public void A_queue_does_not_seem_empty_while_its_new_leader_waits_for_a_follower()
    {
        using var cluster = AmqpNodes.Three();
        var (staying, dying) = (cluster.ActiveController(), (cluster.ActiveController() % 3) + 1);
        cluster.RunAmqp(staying, async channel =>
        {
            var queues = new List<string>();
            for (var i = 0; i < 12; i++)
                queues.Add(await channel.DeclareAsync($"q{i}"));
            await Task.WhenAll(queues.Select(queue => channel.FillAsync(queue, "confirmed")));
            cluster.Kill(dying);
            while (!cluster.Image.Brokers[new(dying)].IsFenced)
                await cluster.Delay(TimeSpan.FromMilliseconds(1));
            cluster.Machine(6 - staying - dying).Pause(TimeSpan.FromSeconds(3));

            var counters = await Task.WhenAll(queues.Select(_ => channel.Client.OpenAsync()));
            Assert.All(await Task.WhenAll(counters.Zip(queues, (counter, queue) => counter.CountAsync(queue))), count =>
                Assert.Equal(1, count)
            );
        });
    }

    [Fact]
    public void A_late_frame_from_before_the_restart_of_a_node_leaves_no_consumer_behind()
    {
        const sbyte UpdateKind = 9;
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, channel => channel.DeclareAsync("mine", exclusive: true));
        var hub = LeaderOf("__amqp_topology");
        cluster.RunAmqp(hub, async channel =>
        {
            var queue = await channel.DeclareAsync("q");
            while (LeaderOf($"{queue}-queue") == hub)
                queue = await channel.DeclareAsync($"{queue}q");
            await channel.FillAsync(queue, "job");
            var leader = LeaderOf($"{queue}-queue");
            Assert.True(Uuid.TryParse(QueueResources.QueueIdOf(ConfigResource.Topic($"{queue}-queue"), cluster.Image)!, out var id));
            var update = new QueueUpdate
            {
                Queue = id,
                LeaderSession = new(7),
                Epoch = 1,
                State = new() { Consumers = [new() { Id = 1 }] },
                Credits =
                [
                    new()
                    {
                        Consumer = 1,
                        CountMax = 9,
                        BytesMax = 9_999,
                    },
                ],
            };
            var frame = new LinkFrame
            {
                Sender = 6 - hub - leader,
                Entries = [new() { Kind = UpdateKind, Body = VersionPrefix.Encode(update) }],
            };
            using var late = await cluster.ConnectAsync(leader);

            await late.CallAsync(new ReadShareGroupStateSummaryRequest { AmqpFrame = VersionPrefix.Encode(frame) }, 1);

            await cluster.Delay(TimeSpan.FromSeconds(2));
            Assert.Equal(0, await channel.CountAsync(queue));
            await cluster.Delay(TimeSpan.FromSeconds(12));
            Assert.Equal(["job"], await channel.DrainAsync(queue));
        });

        int LeaderOf(string topic) => cluster.Image.FindTopic(topic)!.Partitions[0].Leader.Value;
    }

    [Fact]
    public void A_client_that_declares_before_each_publish_stops_waiting_for_replicas_but_a_count_still_does()
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, channel => channel.DeclareAsync("jobs"));
        cluster.RunAmqp(cluster.Image.FindTopic("jobs-queue")!.Partitions[0].Leader.Value, async channel =>
        {
            var counts = new List<long>();
            for (var i = 0; i < 100; i++)
            {
                _ = channel.PublishAsync("", "jobs", "job");
                counts.Add((await channel.CallAsync("queue.declare", "jobs", false, true)).Number("messages"));
            }

            Assert.Equal(Enumerable.Range(1, 16).Select(count => (long)count), counts.Take(16));
            Assert.Contains(counts.Index(), one => one.Item <= one.Index);
            Assert.Equal(100, await channel.CountAsync("jobs"));
        });
    }

    [Fact]
    public void Unconfirmed_messages_between_declarations_share_more_batches_and_keep_their_order()
    {
        var bodies = Enumerable.Range(0, 600).Select(number => $"{number}").ToList();
        Assert.InRange(CountBatches(confirms: false), 1, CountBatches(confirms: true) * 0.85);

        int CountBatches(bool confirms)
        {
            using var cluster = AmqpNodes.Three();
            string[] queues = [.. Enumerable.Range(0, 20).Select(number => $"jobs{number}")];
            Array.ForEach(queues, name => cluster.RunAmqp(1, channel => channel.DeclareAsync(name)));
            // On other nodes a declaration takes longer than a write, so no message would wait for its predecessor.
            var leader = LeaderOf(SystemTopic.AmqpTopology.Name);
            var queue = queues.First(name => LeaderOf($"{name}-queue") == leader);
            cluster.RunAmqp(leader, async first =>
            {
                var channel = await first.Client.OpenAsync(confirms);
                foreach (var body in bodies)
                {
                    _ = channel.PublishAsync("", queue, body);
                    await channel.DeclareAsync(queue);
                }

                foreach (var body in bodies)
                    Assert.Equal(body, (await channel.GetAsync(queue))!["body"]);
            });
            return GroupFiles.Batches(cluster.Machine(leader).Disk.ReadAllBytes($"/data/{queue}-queue-0/00000000000000000000.log")).Count;

            int LeaderOf(string topic) => cluster.Image.FindTopic(topic)!.Partitions[0].Leader.Value;
        }
    }

    [Fact]
    public void A_declaration_waits_while_another_node_stops()
    {
        using var cluster = AmqpNodes.Three();
        var (staying, leaving) = (cluster.ActiveController(), (cluster.ActiveController() % 3) + 1);
        cluster.RunAmqp(staying, async channel =>
        {
            await channel.DeclareAsync("early");
            _ = cluster.End(leaving);
            while (!cluster.Image.Brokers[new(leaving)].IsInControlledShutdown)
                await cluster.Delay(TimeSpan.FromMilliseconds(1));
            cluster.Machine(leaving).Pause(TimeSpan.FromSeconds(2));
            await channel.FillAsync(await channel.DeclareAsync("jobs"), "taken");
        });
    }

    [Fact]
    public void A_message_counts_as_redelivered_although_the_state_of_its_queue_is_lost()
    {
        using var broker = AmqpNodes.One(("share.coordinator.state.topic.num.partitions", "1"));
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("jobs");
            await channel.FillAsync("jobs", "held");
            Assert.False((await channel.GetAsync("jobs"))!.Has("redelivered"));
        });
        broker.Kill();
        using (var file = broker.Machine.Disk.Open($"{broker.Node.DataDirectory}/__share_group_state-0/{0:D20}.log", DiskOpen.Existing))
            file.SetLength(0);
        broker.Start();
        broker.RunAmqp(async channel => Assert.True((await channel.GetAsync("jobs"))!.Has("redelivered")));
    }

    [Fact]
    public void A_node_that_was_fenced_during_a_pause_does_not_route_with_its_old_topology()
    {
        using var cluster = AmqpNodes.Three(("broker.session.timeout.ms", "2000"), ("broker.heartbeat.interval.ms", "300"));
        cluster.RunAmqp(1, channel => channel.DeclareAsync("jobs"));
        var leader = cluster.Image.FindTopic("__amqp_topology")!.Partitions[0].Leader.Value;
        var paused = Enumerable.Range(1, 3).Except([leader, cluster.ActiveController()]).First();
        cluster.RunAmqp(leader, async channel =>
        {
            var publisher = await cluster.OpenAmqpAsync(paused);
            await publisher.BindAsync("jobs", "amq.direct", "old");
            var subscriber = await cluster.OpenAmqpAsync(paused);
            await subscriber.DeclareAsync("mine", exclusive: true);
            cluster.Machine(paused).Pause(TimeSpan.FromSeconds(3.5));
            await cluster.Delay(TimeSpan.FromSeconds(1.5));
            await channel.BindAsync("jobs", "amq.direct", "new");
            Assert.True(await publisher.PublishAsync("amq.direct", "new", "routed"));
            Assert.Equal(["routed"], await channel.DrainAsync("jobs"));
            Assert.Equal(320, await subscriber.NextAsync().RefusalAsync());
        });
    }

    [Fact]
    public void A_held_message_does_not_expire_when_its_leader_changes()
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, async channel =>
        {
            await channel.DeclareAsync("parked");
            await channel.DeclareAsync("jobs", AmqpDeadLetterTests.Into("parked", ("x-message-ttl", 1_000)));
        });
        var leader = cluster.Image.FindTopic("jobs-queue")!.Partitions[0].Leader.Value;
        cluster.RunAmqp((leader % 3) + 1, async channel =>
        {
            await channel.ConsumeAsync("jobs");
            await channel.FillAsync("jobs", "held");
            var held = await channel.NextAsync();
            await cluster.Delay(TimeSpan.FromSeconds(2));
            _ = cluster.End(leader);
            await cluster.Delay(TimeSpan.FromSeconds(5));
            channel.Ack(held);
            Assert.Empty(await channel.DrainAsync("parked"));
        });
    }

    [Fact]
    public void A_client_of_another_node_only_pauses_when_the_leader_dies()
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, channel => channel.DeclareAsync("jobs"));
        var leader = cluster.Image.FindTopic("jobs-queue")!.Partitions[0].Leader.Value;
        cluster.RunAmqp((leader % 3) + 1, async channel =>
        {
            await channel.FillAsync("jobs", "a", "b");
            await channel.ConsumeAsync("jobs", prefetch: 1);
            var held = await channel.NextAsync();
            cluster.Kill(leader);
            channel.Ack(held);
            await channel.FillAsync("jobs", "c");
            var next = await channel.NextAsync();
            channel.Ack(next);
            Assert.Equal(("a", "b", "c"), (held["body"], next["body"], (await channel.NextAsync())["body"]));
        });
    }
}
