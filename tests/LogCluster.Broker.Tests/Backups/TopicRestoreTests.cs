using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Backups;

public sealed class TopicRestoreTests
{
    [Fact]
    public void A_deleted_topic_comes_back_with_its_offsets_its_settings_and_its_group()
    {
        using var cluster = WithBackup(1, ("offsets.retention.minutes", "1"), ("offsets.retention.check.interval.ms", "10000"));
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync(("retention.bytes", "3000"));
            await cluster.FillAsync(0, 20);
            await connection.FindCoordinatorAsync("g");
            await connection.CommitAsync("g", Name, (0, 17));
            await cluster.BackUpAsync();
            await cluster.UntilAsync(() => cluster.LogOf(1).LogStartOffset == 12);
            await cluster.BackUpAsync();
            await connection.DeleteTopicAsync(Name);
            await cluster.BackUpAsync();
            Assert.True(Assert.Single((await cluster.StatusAsync()).Topics).IsDeleted);

            await cluster.RestoreAsync(TopicNamed(Name));
            await cluster.FillAsync(20, 30);
        });
        cluster.Stop(1);
        cluster.Start(1);
        cluster.Run(1, async connection =>
        {
            await cluster.Delay(TimeSpan.FromMinutes(2));
            Assert.Equal(["t-0=17"], await connection.CommittedAsync("g"));
            await cluster.BackUpAsync();
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal((ErrorCode.None, 12), await cluster.ListAsync(-2));
            Assert.Equal(ValuesOf(12, 30), await cluster.ReadAsync(12));
            Assert.Contains("restore.source", cluster.Image.ConfigsOf(ConfigResource.Topic(Name)).Keys, StringComparer.Ordinal);

            await cluster.ReleaseAsync();
            await cluster.UntilAsync(() => cluster.LogOf(1).LogStartOffset > 12);
        });
    }

    [Fact]
    public void A_restored_topic_keeps_its_start_offset_after_a_power_loss()
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 3);
            await cluster.BackUpAsync();
            await connection.TrimAsync(2);
            await cluster.BackUpAsync();
            await connection.DeleteTopicAsync(Name);
            await cluster.BackUpAsync();
            await cluster.RestoreAsync(TopicNamed(Name));
        });
        cluster.Machine(1).Crash(powerLoss: true);
        cluster.Kill(1);
        cluster.Start(1);
        cluster.Run(async () =>
        {
            Assert.Equal((ErrorCode.None, 2), await cluster.ListAsync(-2));
            Assert.Equal(ValuesOf(2, 3), await cluster.ReadAsync(2));
        });
    }

    [Fact]
    public void An_earlier_state_comes_under_another_name_and_never_over_the_topic()
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 3);
            var earlierMs = await cluster.BackUpAsync();
            await cluster.FillAsync(3, 6);
            await cluster.BackUpAsync();

            Assert.Contains(
                "never overwrites",
                (await connection.TryAsync(RpcCalls.StartRestore, TopicNamed(Name))).ErrorMessage,
                StringComparison.Ordinal
            );
            await cluster.OperateAsync(RpcCalls.PreviewRestore, TopicNamed(Name, "old"));
            Assert.Null(cluster.Image.FindTopic("old"));
            await cluster.RestoreAsync(TopicNamed(Name, "old", earlierMs));
            Assert.Equal(ValuesOf(0, 3), await connection.ReadCommittedAsync("old"));
            Assert.Equal(ValuesOf(0, 6), await cluster.ReadAsync());
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_half_restored_topic_is_hidden_until_the_restore_is_repeated_or_cancelled(bool cancels)
    {
        using var cluster = WithBackup(1, ("logcluster.backup.max.bytes.per.second", "1024"));
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 30);
            var startedAt = cluster.World.Now;
            await cluster.BackUpAsync();
            Assert.InRange((cluster.World.Now - startedAt).TotalSeconds, 12, 16);
            await connection.DeleteTopicAsync(Name);
            await cluster.OperateAsync(RpcCalls.StartRestore, TopicNamed(Name));
            await cluster.Delay(TimeSpan.FromSeconds(5));
        });
        cluster.Kill(1);
        cluster.Start(1);
        cluster.Run(1, async connection =>
        {
            Assert.InRange(cluster.LogOf(1).LogEndOffset, 1, 29);
            Assert.Contains("restore.incomplete", cluster.Image.ConfigsOf(ConfigResource.Topic(Name)).Keys, StringComparer.Ordinal);
            Assert.DoesNotContain((await connection.CallAsync(new MetadataRequest { Topics = null }, version: 12)).Topics, topic =>
                topic.Name == Name
            );
            ErrorCode[] errors =
            [
                (await connection.FetchAsync(0)).ErrorCode,
                (await connection.ProduceAsync(Name, Batches.Of("x"))).ErrorCode,
                (await cluster.ListAsync(-1)).Error,
            ];
            Assert.All(errors, error => Assert.True(error.IsRetriable(), $"{error}"));
            if (cancels)
            {
                await cluster.OperateAsync(RpcCalls.CancelRestore);
                Assert.Null(cluster.Image.FindTopic(Name));
            }

            await cluster.RestoreAsync(TopicNamed(Name, atMs: await cluster.BackUpAsync()));
            Assert.Equal(ValuesOf(0, 30), await cluster.ReadAsync());
        });
    }

    [Fact]
    public void A_position_beyond_the_restored_end_is_lowered_as_the_preview_says()
    {
        using var cluster = WithBackup(3, ("offsets.topic.replication.factor", "1"), ("offsets.topic.num.partitions", "3"));
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 10);
            await connection.FindCoordinatorAsync("g");
            await cluster.BackUpAsync();
            await cluster.OperateAsync(RpcCalls.StopBackup);
            var found = await connection.CallAsync(new FindCoordinatorRequest { CoordinatorKeys = ["a", "b", "c"] }, version: 6);
            var group = found.Coordinators.First(one => one.NodeId == 3).Key;
            using (var before = await cluster.ConnectAsync(3))
                await before.CommitAsync(group, Name, (0, 25));

            // The position survives, because its coordinator misses the deletion.
            await cluster.End(3);
            await connection.DeleteTopicAsync(Name);
            await cluster.Begin(3);
            var lowered = Assert.Single((await cluster.OperateAsync(RpcCalls.PreviewRestore, Everything())).Restore!.Lowered);
            Assert.Equal((group, 25, 10), (lowered.Group, lowered.From, lowered.To));
            await cluster.RestoreAsync(Everything());
            using var after = await cluster.ConnectAsync(3);
            Assert.Equal(["t-0=10"], await after.CommittedAsync(group));
        });
    }

    [Fact]
    public void A_half_restored_topic_takes_no_commit()
    {
        using var cluster = WithBackup(1, ("logcluster.backup.max.bytes.per.second", "1024"));
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 10);
            await connection.FindCoordinatorAsync("g");
            await cluster.BackUpAsync();
            await connection.DeleteTopicAsync(Name);
            await cluster.OperateAsync(RpcCalls.StartRestore, TopicNamed(Name));
            await cluster.Delay(TimeSpan.FromSeconds(1));

            // A consumer that has run through the deletion commits what it had read before.
            await connection.CallAsync(GroupRequests.Commit("g", 9, Name, Uuid.Zero, (0, 25)), version: 9);
            await cluster.Delay(TimeSpan.FromSeconds(10));
            Assert.Equal(ValuesOf(0, 10), await cluster.ReadAsync());
            Assert.DoesNotContain("t-0=25", await connection.CommittedAsync("g"), StringComparer.Ordinal);
        });
    }

    [Fact]
    public void A_pending_message_of_an_exchange_is_delivered_by_the_restored_exchange_but_not_by_a_copy()
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            await connection.CreateTopicAsync(
                "later",
                1,
                ("exchange.type", "fanout"),
                ("exchange.bindings", Name),
                ("exchange.delay.ms", "20000")
            );
            await connection.ProduceAsync("later", Batches.Of("once"));
            await cluster.BackUpAsync();
            await connection.DeleteTopicAsync("later");

            await cluster.RestoreAsync(TopicNamed("later", "copy"));
            await cluster.RestoreAsync(TopicNamed("later"));
            await cluster.Delay(TimeSpan.FromSeconds(30));
            Assert.Equal(["once"], await cluster.ReadAsync());
        });
    }

    [Fact]
    public void Aborted_records_stay_hidden_and_an_open_transaction_is_aborted()
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            foreach (var end in new[] { "aborted", "open", "committed" })
            {
                var producer = await connection.InitAsync(end);
                await connection.CallAsync(TransactionRequests.Produce(12, producer, Name, Uuid.Zero, end), version: 12);
                if (end != "open")
                    await connection.CallAsync(TransactionRequests.End(producer, end == "committed"), TransactionRequests.EndVersion);
            }

            await cluster.BackUpAsync();
            await cluster.RestoreAsync(TopicNamed(Name, "copy"));
            Assert.Equal(["committed"], await connection.ReadCommittedAsync("copy"));
        });
    }

    [Fact]
    public void A_damaged_object_is_named_and_costs_only_its_topic_until_that_is_copied_again()
    {
        using var cluster = WithBackup(1);
        var pack = "";
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync("hurt");
            await connection.ProduceAsync("hurt", Batches.Of("a"));
            await cluster.BackUpAsync();
            pack = Assert.Single(cluster.KeysWith(".pack"));
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(0, 10);
            await cluster.BackUpAsync();
        });
        cluster.Bucket.Objects[pack][^1] ^= 1;
        using var target = cluster.Successor(3);
        target.Run(async () =>
        {
            var report = await target.RestoreAsync(Everything(), "hurt");
            Assert.Contains(pack.Split('/')[^1], report.Items.Single(item => item.Name == "hurt").Problem, StringComparison.Ordinal);
            Assert.Equal(ValuesOf(0, 10), await target.ReadAsync());
            Assert.Equal(10 + Rules.OffsetGaps.Default, target.LogOf(3).LogEndOffset);
        });
        cluster.Run(1, async connection =>
        {
            await cluster.BackUpAsync(again: "hurt");
            await cluster.RestoreAsync(TopicNamed("hurt", "copy"));
            Assert.Equal(["a"], await connection.ReadCommittedAsync("copy"));
        });
    }

    [Fact]
    public void A_tiered_topic_comes_back_after_its_segments_have_left_the_bucket()
    {
        using var cluster = Create(1);
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 40);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 36);
            await cluster.OperateAsync(RpcCalls.StartBackup, new() { Address = Address });
            await cluster.BackUpAsync();
            await connection.DeleteTopicAsync(Name);
            await cluster.UntilAsync(() => cluster.SegmentCount() == 0, seconds: 600);

            await cluster.RestoreAsync(TopicNamed(Name));
            await cluster.BackUpAsync();
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset > 0);
            Assert.Equal(ValuesOf(0, 40), await cluster.ReadAsync());
        });
    }
}
