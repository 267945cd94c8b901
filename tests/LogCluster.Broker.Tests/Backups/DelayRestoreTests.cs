using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Amqp10;
using LogCluster.Broker.Tests.Support;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Clusters;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;

namespace LogCluster.Broker.Tests.Backups;

/// <summary>Restores of single queues whose virtual host has messages with a JMS delivery delay.</summary>
[Trait("Category", "Slow")]
public sealed class DelayRestoreTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void A_deleted_queue_gets_each_delayed_message_once_and_at_its_time(int nodeCount)
    {
        using var cluster = WithBackup(nodeCount);
        cluster.RunAmqp(1, async channel =>
        {
            var pointMs = await SendAndBackUpAsync(cluster, channel, 1, 30, 200);
            await channel.CallAsync("queue.delete", "jobs");
            await cluster.Delay(TimeSpan.FromSeconds(40));

            await RestoreAsync(cluster);
            await SendAsync(cluster, "jobs", 20);
            await cluster.Delay(TimeSpan.FromSeconds(30));
            Assert.Equal(["1", "30", "20"], await channel.DrainAsync("jobs"));
            await cluster.Delay(TimeSpan.FromSeconds(150));
            Assert.Equal(["200"], await channel.DrainAsync("jobs"));
            Assert.Equal(["1", "30", "200"], await channel.DrainAsync("other"));

            await cluster.Delay(TimeSpan.FromMinutes(2));
            Assert.Equal(["amq.delay-delayed", "amq.delay-due"], DelayTopicsOf(cluster));
            await RestoreAsync(cluster, atMs: pointMs);
            await cluster.Delay(TimeSpan.FromSeconds(10));
            Assert.Empty(await channel.DrainAsync("jobs"));
        });
    }

    [Fact]
    public void A_copy_gets_the_delayed_messages_and_deleting_it_deletes_the_rest()
    {
        using var cluster = WithBackup(
            1,
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("super.users", "User:ANONYMOUS")
        );
        cluster.RunAmqp(1, async channel =>
        {
            await SendAndBackUpAsync(cluster, channel, 30, 3_600);

            await RestoreAsync(cluster, newName: "copy");
            await cluster.Delay(TimeSpan.FromSeconds(40));

            foreach (var name in new[] { "jobs", "other", "copy" })
                Assert.Equal(["30"], await channel.DrainAsync(name));
            await channel.CallAsync("queue.delete", "copy");
            await cluster.Delay(TimeSpan.FromSeconds(10));
            Assert.Equal(["amq.delay-delayed", "amq.delay-due"], DelayTopicsOf(cluster));
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_restored_queue_can_be_restored_again_in_another_cluster(bool isAlone)
    {
        using var source = WithBackup(1);
        source.RunAmqp(1, async channel =>
        {
            await SendAndBackUpAsync(source, channel, 200);
            await channel.CallAsync("queue.delete", "jobs");
            await source.Delay(TimeSpan.FromSeconds(5));
            await RestoreAsync(source);
            await SendAsync(source, "jobs", 220);
            await source.BackUpAsync();
        });
        using var target = source.Successor(1);
        target.RunAmqp(1, async channel =>
        {
            if (isAlone)
                await RestoreAsync(target);
            else
                await target.RestoreAsync(Everything());
            await target.Delay(TimeSpan.FromSeconds(250));
            Assert.Equal(["200", "220"], await channel.DrainAsync("jobs"));
        });
    }

    [Fact]
    public void Due_messages_that_were_blocked_reach_only_the_restored_queue()
    {
        using var cluster = WithBackup(1);
        cluster.RunAmqp(1, async channel =>
        {
            await SendAndBackUpAsync(cluster, channel, 20);
            await BlockDueTopicsAsync(isBlocked: true);
            await cluster.Delay(TimeSpan.FromSeconds(30));
            await cluster.BackUpAsync();
            Assert.Empty(await channel.DrainAsync("jobs"));

            await RestoreAsync(cluster, newName: "copy");
            await BlockDueTopicsAsync(isBlocked: false);
            await cluster.Delay(TimeSpan.FromSeconds(30));

            foreach (var name in new[] { "jobs", "other", "copy" })
                Assert.Equal(["20"], await channel.DrainAsync(name));
        });

        async Task BlockDueTopicsAsync(bool isBlocked)
        {
            using var connection = await cluster.ConnectAsync(1);
            foreach (var topic in DelayTopicsOf(cluster).Where(name => name.EndsWith("-due", StringComparison.Ordinal)))
                await connection.BlockAsync(topic, isBlocked);
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Damaged_delayed_messages_fail_the_restore_until_they_are_repaired(bool cancels)
    {
        using var cluster = WithBackup(1);
        cluster.RunAmqp(1, async channel =>
        {
            var pointMs = await SendAndBackUpAsync(cluster, channel, 1, 30);
            var packs = RemoveDelayedPacks(cluster);

            await cluster.RestoreAsync(Jobs("copy"), "copy", "amq.delay for copy");
            if (cancels)
            {
                await cluster.OperateAsync(RpcCalls.CancelRestore);
                await cluster.Delay(TimeSpan.FromSeconds(5));
                await cluster.RestoreAsync(Jobs("copy", pointMs), "copy", "amq.delay for copy");
            }

            foreach (var (key, bytes) in packs)
                cluster.Bucket.Objects[key] = bytes;
            await cluster.Delay(TimeSpan.FromMinutes(2));
            await cluster.BackUpAsync();
            await RestoreAsync(cluster, "copy");
            await cluster.Delay(TimeSpan.FromSeconds(10));
            Assert.Equal(["1", "30"], await channel.DrainAsync("copy"));
        });
    }

    [Fact]
    public void Skipped_delayed_messages_are_reported_by_every_repetition()
    {
        using var cluster = WithBackup(1);
        cluster.RunAmqp(1, async channel =>
        {
            var request = Jobs("copy", await SendAndBackUpAsync(cluster, channel, 1, 30));
            RemoveDelayedPacks(cluster);
            request.SkipsDamage = true;

            ExpectSentence((await cluster.RestoreAsync(request)).Differences, "may lack delayed messages");
            Assert.Equal(["1"], await channel.DrainAsync("copy"));

            await cluster.Delay(TimeSpan.FromMinutes(2));
            Assert.Equal(["amq.delay-delayed", "amq.delay-due"], DelayTopicsOf(cluster));
            ExpectSentence((await cluster.RestoreAsync(request)).Differences, "may lack delayed messages");
        });
    }

    [Fact]
    public void A_queue_without_delayed_messages_is_restored_completely()
    {
        using var cluster = WithBackup(1);
        cluster.RunAmqp(1, async channel =>
        {
            await SendAndBackUpAsync(cluster, channel);
            await SendAsync(cluster, "other", 3_600);
            await cluster.BackUpAsync();

            await RestoreAsync(cluster, newName: "copy");

            await cluster.Delay(TimeSpan.FromMinutes(2));
            Assert.Equal(["amq.delay-delayed", "amq.delay-due"], DelayTopicsOf(cluster));
        });
    }

    [Fact]
    public void A_backup_that_excludes_the_delayed_messages_is_reported()
    {
        using var cluster = WithBackup(1, ("logcluster.backup.topics.exclude", "amq.delay*"));
        cluster.RunAmqp(1, async channel =>
        {
            await SendAndBackUpAsync(cluster, channel, 30);

            ExpectSentence((await cluster.RestoreAsync(Jobs("copy"))).Differences, "the backup excludes the topic amq.delay");
        });
    }

    [Fact]
    public void Restoring_everything_beside_a_surviving_delay_queue_recovers_the_delayed_messages()
    {
        using var cluster = WithBackup(1);
        cluster.RunAmqp(1, async channel =>
        {
            await SendAndBackUpAsync(cluster, channel, 30);
            Assert.Empty((await cluster.RestoreAsync(Everything())).Differences);
            await channel.CallAsync("queue.delete", "jobs");
            await cluster.Delay(TimeSpan.FromSeconds(40));

            Assert.Empty((await cluster.RestoreAsync(Everything())).Differences);
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal(["30"], await channel.DrainAsync("jobs"));
            Assert.Equal(["30"], await channel.DrainAsync("other"));
        });
    }

    [Theory]
    [InlineData("")]
    [InlineData("copy")]
    public void The_copy_of_a_delayed_exchange_delivers_each_message_once_and_deletes_itself(string newName)
    {
        using var cluster = WithBackup(3);
        cluster.RunAmqp(2, async channel =>
        {
            await channel.DeclareExchangeAsync("later", "x-delayed-message", new() { ["x-delayed-type"] = "fanout" });
            await channel.BindAsync(await channel.DeclareAsync("jobs"), "later");
            foreach (var seconds in new[] { 20, 60, 150 })
                await channel.PublishAsync("later", "", $"{seconds}", new() { ["headers"] = new Table { ["x-delay"] = seconds * 1_000 } });
            await cluster.BackUpAsync();
            if (newName.Length == 0)
            {
                await channel.CallAsync("queue.delete", "jobs");
                ExpectSentence((await cluster.RestoreAsync(Jobs("unrouted"))).Differences, "without --as");
                ExpectSentence((await cluster.RestoreAsync(Jobs("unrouted"))).Differences, "may lack delayed messages");
            }

            await cluster.Delay(TimeSpan.FromSeconds(30));
            await RestoreAsync(cluster, newName);
            await cluster.Delay(TimeSpan.FromSeconds(200));
            Assert.Equal(["20", "60", "150"], await channel.DrainAsync(newName.Length == 0 ? "jobs" : newName));
            Assert.Empty(DelayTopicsOf(cluster));
        });
    }

    [Fact]
    public void Messages_that_are_due_during_the_restore_arrive_once()
    {
        using var cluster = WithBackup(3);
        cluster.RunAmqp(2, async channel =>
        {
            var delaysMs = Enumerable.Range(10, 100).Select(step => step * 200).ToArray();
            await DeleteBehindExchangeAsync(cluster, channel, delaysMs);
            await cluster.Delay(TimeSpan.FromSeconds(3));
            await RestoreAsync(cluster);
            await channel.PublishAsync("later", "", "1", new() { ["headers"] = new Table { ["x-delay"] = 1 } });
            await cluster.BackUpAsync();
            await RestoreAsync(cluster);
            await cluster.Delay(TimeSpan.FromSeconds(20));
            Assert.Equal([1, .. delaysMs], (await channel.DrainAsync("jobs")).Select(int.Parse).Order());
        });
    }

    [Fact]
    public void A_redeclared_queue_and_its_restored_predecessor_share_the_delayed_messages()
    {
        using var cluster = WithBackup(1);
        cluster.RunAmqp(1, async channel =>
        {
            var pointMs = await DeleteBehindExchangeAsync(cluster, channel, 5_000, 40_000);
            await cluster.Delay(TimeSpan.FromSeconds(10));
            await channel.BindAsync(await channel.DeclareAsync("jobs"), "later");
            await RestoreAsync(cluster, "old", pointMs);
            await cluster.Delay(TimeSpan.FromSeconds(40));
            Assert.Equal(["5000"], await channel.DrainAsync("old"));
            Assert.Equal(["40000"], await channel.DrainAsync("jobs"));
        });
    }

    [Fact]
    public void A_delayed_exchange_is_not_copied_while_a_rollback_would_discard_the_copy()
    {
        using var cluster = WithBackup(1);
        cluster.RunAmqp(1, channel => DeleteBehindExchangeAsync(cluster, channel, 5_000));
        cluster.Kill(1);
        StoppedMetadataLog.Append(cluster.Machine(1), MetadataLogs.OwnLevel(2));
        cluster.Start(1);
        cluster.Run(1, async connection =>
        {
            await cluster.BackUpAsync();
            await connection.ExpectRefusalAsync(Jobs(""), "logctl cluster finalize");
        });
    }

    /// <summary>Backs up and deletes a queue whose messages wait in a delayed exchange. Returns the time of the restore point.</summary>
    private static async Task<long> DeleteBehindExchangeAsync(TestCluster cluster, AmqpChannel channel, params int[] delaysMs)
    {
        await channel.DeclareExchangeAsync("later", "x-delayed-message", new() { ["x-delayed-type"] = "fanout" });
        await channel.BindAsync(await channel.DeclareAsync("jobs"), "later");
        foreach (var delayMs in delaysMs)
            await channel.PublishAsync("later", "", $"{delayMs}", new() { ["headers"] = new Table { ["x-delay"] = delayMs } });
        var pointMs = await cluster.BackUpAsync();
        await channel.CallAsync("queue.delete", "jobs");
        return pointMs;
    }

    /// <summary>Sends a message with each delay to two queues, and returns the time of the following restore point.</summary>
    private static async Task<long> SendAndBackUpAsync(TestCluster cluster, AmqpChannel channel, params int[] seconds)
    {
        foreach (var name in new[] { "jobs", "other" })
            await SendAsync(cluster, await channel.DeclareAsync(name), seconds);
        await cluster.Delay(TimeSpan.FromSeconds(5));
        return await cluster.BackUpAsync();
    }

    private static async Task SendAsync(TestCluster cluster, string queue, params int[] seconds)
    {
        var sender = await (await cluster.OpenAmqp10Async(1)).SenderAsync($"/queues/{queue}");
        foreach (var delay in seconds)
            await sender.SendAsync($"{delay}", cluster.ClientTime.DeliveryDelayOf(delay));
    }

    /// <summary>Deletes the packs with delayed messages from the repository, and returns them.</summary>
    private static Dictionary<string, byte[]> RemoveDelayedPacks(TestCluster cluster)
    {
        var packs = cluster
            .KeysWith($"{cluster.Image.Topics["amq.delay-delayed"].Id}")
            .ToDictionary(key => key, key => cluster.Bucket.Objects[key], StringComparer.Ordinal);
        foreach (var key in packs.Keys)
            cluster.Bucket.Objects.Remove(key);
        return packs;
    }

    private static async Task RestoreAsync(TestCluster cluster, string newName = "", long atMs = -1) =>
        Assert.Empty((await cluster.RestoreAsync(Jobs(newName, atMs))).Differences);

    private static RestoreRequest Jobs(string newName, long atMs = -1) =>
        new()
        {
            Scope = RestoreScope.Queue,
            Name = "jobs",
            NewName = newName,
            AtMs = atMs,
            Address = Address,
        };

    private static List<string> DelayTopicsOf(TestCluster cluster) =>
        [.. cluster.Image.Topics.Keys.Where(name => name.StartsWith("amq.delay", StringComparison.Ordinal)).Order(StringComparer.Ordinal)];
}
