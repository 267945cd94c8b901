using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Disk;
using LogCluster.Storage;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>A durable queue needs room for its open messages, and not for those that are finished.</summary>
[Trait("Category", "Slow")]
public sealed class AmqpDiskTests
{
    private const int DiskBytes = 16_000_000;

    private static readonly string Large = new('x', 100_000);
    private static readonly TimeSpan Moment = TimeSpan.FromSeconds(5);

    private static readonly (string, string)[] Settings =
    [
        ("logcluster.journal.bytes.max", "1000000"),
        ("logcluster.disk.reserved.bytes", "2000000"),
        ("log.initial.task.delay.ms", "100"),
        ("offsets.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.num.partitions", "1"),
    ];

    [Fact]
    public void A_purge_ends_a_full_disk()
    {
        using var broker = AmqpNodes.One(Settings);
        Limit(broker.Machine.Disk);
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("jobs");
            Task<bool> waiting;
            do
            {
                waiting = channel.PublishAsync("", "jobs", Large);
            } while (await Task.WhenAny(waiting, broker.Delay(Moment)) == waiting);
            Assert.Equal(0, LogOf(broker.Node).LogStartOffset);
            await (await broker.OpenAmqpAsync()).CallAsync("queue.purge", "jobs");
            await broker.Delay(2 * Moment);
            Assert.True(waiting.IsCompletedSuccessfully);
            Assert.Single(await channel.DrainAsync("jobs"));
        });
        Assert.Contains(broker.Log, entry => entry.EventId == EventIds.FinishedRemovedEarly);
        broker.Failures.Clear();
    }

    [Fact]
    public void Large_messages_leave_room_for_small_ones()
    {
        using var broker = AmqpNodes.One(Settings);
        Limit(broker.Machine.Disk);
        broker.RunAmqp(async quiet =>
        {
            var rude = await broker.OpenAmqpAsync();
            await rude.DeclareAsync("films");
            Task<bool> waiting;
            do
            {
                waiting = rude.PublishAsync("", "films", new string('x', 1_100_000));
            } while (await Task.WhenAny(waiting, broker.Delay(Moment)) == waiting);
            await quiet.FillAsync(await quiet.DeclareAsync("jobs"), Large);
        });
        Assert.Empty(broker.Failures);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_backlog_that_waits_to_be_forwarded_leaves_room_to_drain(bool isDelayed)
    {
        const int WaitMs = 30_000;
        using var broker = AmqpNodes.One([.. Settings, ("log.roll.ms", "1000")]);
        Limit(broker.Machine.Disk);
        broker.RunAmqp(async worker =>
        {
            await worker.DeclareExchangeAsync("later", "x-delayed-message", new() { ["x-delayed-type"] = "fanout" });
            await worker.BindAsync(await worker.DeclareAsync("jobs"), "later");
            await worker.DeclareAsync("retry", AmqpDeadLetterTests.Into("jobs", ("x-message-ttl", WaitMs)));
            var publisher = await broker.OpenAmqpAsync();
            var properties = new Table { ["headers"] = new Table { ["x-delay"] = WaitMs } };
            var count = 0;
            for (var isConfirmed = true; isConfirmed; count++)
            {
                var confirm = publisher.PublishAsync(isDelayed ? "later" : "", "retry", Large, properties);
                await broker.Delay(TimeSpan.FromMilliseconds(100));
                isConfirmed = await Task.WhenAny(confirm, broker.Delay(Moment)) == confirm;
            }

            await worker.FillAsync(await worker.DeclareAsync("other"), Large);
            await worker.ConsumeAsync("jobs", noAck: true);
            for (; count > 0; count--)
                Assert.NotNull(await worker.NextAsync(12 * Moment));
        });
        Assert.Contains(broker.Log, entry => entry.EventId == EventIds.HeadroomReached);
        broker.Failures.Clear();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_purge_drops_the_dead_letters_for_a_stuck_target_only_on_a_short_disk(bool isShort)
    {
        using var broker = AmqpNodes.One(Settings);
        Limit(broker.Machine.Disk);
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("dead");
            await channel.DeclareAsync("retry", AmqpDeadLetterTests.Into("dead", ("x-message-ttl", 1)));
            broker.Machine.Disk.Faults.Full = path => path.Contains("/dead-queue-0/", StringComparison.Ordinal);
            await channel.FillAsync("retry", "first");
            await broker.Delay(Moment);
            await channel.FillAsync("retry", Enumerable.Repeat("later", 600));
            await broker.Delay(Moment);
            if (isShort)
                MakeShort(broker.Machine.Disk, usableBytes: 500_000);
            Assert.Equal(isShort ? 600 : 0, (await channel.CallAsync("queue.purge", "retry")).Number("messages"));
            broker.Machine.Disk.Faults.Full = null;
            await broker.Delay(4 * Moment);
            Assert.Equal(isShort ? 1 : 601, await channel.CountAsync("dead"));
        });
        broker.Failures.Clear();
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public void Only_the_open_messages_are_left_of_more_than_the_disk_takes(int priorityMax)
    {
        using var broker = AmqpNodes.One(Settings);
        Limit(broker.Machine.Disk);
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("jobs", priorityMax > 0 ? new() { ["x-max-priority"] = priorityMax } : null);
            for (var round = 0; round < 3; round++)
            {
                await channel.FillAsync("jobs", $"held {round}");
                await channel.GetAsync("jobs");
                // It starves behind the urgent ones.
                if (priorityMax > 0 && round == 2)
                    await channel.FillAsync("jobs", "unread");
                await PassAsync(channel, broker.Delay, count: 70);
            }

            if (priorityMax == 0)
                await channel.FillAsync("jobs", "unread");
            await broker.Delay(Moment);
        });
        broker.Kill(powerLoss: true);
        broker.Start();
        broker.RunAmqp(async channel => Assert.Equal(["held 0", "held 1", "held 2", "unread"], await channel.DrainAsync("jobs")));
        Assert.DoesNotContain(broker.Log, entry => entry.EventId is EventIds.QueueRecordsLost or EventIds.DirectoryFull);
    }

    [Fact]
    public void Many_small_queues_without_open_messages_do_not_fill_the_disk()
    {
        using var broker = AmqpNodes.One(Settings);
        Limit(broker.Machine.Disk);
        broker.RunAmqp(async channel =>
        {
            for (var i = 0; i < 30; i++)
            {
                var confirm = channel.PublishAsync("", await channel.DeclareAsync($"jobs{i}"), new string('x', 600_000));
                Assert.Same(confirm, await Task.WhenAny(confirm, broker.Delay(Moment)));
                await channel.GetAsync($"jobs{i}", noAck: true);
                await broker.Delay(TimeSpan.FromSeconds(1));
            }
        });
    }

    [Fact]
    public void Finished_messages_behind_an_open_one_stay_for_their_time()
    {
        using var broker = AmqpNodes.One([.. Settings, ("amqp.keep.ms", "60000"), ("log.roll.ms", "1000")]);
        broker.RunAmqp(async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("jobs"), "held");
            await channel.GetAsync("jobs");
            await PassAsync(channel, broker.Delay, count: 30);
            await broker.Delay(8 * Moment);
            Assert.True(LogOf(broker.Node).SizeBytes > 30 * Large.Length);
            await broker.Delay(10 * Moment);
            Assert.True(LogOf(broker.Node).SizeBytes < 10 * Large.Length);
        });
        Assert.DoesNotContain(broker.Log, entry => entry.EventId == EventIds.FinishedRemovedEarly);
    }

    [Fact]
    public void A_follower_frees_its_own_disk_and_has_the_open_messages_when_it_leads()
    {
        using var cluster = AmqpNodes.Three(Settings);
        cluster.RunAmqp(1, async channel => await channel.DeclareAsync("jobs"));
        var replicas = cluster.Image.FindTopic("jobs-queue")!.Partitions[0].Replicas;
        var (leader, follower) = (replicas[0].Value, replicas[1].Value);
        Limit(cluster.Machine(follower).Disk);
        cluster.RunAmqp(leader, async channel =>
        {
            await channel.FillAsync("jobs", "held");
            await channel.GetAsync("jobs");
            await PassAsync(channel, cluster.Delay, count: 200);
            await channel.FillAsync("jobs", "unread");
            await cluster.Delay(Moment);
        });
        Assert.True(LogOf(cluster.Node(leader)).SizeBytes > DiskBytes);
        cluster.Stop(leader);
        Assert.Equal(follower, cluster.Image.FindTopic("jobs-queue")!.Partitions[0].Leader.Value);
        cluster.RunAmqp(follower, async channel => Assert.Equal(["held", "unread"], await channel.DrainAsync("jobs")));
    }

    [Fact]
    public void A_dead_letter_that_waits_for_its_target_keeps_its_record()
    {
        using var broker = AmqpNodes.One(Settings);
        Limit(broker.Machine.Disk);
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("dead");
            await channel.FillAsync(await channel.DeclareAsync("jobs", AmqpDeadLetterTests.Into("dead")), "poison");
            broker.Machine.Disk.Faults.Full = path => path.Contains("/dead-queue-0/", StringComparison.Ordinal);
            channel.Reject((await channel.GetAsync("jobs"))!, requeue: false);
            await PassAsync(channel, broker.Delay, count: 200);
            Assert.Equal(0, await channel.CountAsync("dead"));
            broker.Machine.Disk.Faults.Full = null;
            await broker.Delay(4 * Moment);
            Assert.Equal(["poison"], await channel.DrainAsync("dead"));
        });
        broker.Failures.Clear();
    }

    [Theory]
    [InlineData("events", "3600000")]
    [InlineData(null, "-1")]
    public void The_topic_of_somebody_else_and_messages_that_are_kept_forever_stay_on_a_short_disk(string? topic, string keepMs)
    {
        using var broker = AmqpNodes.One([.. Settings, ("amqp.keep.ms", keepMs)]);
        broker.Run(kafka => kafka.CreateTopicAsync("events"));
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("jobs", topic is null ? null : new() { ["x-topic"] = topic });
            await PassAsync(channel, broker.Delay, count: 30);
            MakeShort(broker.Machine.Disk);
            await broker.Delay(2 * Moment);
        });
        Assert.True(LogOf(broker.Node, topic ?? "jobs-queue").SizeBytes > 30 * Large.Length);
    }

    [Fact]
    public void The_topics_of_a_delayed_exchange_keep_only_pending_messages_on_a_short_disk()
    {
        using var broker = AmqpNodes.One([.. Settings, ("log.roll.ms", "1000")]);
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareExchangeAsync("later", "x-delayed-message", new() { ["x-delayed-type"] = "fanout" });
            await channel.PublishAsync("later", "", "pending", new() { ["headers"] = new Table { ["x-delay"] = 120_000 } });
            for (var i = 0; i < 60; i++)
            {
                await channel.PublishAsync("later", "", Large, new() { ["headers"] = new Table { ["x-delay"] = 100 } });
                await broker.Delay(TimeSpan.FromMilliseconds(200));
            }

            var logs = broker
                .Node.Replicas!.Partitions.All.Select(partition => partition.Log)
                .Where(log => log.Partition.Topic is ['l', ..]);
            Assert.True(logs.Sum(log => log.SizeBytes) > 120 * Large.Length);
            for (var i = 0; i < 8; i++)
            {
                MakeShort(broker.Machine.Disk);
                await broker.Delay(Moment);
            }

            Assert.InRange(logs.Sum(log => log.SizeBytes), 0, 30 * Large.Length);
            await channel.BindAsync(await channel.DeclareAsync("jobs"), "later");
            await broker.Delay(TimeSpan.FromMinutes(2));
            Assert.Equal(["pending"], await channel.DrainAsync("jobs"));
        });
    }

    private static PartitionLog LogOf(BrokerNode node, string topic = "jobs-queue") => node.Replicas!.Partitions.Find(topic, 0)!.Log;

    private static void Limit(SimulatedDisk disk) => (disk.Faults.CapacityBytes, disk.Faults.FreesDeletedFiles) = (DiskBytes, true);

    /// <summary>Leaves so much beside the reserve.</summary>
    private static void MakeShort(SimulatedDisk disk, int usableBytes = 1_000_000) =>
        disk.Faults.CapacityBytes -= disk.GetFreeBytes("/") - 2_000_000 - usableBytes;

    /// <summary>Publishes and finishes large, urgent messages, half a megabyte in a second.</summary>
    private static async Task PassAsync(AmqpChannel channel, Func<TimeSpan, Task> delay, int count)
    {
        for (var i = 0; i < count; i++)
        {
            var confirm = channel.PublishAsync("", "jobs", Large, new() { ["priority"] = 2 });
            await Task.WhenAny(confirm, delay(Moment));
            Assert.True(confirm.IsCompleted && await confirm, $"Message {i} is not confirmed.");
            Assert.StartsWith($"{Large.Length}:", (await channel.GetAsync("jobs", noAck: true))!["body"]);
            await delay(TimeSpan.FromMilliseconds(200));
        }
    }
}
