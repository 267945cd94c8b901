using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Amqp10;
using LogCluster.Broker.Tests.Support;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;

namespace LogCluster.Broker.Tests.Backups;

public sealed class QueueRestoreTests
{
    public static TheoryData<string, object> Kinds =>
        new()
        {
            { "x-queue-type", "classic" },
            { "x-queue-type", "quorum" },
            { "x-max-priority", 5 },
            { "x-topic", "below" },
        };

    [Theory]
    [MemberData(nameof(Kinds))]
    public void A_deleted_queue_comes_back_with_its_open_messages_and_its_bindings(string argument, object value)
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, connection => connection.CreateTopicAsync("below"));
        cluster.RunAmqp(1, async channel =>
        {
            await channel.BindAsync(
                await channel.DeclareAsync("jobs", new() { [argument] = value, ["x-message-ttl"] = 5_000 }),
                "amq.fanout"
            );
            await channel.FillAsync("jobs", "done", "held", "also done", "waiting");
            var worker = await cluster.OpenAmqpAsync(1);
            foreach (var isDone in new[] { true, false, true })
                await worker.GetAsync("jobs", noAck: isDone);
            await cluster.Delay(TimeSpan.FromSeconds(2));
            await cluster.BackUpAsync();
            await channel.CallAsync("queue.delete", "jobs");
            await cluster.Delay(TimeSpan.FromSeconds(5));
            await cluster.BackUpAsync();

            Assert.Contains(
                "At that time jobs had up to 2 outstanding messages.",
                (await cluster.RestoreAsync(Jobs())).Notes,
                StringComparer.Ordinal
            );
            await channel.DeclareAsync("jobs", new() { [argument] = value, ["x-message-ttl"] = 5_000 });
            Assert.True(await channel.PublishAsync("amq.fanout", "", "new"));
            Assert.Equal(["held", "waiting", "new"], await channel.DrainAsync("jobs"));
        });
    }

    [Fact]
    public void A_restored_AMQP_1_0_message_is_unchanged_and_its_queue_still_dead_letters()
    {
        using var cluster = WithBackup(1);
        var bare = Amqp10Client.Message("job", Amqp10Client.Composite(Descriptor.Properties, new string('i', 300)));
        cluster.RunAmqp(1, async channel =>
        {
            var client = await cluster.OpenAmqp10Async(1);
            await (await client.SenderAsync("jobs")).SendAsync(bare);
            await cluster.BackUpAsync();
            await channel.CallAsync("queue.delete", "jobs");
            await cluster.Delay(TimeSpan.FromSeconds(5));
            await cluster.RestoreAsync(Jobs());
            var worker = await client.ReceiverAsync("/queues/jobs");
            worker.Settle(await worker.NextAsync(), Descriptor.Rejected);
            Assert.Equal(bare, (await (await client.ReceiverAsync("jobs.DLQ")).NextAsync()).Bare);
        });
    }

    [Fact]
    public void A_copy_of_a_queue_has_no_bindings_and_its_messages_expire_only_after_the_release()
    {
        using var cluster = WithBackup(1);
        cluster.RunAmqp(1, async channel =>
        {
            await channel.BindAsync(await channel.DeclareAsync("jobs", new() { ["x-message-ttl"] = 10_000 }), "amq.fanout");
            await channel.FillAsync("jobs", "a", "b");
            await cluster.BackUpAsync();
            await cluster.Delay(TimeSpan.FromSeconds(20));

            await cluster.RestoreAsync(Jobs(newName: "copy"));
            Assert.True(await channel.PublishAsync("amq.fanout", "", "new"));
            await cluster.Delay(TimeSpan.FromSeconds(20));
            Assert.NotNull(await channel.GetAsync("copy", noAck: true));
            Assert.Equal(1, await channel.CountAsync("copy"));
            await cluster.ReleaseAsync();
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal(0, await channel.CountAsync("copy"));
        });
    }

    [Fact]
    public void A_pending_delay_keeps_its_due_time_in_a_smaller_cluster()
    {
        using var source = WithBackup(3);
        source.RunAmqp(2, async channel =>
        {
            await channel.DeclareExchangeAsync("later", "x-delayed-message", new() { ["x-delayed-type"] = "fanout" });
            await channel.BindAsync(await channel.DeclareAsync("jobs"), "later");
            foreach (var delayMs in new[] { 100, 60_000 })
                Assert.True(
                    await channel.PublishAsync("later", "", $"{delayMs}", new() { ["headers"] = new Table { ["x-delay"] = delayMs } })
                );
            await source.Delay(TimeSpan.FromSeconds(10));
            await source.BackUpAsync();
        });
        using var target = source.Successor(1);
        target.RunAmqp(1, async channel =>
        {
            await target.RestoreAsync(Everything());
            await target.Delay(TimeSpan.FromSeconds(30));
            Assert.Equal(["100"], await channel.DrainAsync("jobs"));
            await target.Delay(TimeSpan.FromSeconds(25));
            Assert.Equal(["60000"], await channel.DrainAsync("jobs"));
        });
    }

    private static RestoreRequest Jobs(string newName = "") =>
        new()
        {
            Scope = RestoreScope.Queue,
            Name = "jobs",
            NewName = newName,
        };
}
